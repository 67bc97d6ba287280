// The groups that read the partition of the live picture. They show the present, not the step on screen.

import { path, poll } from "../api.js";
import { h } from "../dom.js";
import { groupType, ownersOf, progress } from "../groups.js";
import { t } from "../language.js";

/** The groups of one partition; calls `redraw` when they have changed. */
export class Readers {
  #path;
  #redraw;
  #groups = [];
  #isLoading = false;

  constructor(topic, partition, redraw) {
    this.#path = path`/api/topics/${topic}/partitions/${partition}/groups`;
    this.#redraw = redraw;
  }

  /** Read the groups again. After an error they stay: the picture shows the nodes that have failed. */
  async update() {
    if (this.#isLoading) return;
    this.#isLoading = true;
    const before = this.#groups;
    this.#groups = await poll(this.#path).catch(() => before);
    this.#isLoading = false;
    if (this.#groups !== before) this.#redraw();
  }

  render() {
    return this.#groups.length > 0 && h("section", { class: "readers" },
      h("h2", null, t("readers")),
      h("ul", { class: "members" }, this.#groups.map(groupItem)));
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
