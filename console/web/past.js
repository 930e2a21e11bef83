// The line of time: moments and snapshots to which the cluster can go back, and what has happened in between.
import { act, byId, clock, find, h, say, showSection, sync } from "./dom.js";
import { describe } from "./failovers.js";
import { UNKNOWN } from "./topology.js";

/**
 * Something on the line that can be chosen: a snapshot, or the moment before something happened.
 * @typedef {{ at: number, kind: "snapshot" | "failover-mark" | "mistake", text: string, name?: string }} Mark
 */
/**
 * Where somebody wants to go.
 * @typedef {{ at: number, snapshot?: string }} Choice
 */

const SECOND = 1000;
const [line, span, slider] = [
  byId("line"),
  find(document, "#span", HTMLSelectElement),
  find(document, "#moment", HTMLInputElement),
];
const [back, clone] = ["#go-back", "#clone"].map((one) => find(document, one, HTMLButtonElement));
let cluster = UNKNOWN;
/** @type {Past} */
let past = { at: 0, kept: false, spans: [], snapshots: [], trouble: null };
/** @type {Mark[]} */
let failovers = [];
/** @type {Mark[]} */
let mistakes = [];
/** @type {Choice | null} */
let chosen = null;
let working = false;

/** @param {Cluster} seen */
export function see(seen) {
  cluster = seen;
  paint();
}
/** @param {Story} story */
export function hear(story) {
  failovers = story.failovers.map((failover) => ({ at: failover.at, kind: "failover-mark", text: describe(failover) }));
  paint();
}
/** @param {Past} seen */
export function draw(seen) {
  past = seen;
  paint();
}

export const now = () => past;
/** The last moment that can be reached. */
export const latest = () => past.spans.at(-1)?.[1] ?? 0;
/** @param {number} at */
export const timeOf = (at) =>
  new Date(at).toDateString() === new Date().toDateString() ? clock(at) : new Date(at).toLocaleString();

/**
 * Marks a mistake on the line, and chooses a moment before it.
 * @param {number} at
 * @param {string} text
 * @param {number} before
 */
export function blame(at, text, before) {
  mistakes = [...mistakes, { at, kind: "mistake", text }];
  choose({ at: before });
}

/** @param {Choice | null} choice */
function choose(choice) {
  chosen = choice;
  paint();
}

/**
 * The moment that can be reached and is nearest.
 * @param {number} at
 */
function nearest(at) {
  const near = past.spans.map(([from, to]) => Math.min(Math.max(at, from), to));
  return near.sort((one, other) => Math.abs(one - at) - Math.abs(other - at))[0];
}

/** From when to when the line goes, in whole seconds. */
function edges() {
  const end = Math.ceil(past.at / SECOND) * SECOND;
  const first = Math.min(past.spans[0]?.[0] ?? end, past.snapshots[0]?.made ?? end, end - 60 * SECOND);
  return [span.value ? end - Number(span.value) * SECOND : Math.floor(first / SECOND) * SECOND, end];
}

