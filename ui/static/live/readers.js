// The groups that read the partition of the live picture. They show the present, not the step on screen.

import { Polled, path } from "../api.js";
import { h } from "../dom.js";
import { groupType, ownersOf, progress } from "../groups.js";
import { t } from "../language.js";
import { state } from "../parts.js";

/** The groups of one partition; calls `redraw` when they have changed. */
export class Readers {
  #path;
  #groups;

  constructor(topic, partition, redraw) {
    this.#path = path`/api/topics/${topic}/partitions/${partition}/groups`;
    this.#groups = new Polled(redraw);
  }

  /** Read the groups again. */
  update() {
    return this.#groups.update(this.#path);
  }

  render() {
    const { value, error } = this.#groups;
    return value?.length > 0 && h("section", { class: "readers" },
      h("h2", null, t("readers")),
      error && h("p", null, state("warning", t("cluster.oldGroup"))),
      h("ul", { class: "members" }, value.map(groupItem)));
  }
}

function groupItem(group) {
  const [row] = group.partitions;
  const owners = ownersOf(group, row);
  return h("li", { key: group.group_id },
    h("a", { href: path`#/groups/${group.group_id}` }, group.group_id),
    group.type && h("span", { class: "badge role" }, groupType(group.type)),
    h("div", { class: "quiet small" }, owners ? t("readBy", row.member_ids.length, owners) : t("noReader")),
    progress(group, row));
}
