// The page lives on one stream of events; each says how something is now.
import * as charts from "./charts.js";
import * as conflicts from "./conflicts.js";
import * as connect from "./connect.js";
import { byId, find, say } from "./dom.js";
import * as failovers from "./failovers.js";
import * as faults from "./faults.js";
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

const events = new EventSource("v1/events");
/**
 * @param {string} name
 * @param {...((now: any) => void)} takers
 */
const on = (name, ...takers) =>
  events.addEventListener(name, ({ data }) => {
    const now = JSON.parse(data);
    for (const take of takers) take(now);
  });
on("cluster", topology.draw, connect.see, writes.see, conflicts.see, failovers.see, past.see, charts.see, lessons.see);
on("cluster", locks.see, faults.see);
on("conflicts", conflicts.draw);
on("story", failovers.draw, charts.mark, past.hear, lessons.hear);
on("past", past.draw);
on("figures", topology.count, charts.count);
events.addEventListener("open", () => {
  document.body.classList.remove("alone");
});
events.addEventListener("error", () => {
  document.body.classList.add("alone");
  say(
    byId("health"),
    "The connection to the console was lost. Check that the cluster is still running. Reconnecting …",
  );
  byId("health").dataset.mood = "bad";
});
