// The timeline of restorable times, and the list of snapshots.
import { confirmAction, runAction } from "./actions.js";
import { act, request } from "./api.js";
import { byId, find, h, say, showSection, sync, timeOf } from "./dom.js";
import { describe } from "./failovers.js";
import { UNKNOWN } from "./topology.js";

/** @typedef {{ at: number, kind: "snapshot" | "failover-mark" | "mistake", text: string }} Mark */

const CONSEQUENCES =
  "This undoes all later changes in every database and closes all connections. The current state is saved as a snapshot first.";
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
/** @type {number | null} The selected time. */
let chosen = null;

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

/**
 * Marks a mistake on the timeline, and selects a time before it.
 * @param {number} at
 * @param {string} text
 * @param {number} before
 */
export function blame(at, text, before) {
  mistakes = [...mistakes, { at, kind: "mistake", text }];
  choose(before);
}

/** @param {number | null} at */
export function choose(at) {
  chosen = at;
  paint();
}

/**
 * Returns the last restore point at or before a time, written as the server writes it.
 * @param {number} at
 */
export async function findRestorePoint(at) {
  const point = await request(`v1/restore-point?at=${new Date(at).toISOString()}`);
  return new Date(point.at).toISOString();
}

/** @param {string} point */
export const confirmBacktrack = (point) =>
  confirmAction(`Backtrack ${cluster.title} to ${point}?`, CONSEQUENCES, "Backtrack");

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
  const snapshots = past.snapshots.map(({ name, made }) => ({ at: made, kind: "snapshot", text: `Snapshot ${name}` }));
  const marks = [...snapshots, ...failovers, ...mistakes]
    .filter(({ at }) => at >= from)
    .sort((one, other) => one.at - other.at);
  sync(
    byId("marks"),
    marks,
    ({ at, text }) => `${at} ${text}`,
    makeMark,
    (element, mark) => element.style.setProperty("--from", share(mark.at)),
  );
  [slider.min, slider.max, slider.disabled] = [String(from), String(to), !past.spans.length];
  slider.value = String(chosen ?? to);
  slider.setAttribute("aria-valuetext", chosen === null ? "now" : timeOf(chosen));
  line.classList.toggle("chosen", chosen !== null);
  byId("selection").hidden = chosen === null;
  if (chosen !== null) say(byId("selected-time"), `Selected: the last restore point at or before ${timeOf(chosen)}.`);
  [back.hidden, clone.hidden, back.disabled] = [!may("backtrack"), !may("clone"), chosen === null];
  say(clone, chosen === null ? "Clone the current state" : "Clone from the selected time");
  byId("no-snapshot").hidden = past.snapshots.length > 0;
  sync(byId("snapshots"), past.snapshots, ({ name, made }) => `${name} ${made}`, makeSnapshot, changeSnapshot);
}

function described() {
  const trouble = past.trouble ? ` Warning: ${past.trouble}.` : "";
  if (!past.kept) return "Backtrack is not enabled, so you can restore only snapshots.";
  const [first] = past.spans;
  if (!first) return `Backtrack is enabled. The first restore point will be available in a few seconds.${trouble}`;
  const where = past.spans.length > 1 ? "in the highlighted ranges" : `since ${timeOf(first[0])}`;
  return `You can backtrack to any second ${where}. Drag the slider to choose a time, or click an event above it to choose the second before it.${trouble}`;
}

/** @param {Mark} mark */
function makeMark({ at, kind, text }) {
  const label = `${text}, ${timeOf(at)}`;
  // Markers can overlap, so snapshots are restored only from their list.
  if (kind === "snapshot") return h("li", { className: kind, title: label, "aria-hidden": "true" }, h("i"));
  const click = () => choose(nearest(at - SECOND) ?? null);
  return h("li", { className: kind }, h("button", { type: "button", title: label, "aria-label": label, click }));
}

/** @param {Past["snapshots"][number]} snapshot */
function makeSnapshot({ name, made }) {
  const restore = () =>
    run("Restoring the snapshot …", async () => {
      const question = `Restore ${cluster.title} to the snapshot ${name} of ${timeOf(made)}?`;
      return (await confirmAction(question, CONSEQUENCES, "Restore")) ? act("restore", { name }) : "";
    });
  const startClone = () => run("Starting the clone …", () => act("clone", { snapshot: name }));
  return h(
    "li",
    {},
    h("b", {}, name),
    h("time", {}, timeOf(made)),
    h("button", { type: "button", value: "restore", "aria-label": `Restore ${name}`, click: restore }, "Restore"),
    h("button", { type: "button", value: "clone", "aria-label": `Clone ${name}`, click: startClone }, "Clone"),
  );
}

/** @param {HTMLElement} element */
function changeSnapshot(element) {
  for (const button of element.querySelectorAll("button")) button.hidden = !cluster.actions.includes(button.value);
}

/**
 * @param {string} progress
 * @param {() => Promise<string>} work
 */
const run = (progress, work) => runAction(byId("past-controls"), byId("past-outcome"), progress, work);

slider.addEventListener("input", () => choose(nearest(Number(slider.value)) ?? null));
span.addEventListener("change", paint);
byId("clear-selection").addEventListener("click", () => choose(null));
byId("keep-moments").addEventListener("click", () =>
  run("Enabling backtrack …", () => act("keep_moments", { window: "24h" })),
);
byId("keep").addEventListener("click", () => run("Creating the snapshot …", () => act("snapshot")));
back.addEventListener("click", () =>
  run("Backtracking …", async () => {
    const to = chosen !== null && (await findRestorePoint(chosen));
    if (!to || !(await confirmBacktrack(to))) return "";
    const message = await act("backtrack", { to });
    choose(null);
    return message;
  }),
);
clone.addEventListener("click", () =>
  run("Starting the clone …", async () => {
    if (chosen === null) return act("clone");
    const at = await findRestorePoint(chosen);
    return `${await act("clone", { at })} It has the data of ${at}.`;
  }),
);
