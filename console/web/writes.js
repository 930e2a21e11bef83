// The way of one write, slowed down: who was asked, who answered when, when it counted, and when the others had it.
import { wait } from "./application.js";
import { byId, counted, find, h, milliseconds, say, sql } from "./dom.js";
import { UNKNOWN, writerOf } from "./topology.js";

const SHOWN_IN = 4000; // milliseconds for the whole way
const button = find(document, "#write", HTMLButtonElement);
let cluster = UNKNOWN;
/** @param {Cluster} now */
export const see = (now) => {
  cluster = now;
  button.disabled = !cluster.actions.length;
};

byId("follow").addEventListener("click", () => follow());
button.addEventListener("click", async () => {
  const serving = cluster.members.find((one) => one.instance && one.state === "ready");
  const endpoint = writerOf(cluster) || !serving ? "cluster" : serving.name;
  await sql(
    "page",
    endpoint,
    "CREATE TABLE IF NOT EXISTS lesson_notes (id BIGINT AUTO_INCREMENT PRIMARY KEY, written DATETIME(3) NOT NULL)",
  );
  let over = false;
  const followed = follow().finally(() => {
    over = true;
  });
  // The first ones may come before anybody follows.
  while (!over) {
    await sql("page", endpoint, "INSERT INTO lesson_notes (written) VALUES (NOW(3))");
    await Promise.race([followed, wait(200)]);
  }
});

async function follow() {
  say(byId("way-said"), "Waiting for the next write …");
  const response = await fetch("v1/writes/next");
  if (response.status !== 200) {
    say(byId("way-said"), "No write occurred within five seconds. Run a write and try again.");
    return;
  }
  show(await response.json());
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
  say(byId("way-said"), `The write took ${milliseconds(way.decided)}. The animation is ${slower} times slower.`);
  byId("way").replaceChildren(
    ...steps.map(({ after, who, what, kind }) => {
      const [time, bar] = [h("time", {}, milliseconds(after)), h("i", { "aria-hidden": "true" })];
      const line = h("li", { className: kind }, time, h("b", {}, who), h("span", {}, what), bar);
      line.style.setProperty("--at", String(after / end));
      line.style.animationDelay = `${(after / end) * SHOWN_IN}ms`;
      return line;
    }),
  );
}
