// Each failover as a bar: from the moment something broke to the next committed write.
import { byId, clock, find, h, milliseconds, say, showSection, sync } from "./dom.js";

const CAUSES = {
  ended: "exited",
  paused: "was frozen",
  unreachable: "became unreachable",
  resigned: "stepped down",
};
/** @type {["noticed" | "seat_taken" | "endpoint_moved" | "first_write", string, string][]} */
const STEPS = [
  ["noticed", "Detected", "A replica detected that the cluster has no writer."],
  ["seat_taken", "Replica promoted", "The storage nodes now accept writes only from the promoted replica."],
  ["endpoint_moved", "Endpoint updated", "The cluster endpoint routes to the new writer."],
  ["first_write", "First commit", "The new writer committed its first transaction, which can be an internal one."],
];

/** @param {Failover} failover */
export const describe = ({ from, cause }) =>
  `${cause === "resigned" ? "Planned failover" : "Failover"}: the writer ${from} ${CAUSES[cause]}`;

/** @param {Cluster} cluster */
export const see = (cluster) => showSection("failovers", cluster.mode === "SingleMaster");

/** @param {Story} story */
export function draw(story) {
  byId("no-failover").hidden = story.failovers.length > 0;
  const newest = [...story.failovers].reverse().slice(0, 10);
  sync(byId("timeline"), newest, (one) => String(one.at), make, change);
}

function make() {
  const steps = STEPS.map(([key, label, meaning]) =>
    h(
      "li",
      { className: key, title: meaning },
      h("span", { className: "label" }, label),
      h("span", { className: "after" }),
    ),
  );
  return h(
    "li",
    { className: "failover" },
    h("h3"),
    h("p"),
    h("div", { className: "bar", "aria-hidden": "true" }, ...STEPS.map(([key]) => h("i", { className: key }))),
    h("ol", {}, ...steps),
  );
}

/**
 * @param {HTMLElement} element
 * @param {Failover} failover
 */
function change(element, failover) {
  const { from, to, seat_taken: taken, endpoint_moved: moved } = failover;
  const end = failover.first_write ?? moved;
  const way = to && taken !== null ? `${to}: promoted after ${milliseconds(taken)}` : "…";
  say(find(element, "h3", HTMLElement), `${from} → ${way}`);
  // The cause can change while the failover is in progress.
  const text = failover.began_earlier
    ? `${describe(failover)} some time before ${clock(failover.at)}. The times count from the detection, so the outage was longer.`
    : `${describe(failover)} at ${clock(failover.at)}.`;
  say(find(element, "p", HTMLElement), text);
  let before = 0;
  for (const [key] of STEPS) {
    const at = failover[key];
    const missing = key === "first_write" && to ? "no commit yet" : "…";
    say(find(element, `ol .${key} .after`, HTMLElement), at === null ? missing : `after ${milliseconds(at)}`);
    const share = at === null || !end ? 0 : Math.max((at - before) / end, 0);
    find(element, `.bar .${key}`, HTMLElement).style.flexGrow = String(share);
    before = at ?? before;
  }
}
