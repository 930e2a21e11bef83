// Shows the fault rules, each user's errors and the realism settings, and changes those settings.
import { runAction } from "./actions.js";
import { act } from "./api.js";
import { byId, find, h, milliseconds, say } from "./dom.js";

const POLL_INTERVAL_MS = 1000;
const tables = byId("fault-tables");
const settings = find(document, "#realism-settings", HTMLInputElement);
let isPolling = false;
let drawn = "";

/**
 * @param {string[]} titles
 * @param {string[][]} rows
 * @param {string} whenEmpty
 */
function makeTable(titles, rows, whenEmpty) {
  if (rows.length === 0) return h("p", { className: "hint" }, whenEmpty);
  const header = titles.map((title) => h("th", { scope: "col" }, title));
  const body = rows.map((cells) => h("tr", {}, ...cells.map((cell) => h("td", {}, cell))));
  return h("table", {}, h("thead", {}, h("tr", {}, header)), h("tbody", {}, body));
}

/** @param {FaultReport} report */
function draw({ rules, users, unavailable }) {
  const ruleRows = rules.map(({ rule, hits, state }) => [rule, String(hits), state.toLowerCase()]);
  const userRows = users.map((one) => [one.user, one.instance, one.errors || "none", milliseconds(one.recovery_ms)]);
  tables.replaceChildren(
    makeTable(["Fault rule", "Hits", "State"], ruleRows, "There are no fault rules."),
    makeTable(["User", "Instance", "Errors (count)", "Last recovery"], userRows, "No user has received an error."),
    unavailable.length > 0 ? h("p", { className: "hint" }, `${unavailable.join(", ")} could not be read.`) : "",
  );
}

async function poll() {
  const { top, bottom } = tables.getBoundingClientRect();
  if (isPolling || document.hidden || bottom < 0 || top > innerHeight) return;
  isPolling = true;
  try {
    const text = await (await fetch("v1/faults")).text();
    // Drawing an unchanged report again would clear the user's text selection.
    if (text !== drawn) draw(JSON.parse(text));
    drawn = text;
  } catch {
    // The page header already reports a lost connection to the console.
  } finally {
    isPolling = false;
  }
}

/** @param {string} to */
const setRealism = (to) =>
  runAction(byId("realism"), byId("realism-outcome"), "Applying the settings …", () => act("realism", { to }));

/** @param {Cluster} cluster */
export function see(cluster) {
  say(byId("active-realism"), cluster.realism ? `Simulating Aurora, ${cluster.realism}` : "");
  byId("realism").hidden = !cluster.actions.includes("realism");
  settings.placeholder = cluster.mode === "MultiMaster" ? "auroraDefaults=true" : "aurora";
}

byId("realism-apply").addEventListener("click", () => setRealism(settings.value.trim() || settings.placeholder));
byId("realism-off").addEventListener("click", () => setRealism("off"));
setInterval(poll, POLL_INTERVAL_MS);
