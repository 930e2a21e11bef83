// Shows which sessions hold and wait for each lock. The instances are queried only while a lock table is on screen.
import { byId, h, say } from "./dom.js";

const POLL_INTERVAL_MS = 1000;
const LOCKS_SHOWN_MAX = 50;
const KINDS = { global: "Global read lock", named: "Named lock", table: "Table", row: "Row" };
/** @type {Record<string, string>} */
const MODES = {
  "X,REC_NOT_GAP": "exclusive",
  "S,REC_NOT_GAP": "shared",
  "X,GAP": "gap",
  "S,GAP": "gap",
  EXCLUSIVE: "exclusive",
  SHARED: "shared",
  INTENTION_EXCLUSIVE: "write",
  SHARED_READ: "read",
  SHARED_WRITE: "write",
  SHARED_UPGRADABLE: "schema change",
  SHARED_READ_ONLY: "LOCK TABLES READ",
  SHARED_NO_READ_WRITE: "LOCK TABLES WRITE",
};

/** @type {Map<Element, (report: LockReport) => void>} The function that draws each lock table. */
const tables = new Map();
/** @type {Set<Element>} */
const onScreen = new Set();
let isPolling = false;
let isMultiMaster = false;

const observer = new IntersectionObserver((changes) => {
  for (const { target, isIntersecting } of changes) {
    if (isIntersecting) onScreen.add(target);
    else onScreen.delete(target);
  }
  void poll();
});

async function poll() {
  if (isPolling || document.hidden || onScreen.size === 0) return;
  isPolling = true;
  try {
    const response = await fetch("v1/locks");
    const report = response.ok && (await response.json());
    if (report) for (const table of onScreen) tables.get(table)?.(report);
  } catch {
    // The page header already reports a lost connection to the console.
  } finally {
    isPolling = false;
  }
}

/** Creates a lock table that keeps itself up to date. Call `remove` when the table is no longer needed. */
export function lockTable() {
  const titles = ["Lock", "Held by", "Waiting"].map((title) => h("th", { scope: "col" }, title));
  const [body, note] = [h("tbody"), h("p", { className: "hint" }, "Reading the locks …")];
  const table = h("table", { hidden: true }, h("thead", {}, h("tr", {}, titles)), body);
  const element = h("div", { className: "locks" }, table, note);
  let drawn = "";
  tables.set(element, (report) => {
    // Drawing unchanged locks again would clear the user's text selection.
    if (drawn === JSON.stringify(report)) return;
    drawn = JSON.stringify(report);
    body.replaceChildren(...report.locks.slice(0, LOCKS_SHOWN_MAX).map(makeRow));
    table.hidden = report.locks.length === 0;
    say(note, describe(report));
  });
  observer.observe(element);
  const remove = () => {
    observer.unobserve(element);
    onScreen.delete(element);
    tables.delete(element);
    element.remove();
  };
  return { element, remove };
}

/** @param {LockReport} report */
function describe({ locks, row_locks, unavailable, truncated }) {
  const scopes = [...new Set(Object.values(row_locks))].join(" on some instances and ");
  return [
    locks.length === 0 && !truncated && scopes && "No session holds a lock.",
    (truncated || locks.length > LOCKS_SHOWN_MAX) && "There are too many locks to show them all.",
    unavailable.length > 0 && `The locks of ${unavailable.join(", ")} could not be read.`,
    isMultiMaster && scopes && `borealis_row_locks is ${scopes}.`,
  ]
    .filter(Boolean)
    .join(" ");
}

/** @param {LockEntry} lock */
function makeRow({ kind, name, row, holders, waiters }) {
  const key = row?.replace(/^PRIMARY (.*)/, "key $1");
  const target = name && h("code", {}, key ? `${name}, ${key}` : name);
  return h(
    "tr",
    { className: waiters.length > 0 ? "awaited" : "" },
    h("th", { scope: "row" }, `${KINDS[kind]} `, target),
    h("td", {}, holders.map(makeSession)),
    h("td", {}, waiters.map(makeSession)),
  );
}

/** @param {LockSession} session */
const makeSession = ({ instance, connection, mode }) =>
  h("div", {}, h("b", {}, instance ?? "Unknown instance"), ` connection ${connection} (${MODES[mode] ?? mode})`);

/** @param {Cluster} cluster */
export function see(cluster) {
  isMultiMaster = cluster.mode === "MultiMaster";
  // The table is added only now, because the page is short until the cluster is drawn.
  if (tables.size > 0) return;
  byId("locks").append(lockTable().element);
  setInterval(poll, POLL_INTERVAL_MS);
}
