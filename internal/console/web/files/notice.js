// What a view shows when it cannot be refreshed.

import { Refused } from "./api.js";
import { moment } from "./format.js";
import { sentence } from "./problem.js";
import { loading } from "./table.js";

/**
 * Says that a refresh has failed. The data of an earlier refresh stays, with its time.
 * @param {HTMLElement} notice
 * @param {HTMLElement} view
 * @param {any} error
 * @param {number} refreshed the time of the view's last complete refresh in milliseconds; 0 if there was none
 */
export function showFailure(notice, view, error, refreshed) {
  for (const placeholder of view.querySelectorAll(".empty")) {
    if (placeholder.textContent === loading) placeholder.textContent = "Not available.";
  }
  const explainedByAlert = !(error instanceof Refused) || error.status === 503 && document.querySelector(".alert.severe");
  const reason = explainedByAlert ? "This view cannot be loaded now." : sentence(error.message);
  notice.textContent = reason + (refreshed ? ` It shows the state of ${moment(refreshed)}.` : "");
  notice.hidden = false;
}
