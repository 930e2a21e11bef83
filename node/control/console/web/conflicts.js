// Two writers on one row: which row, who won, and what the application of the other was told.
import { byId, clock, h, showSection, sync } from "./dom.js";

/** @param {Cluster} cluster */
export const see = (cluster) => {
  showSection("conflict-feed", cluster.mode === "MultiMaster");
};

/** @param {{ last: Conflict[] }} conflicts */
export function draw({ last }) {
  byId("no-conflict").hidden = last.length > 0;
  sync(byId("conflict-list"), [...last].reverse(), (one) => `${one.loser}-${one.at}`, make);
}

/** @type {Record<string, string>} */
const ACTIONS = {
  range: "wrote into a range that it had locked",
  reference: "added a reference to a row that it removed",
  definition: "changed a definition that it used",
};

/** @param {Conflict} conflict */
function make({ at, loser, winner, table, index, row, cause, again }) {
  const place = index && index !== "PRIMARY" ? `${table}, index ${index}, ${row}` : `${table}, ${row}`;
  const action = ACTIONS[cause] ?? "changed the same row first";
  const told = again
    ? `${loser} retried the autocommit statement automatically.`
    : `The application connected to ${loser} received error 1213 and must retry its transaction.`;
  return h(
    "li",
    { className: "conflict" },
    h("time", {}, clock(at)),
    ": A transaction on ",
    h("b", {}, loser),
    " was rolled back because ",
    winner ? h("b", {}, winner) : "another instance",
    ` ${action}${cause === "definition" ? "" : ` (${place})`}. ${told}`,
  );
}