function paint() {
  showSection("past", past.at > 0);
  if (!past.at) return;
  const may = (/** @type {string} */ action) => cluster.actions.includes(action);
  const [from, to] = edges();
  const share = (/** @type {number} */ at) => String(Math.min(Math.max((at - from) / (to - from), 0), 1));
  say(byId("past-said"), described());
  byId("keep-moments").hidden = past.kept || !may("keep_moments");
  byId("keep").hidden = !may("snapshot");
  say(byId("line-begins"), timeOf(from));
  sync(
    byId("spans"),
    past.spans.filter(([, end]) => end >= from),
    ([begin]) => String(begin),
    () => h("i"),
    (element, [begin, end]) => {
      element.style.setProperty("--from", share(begin));
      element.style.setProperty("--to", share(end));
    },
  );
  /** @type {Mark[]} */
  const snapshots = past.snapshots.map(({ name, made }) => ({
    at: made,
    kind: "snapshot",
    text: `Snapshot ${name}`,
    name,
  }));
  const marks = [...snapshots, ...failovers, ...mistakes]
    .filter(({ at }) => at >= from)
    .sort((one, other) => one.at - other.at);
  sync(
    byId("marks"),
    marks,
    ({ at, text }) => `${at} ${text}`,
    makeMark,
    (element, mark) => {
      element.style.setProperty("--from", share(mark.at));
      const pressed = chosen?.snapshot !== undefined && chosen.snapshot === mark.name;
      find(element, "button", HTMLButtonElement).setAttribute("aria-pressed", String(pressed));
    },
  );
  [slider.min, slider.max, slider.disabled] = [String(from), String(to), !past.spans.length];
  slider.value = String(chosen?.at ?? to);
  const what = chosen ? nameOf(chosen) : "";
  slider.setAttribute("aria-valuetext", what || "now");
  line.classList.toggle("chosen", chosen !== null);
  for (const [button, action, label] of /** @type {const} */ ([
    [back, "backtrack", chosen ? `${chosen.snapshot === undefined ? "Backtrack to" : "Restore"} ${what}` : "Backtrack"],
    [clone, "clone", chosen ? `Clone from ${what}` : "Clone the current state"],
  ])) {
    button.hidden = !may(action);
    say(button, label);
  }
  back.disabled = working || !chosen;
  clone.disabled = working;
}

/** @param {Choice} choice */
const nameOf = ({ at, snapshot }) => (snapshot === undefined ? timeOf(at) : `snapshot ${snapshot}`);

function described() {
  const trouble = past.trouble ? ` Warning: ${past.trouble}.` : "";
  if (!past.kept) return "Backtrack is not enabled, so you can restore only snapshots.";
  const [first] = past.spans;
  if (!first) return `Backtrack is enabled. The first restore point will be available in a few seconds.${trouble}`;
  const where = past.spans.length > 1 ? "in the highlighted ranges" : `since ${timeOf(first[0])}`;
  return `You can backtrack to any second ${where}. Drag the slider to choose a time, or click an event to choose the second before it.${trouble}`;
}

/** @param {Mark} mark */
function makeMark({ at, kind, text, name }) {
  const label = `${text}, ${timeOf(at)}`;
  const click = () => {
    const before = name === undefined ? nearest(at - SECOND) : at;
    if (before !== undefined) choose({ at: before, snapshot: name });
  };
  return h("li", { className: kind }, h("button", { type: "button", title: label, "aria-label": label, click }));
}

/**
 * Does something, and says what has come of it; addresses can be opened.
 * @param {string} before
 * @param {() => Promise<string>} deed
 */
async function work(before, deed) {
  working = true;
  say(byId("past-outcome"), before);
  paint();
  const parts = (await deed()).split(/(http:\S+|`[^`]+`)/);
  byId("past-outcome").replaceChildren(
    ...parts.map((part, index) => {
      if (index % 2 === 0) return part;
      if (part.startsWith("`")) return h("code", {}, part.slice(1, -1));
      return h("a", { href: part, target: "_blank", rel: "noopener" }, part.split("?")[0]);
    }),
  );
  working = false;
  paint();
}

/** @param {number} at */
const backTo = (at) => act("backtrack", { to: new Date(at).toISOString() });

slider.addEventListener("input", () => {
  const at = nearest(Number(slider.value));
  if (at !== undefined) choose({ at });
});
span.addEventListener("change", paint);
byId("keep-moments").addEventListener("click", () =>
  work("Enabling backtrack …", () => act("keep_moments", { window: "24h" })),
);
byId("keep").addEventListener("click", () => work("Creating the snapshot …", () => act("snapshot")));
back.addEventListener("click", async () => {
  if (!chosen) return;
  const { at, snapshot } = chosen;
  await work("Closing all connections and restoring the cluster …", () =>
    snapshot === undefined ? backTo(at) : act("restore", { name: snapshot }),
  );
  choose(null);
});
clone.addEventListener("click", () => {
  const { at, snapshot } = chosen ?? {};
  const from = snapshot === undefined ? { at: at && new Date(at).toISOString() } : { snapshot };
  return work("Starting the clone …", () => act("clone", from));
});
