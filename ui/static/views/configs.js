// The configs of a topic, a node or a group, with their sources and meanings.

import { actionButton } from "../actions.js";
import { path, send } from "../api.js";
import { h } from "../dom.js";
import { t } from "../language.js";
import { Table, sentence, wrappable } from "../parts.js";

/** Return a function that makes the table of such rows as /api/configs returns; null stands for a denial. */
export function configTable(kind, name, app) {
  const table = new Table([
    {
      title: "name",
      value: (row) => row.name,
      cell: (row) => h("details", null,
        h("summary", null, h("code", null, wrappable(row.name))),
        h("p", { lang: "en" }, row.documentation ?? t("noDocumentation"))),
    },
    {
      title: "value",
      cell: (row) => [
        h("code", { class: row.is_default ? "quiet" : "chosen" }, row.is_sensitive ? "••••" : row.value ?? "–"),
        app.cluster?.can_write && !row.is_read_only && actionButton(t("change"), () => change(row), {
          class: "plain edit",
          "aria-label": `${t("change")}: ${row.name}`,
        }),
      ],
    },
    {
      title: "source",
      isMinor: true,
      value: (row) => row.source,
      cell: (row) => h("span", { class: "quiet" }, sentence(row.source)),
    },
  ], app.redraw, (row) => `${row.name} ${row.value}`);

  function change(row) {
    return {
      question: t("changeConfig", row.name),
      action: t("change"),
      fields: [{ name: "value", label: t("value"), value: row.value, hint: t("emptyIsDefault") }],
      submit: async ({ value }) => {
        await send("PATCH", path`/api/configs/${kind}/${name}`, { [row.name]: value || null });
        return { done: t(value ? "configChanged" : "configRestored", row.name) };
      },
    };
  }

  // Configs that were chosen matter most.
  return (rows) => h("div", { class: "configs" }, rows
    ? table.render([...rows].sort((a, b) => a.is_default - b.is_default), (row) => row.name)
    : h("p", { class: "quiet" }, t("configsDenied")));
}
