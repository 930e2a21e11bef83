// Passes each event of the server to the modules that draw it. An event holds the whole current state of its subject.
import { newSession } from "./api.js";
import * as charts from "./charts.js";
import * as conflicts from "./conflicts.js";
import * as connect from "./connect.js";
import * as controls from "./controls.js";
import { byId, find, say } from "./dom.js";
import * as failovers from "./failovers.js";
import * as faults from "./faults.js";
import * as lesson from "./lesson.js";
import * as lessons from "./lessons.js";
import * as locks from "./locks.js";
import * as past from "./past.js";
import * as topology from "./topology.js";
import * as writes from "./writes.js";

const theme = find(document, "#theme", HTMLSelectElement);
theme.value = localStorage.getItem("theme") ?? theme.value;
const paint = () => {
  document.documentElement.style.colorScheme = theme.value;
};
theme.addEventListener("change", () => {
  localStorage.setItem("theme", theme.value);
  paint();
});
paint();

// The header wraps, so a link to a section must leave room for its current height.
const header = find(document, "header", HTMLElement);
new ResizeObserver(() => {
  document.documentElement.style.setProperty("--header-height", `${header.offsetHeight}px`);
}).observe(header);

function showDisconnected() {
  document.body.classList.add("disconnected");
  say(
    byId("health"),
    "The connection to the console was lost. Check that the cluster is still running. Reconnecting …",
  );
  byId("health").dataset.state = "unavailable";
}

const showConnected = () => document.body.classList.remove("disconnected");

/** @type {Record<string, ((data: any) => unknown)[]>} */
const HANDLERS = {
  cluster: [
    showConnected,
    topology.draw,
    ...[controls, connect, writes, conflicts, failovers, past, charts, lesson, lessons, locks, faults].map(
      ({ see }) => see,
    ),
  ],
  conflicts: [conflicts.draw],
  story: [failovers.draw, charts.mark, past.hear, lesson.hear],
  past: [past.draw],
  figures: [topology.count, charts.count],
  disconnected: [showDisconnected],
  // A restarted playground has a new access key. The server responds with the login form.
  "logged-out": [() => location.reload()],
};

// Some mobile browsers have no shared workers.
const canShare = "SharedWorker" in window;
const channelName = canShare ? location.pathname : newSession();
const channel = new BroadcastChannel(channelName);
channel.addEventListener("message", ({ data: { name, data } }) => {
  for (const handle of HANDLERS[name] ?? []) handle(JSON.parse(data));
});
channel.postMessage({ name: "replay" });
/** Exported so that the worker is not garbage-collected. */
export const worker = new (canShare ? SharedWorker : Worker)("events.js", { name: channelName, type: "module" });
worker.addEventListener("error", () => say(byId("health"), "The page has not loaded completely. Reload it."));
