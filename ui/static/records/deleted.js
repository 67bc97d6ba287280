// What a question says about the records that it is going to delete.

import { h } from "../dom.js";
import { t } from "../language.js";
import { wrappable } from "../parts.js";

/** Return the notes of a dialog for the `deletions` in a plan of the server. */
export function deletedRecords(deletions) {
  return [
    h("ul", null, deletions.map(({ topic, records }) => h("li", null, wrappable(t("recordsOfTopic", records, topic))))),
    t("laterRecordsStay"),
  ];
}
