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

/** @param {Conflict} conflict */
function make({ at, loser, winner, table, row, again }) {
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
    ` changed the same row first (${table}, ${row}). ${told}`,
  );
}
