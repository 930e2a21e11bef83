// The way of one write, slowed down: who was asked, who answered when, when it counted, and when the others had it.
import { runAction } from "./actions.js";
import { query, request } from "./api.js";
import { byId, counted, find, h, milliseconds, wait } from "./dom.js";
import { UNKNOWN } from "./topology.js";

const SHOWN_IN = 4000; // milliseconds for the whole way
const button = find(document, "#write", HTMLButtonElement);
let cluster = UNKNOWN;
/** @param {Cluster} now */
export const see = (now) => {
  cluster = now;
  button.disabled = !cluster.actions.length;
};

/** @param {() => Promise<string>} work */
const trace = (work) => runAction(byId("trace-controls"), byId("way-said"), "Waiting for the next write …", work);
byId("follow").addEventListener("click", () => trace(follow));
button.addEventListener("click", () => trace(insertAndFollow));

async function insertAndFollow() {
  const serving = cluster.members.find((one) => one.instance && one.state === "ready");
  const endpoint = cluster.mode === "SingleMaster" ? "cluster" : serving?.name;
  if (!endpoint) throw new Error("no instance is ready");
  await query(
    endpoint,
    "CREATE TABLE IF NOT EXISTS lesson_notes (id BIGINT AUTO_INCREMENT PRIMARY KEY, written DATETIME(3) NOT NULL)",
  );
  let isTraced = false;
  const insert = async () => {
    // The first rows may commit before the trace has started.
    while (!isTraced) {
      await query(endpoint, "INSERT INTO lesson_notes (written) VALUES (NOW(3))");
      await wait(200);
    }
    return "";
  };
  try {
    return await Promise.race([follow(), insert()]);
  } finally {
    isTraced = true;
  }
}

async function follow() {
  const way = await request("v1/writes/next");
  return way ? show(way) : "No write occurred within five seconds. Run a write and try again.";
}

/** @typedef {{ after: number, who: string, what: string, kind: string }} Step */

/**
 * What happened to a write, in order.
 * @param {Way} way
 * @returns {Step[]}
 */
function stepsOf(way) {
  const storage = cluster.members.filter((one) => !one.instance);
  const needed = Math.floor(storage.length / 2) + 1;
  const changed = `${counted(way.rows, "row or index entry", "rows and index entries")} (${counted(way.bytes, "byte")})`;
  const accepted = way.votes.filter((vote) => vote.accepted);
  const votes = way.votes.map((vote) => {
    const who = storage.find((one) => one.status?.id === vote.storage)?.name ?? `storage node ${vote.storage}`;
    const last =
      accepted.indexOf(vote) + 1 === needed ? `; the quorum (${needed} of ${storage.length}) is reached` : "";
    const what = vote.accepted
      ? `writes the change to disk and accepts it${last}`
      : "rejects the change because another write came first";
    return { after: vote.after, who, what, kind: vote.accepted ? "yes" : "no" };
  });
  const arrivals = Object.entries(way.arrived).map(([who, after]) => {
    return {
      after: Math.max(after, 0),
      who,
      what: "applies the change; reads on this instance now see it",
      kind: "seen",
    };
  });
  const end = way.committed
    ? { what: "acknowledges the commit to the application", kind: "done" }
    : { what: "reports the conflict to the application (error 1213)", kind: "no" };
  return [
    { after: 0, who: way.instance, what: `proposes a change of ${changed} to all storage nodes`, kind: "asked" },
    ...votes,
    { after: way.decided, who: way.instance, ...end },
    ...arrivals,
  ].sort((one, other) => one.after - other.after);
}

/** @param {Way} way */
function show(way) {
  const steps = stepsOf(way);
  const end = Math.max(...steps.map(({ after }) => after), 0.001);
  const slower = Math.round(SHOWN_IN / end).toLocaleString();
  byId("way").replaceChildren(
    ...steps.map(({ after, who, what, kind }) => {
      const [time, bar] = [h("time", {}, milliseconds(after)), h("i", { "aria-hidden": "true" })];
      const line = h("li", { className: kind }, time, h("b", {}, who), h("span", {}, what), bar);
      line.style.setProperty("--at", String(after / end));
      line.style.animationDelay = `${(after / end) * SHOWN_IN}ms`;
      return line;
    }),
  );
  return `The write took ${milliseconds(way.decided)}. The animation is ${slower} times slower.`;
}
