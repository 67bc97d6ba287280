// The form that writes one record.

import { path, send } from "../api.js";
import { t } from "../language.js";

const BASE64 = /^[A-Za-z\d+/]*={0,2}$/;

/** Return the dialog for a record of this topic; it calls `onWritten` when the record may have been stored. */
export function recordForm(topic, onWritten) {
  const formats = (...names) => names.map((name) => [name, t(`format.${name}`)]);
  return {
    question: t("writeRecordTo", topic),
    action: t("write"),
    fields: [
      { name: "key", label: t("key"), hint: t("keyHint"), parse: (text, all) => (text ? content(text, all.keyFormat) : null) },
      { name: "keyFormat", label: t("keyFormat"), options: formats("text", "base64") },
      {
        name: "value",
        label: t("value"),
        isLong: true,
        when: (all) => all.valueFormat !== "null",
        parse: (text, all) => content(text, all.valueFormat),
      },
      { name: "valueFormat", label: t("valueFormat"), options: formats("text", "base64", "null") },
      { name: "headers", label: t("headers"), hint: t("headersHint"), isLong: true, parse: headersIn },
    ],
    submit: async ({ key, value = null, headers }) => {
      const { partition, offset } = await send("POST", path`/api/topics/${topic}/messages`, { key, value, headers }).finally(onWritten);
      return { done: t("recordWritten", partition, offset) };
    },
  };
}

function content(text, format) {
  if (format === "text") return { text };
  const base64 = text.replace(/\s/g, "");
  if (!BASE64.test(base64) || base64.length % 4) throw new Error(t("needsBase64"));
  return { base64 };
}

function headersIn(text) {
  return text.split("\n").filter((line) => line.trim()).map((line) => {
    const [name, ...value] = line.split("=");
    if (!name.trim() || !value.length) throw new Error(t("needsHeader", line));
    return [name.trim(), { text: value.join("=").trim() }];
  });
}
