// What happened in the last minutes: a line for each figure, and the faults marked on it.
import { byId, clock, find, h, say, sync } from "./dom.js";

const SPAN = 120_000; // milliseconds
const TICK = 30_000; // milliseconds between two labels of the time axis
/** Faults within this many milliseconds share one numbered marker, so that the numbers never overlap on a phone. */
const MARKER_SPAN = 10_000;
/** Pixels around the plot area, for the axis labels and the markers' numbers. */
const MARGIN = { left: 42, right: 14, top: 16, bottom: 18 };
/** @type {Partial<Record<State, string>>} */
const FAULTS = { dead: "exited", paused: "was frozen", stopped: "was stopped" };

/**
 * What a member adds to a plot: from its counts now and before, and the seconds between.
 * @typedef {(now: Counts, before: Counts | undefined, seconds: number) => number | undefined} Part
 */
/**
 * Its line: when, and what it was, or nothing where nobody could say.
 * @typedef {[number, number | null][]} Line
 */

/** @type {{ id: string, title: string, of: Part, all: (...parts: number[]) => number, line: Line }[]} */
const PLOTS = [
  { id: "writes", title: "Commits per second", of: rate("commits"), all: sum, line: [] },
  {
    id: "latency",
    title: "Commit latency (ms)",
    of: mean("commit_microseconds", "commits", 0.001),
    all: Math.max,
    line: [],
  },
  { id: "conflicts", title: "Conflicts at commit, per second", of: rate("conflicts"), all: sum, line: [] },
  { id: "lag", title: "Replica lag (ms)", of: behind, all: Math.max, line: [] },
];
/** @type {Figures | null} */
let last = null;
/** @type {Story["changes"]} */
let faults = [];
/** Only what is in sight is drawn. */
const visible = new Set();
const eyes = new IntersectionObserver((changes) => {
  for (const { target, isIntersecting } of changes) visible[isIntersecting ? "add" : "delete"](target.id);
  paint();
});

/**
 * @param {string} name
 * @returns {Part}
 */
function rate(name) {
  return (now, before, seconds) => {
    const [one, other] = [now[name], before?.[name]];
    return one === undefined || other === undefined ? undefined : Math.max(one - other, 0) / seconds;
  };
}

/**
 * @param {string} total
 * @param {string} number
 * @param {number} scale
 * @returns {Part}
 */
function mean(total, number, scale) {
  return (now, before) => {
    const more = (now[number] ?? 0) - (before?.[number] ?? Infinity);
    return more > 0 ? (scale * ((now[total] ?? 0) - (before?.[total] ?? 0))) / more : undefined;
  };
}

/** @type {Part} */
function behind({ replica_lag_seconds: lag }) {
  return lag === undefined ? undefined : lag * 1000;
}

/** @param {number[]} all */
function sum(...all) {
  return all.reduce((one, other) => one + other, 0);
}

for (const { id, title } of PLOTS) {
  const caption = h("figcaption", {}, title, " ", h("output", {}, "–"));
  const figure = h("figure", { id: `plot-${id}` }, caption, h("canvas", { role: "img", "aria-label": title }));
  byId("plots").append(figure);
  eyes.observe(figure);
}

/** @param {Cluster} cluster */
export function see({ mode }) {
  byId("plot-conflicts").hidden = mode !== "MultiMaster";
  byId("plot-lag").hidden = mode !== "SingleMaster";
}

/** @param {Figures} figures */
export function count(figures) {
  const before = last;
  last = figures;
  if (before) {
    const seconds = (figures.at - before.at) / 1000;
    for (const { of, all, line } of PLOTS) {
      const parts = Object.entries(figures.of).map(([name, now]) => of(now, before.of[name], seconds));
      const values = parts.filter((value) => value !== undefined);
      line.push([figures.at, values.length ? all(...values) : null]);
      while (line[0][0] < figures.at - SPAN) line.shift();
    }
  }
  paint();
}

function paint() {
  requestAnimationFrame(() => {
    if (!last) return;
    const markers = markersAt(last.at);
    const legend = markers.map(({ number, at, events }) => `${number}. ${clock(at)}: ${events.join(", ")}`);
    sync(byId("chart-events"), legend, String, (text) => h("li", {}, text));
    for (const { id, title, line } of PLOTS)
      if (visible.has(`plot-${id}`)) draw(byId(`plot-${id}`), title, line, markers, last.at);
  });
}

/** @typedef {{ number: number, at: number, events: string[] }} Marker */

/**
 * The faults that are in the charts' time range, grouped and numbered.
 * @param {number} now
 */
function markersAt(now) {
  /** @type {Marker[]} */
  const markers = [];
  for (const { at, name, state } of faults) {
    if (at <= now - SPAN || at > now) continue;
    const [previous, event] = [markers.at(-1), `${name} ${FAULTS[state]}`];
    if (previous && at - previous.at < MARKER_SPAN) previous.events.push(event);
    else markers.push({ number: markers.length + 1, at, events: [event] });
  }
  return markers;
}

/**
 * Members that failed are marked.
 * @param {Story} story
 */
export function mark(story) {
  faults = story.changes.filter((change) => change.state in FAULTS);
}

/**
 * @param {HTMLElement} figure
 * @param {string} title
 * @param {Line} line
 * @param {Marker[]} markers
 * @param {number} now
 */
function draw(figure, title, line, markers, now) {
  const canvas = find(figure, "canvas", HTMLCanvasElement);
  const context = canvas.getContext("2d");
  if (!context) return;
  const { clientWidth: width, clientHeight: height } = canvas;
  const scale = devicePixelRatio;
  if (canvas.width !== Math.round(width * scale)) {
    Object.assign(canvas, { width: Math.round(width * scale), height: Math.round(height * scale) });
  }
  const style = getComputedStyle(figure);
  const most = Math.ceil(Math.max(...line.map(([, value]) => value ?? 0), 1));
  const [right, bottom] = [width - MARGIN.right, height - MARGIN.bottom];
  /** @param {number} at */
  const x = (at) => right - ((right - MARGIN.left) * (now - at)) / SPAN;
  context.setTransform(scale, 0, 0, scale, 0, 0);
  context.clearRect(0, 0, width, height);
  context.font = "11px system-ui";
  context.fillStyle = style.getPropertyValue("--soft");
  context.textAlign = "right";
  context.fillText(most.toLocaleString(undefined, { notation: "compact" }), MARGIN.left - 8, MARGIN.top + 9);
  context.fillText("0", MARGIN.left - 8, bottom);
  context.textAlign = "center";
  context.fillRect(MARGIN.left, bottom, right - MARGIN.left, 1);
  for (let ago = 0; ago <= SPAN; ago += TICK) {
    context.fillRect(x(now - ago), bottom, 1, 4);
    context.fillText(ago > 0 ? `−${ago / 1000} s` : "now", x(now - ago), height - 2);
  }
  context.fillStyle = style.getPropertyValue("--bad");
  for (const { at } of faults)
    if (at > now - SPAN && at <= now) context.fillRect(x(at), MARGIN.top, 1, bottom - MARGIN.top);
  for (const { number, at } of markers) context.fillText(String(number), x(at), MARGIN.top - 4);
  context.strokeStyle = style.getPropertyValue("--line");
  context.lineWidth = 2;
  context.beginPath();
  let drawing = false;
  for (const [at, value] of line) {
    if (value !== null) context[drawing ? "lineTo" : "moveTo"](x(at), bottom - ((bottom - MARGIN.top) * value) / most);
    drawing = value !== null;
  }
  context.stroke();
  const text = short(line.at(-1)?.[1]);
  say(find(figure, "output", HTMLOutputElement), text);
  canvas.setAttribute("aria-label", `${title}: ${text} at ${clock(now)}`);
}

/** @param {number | null | undefined} value */
function short(value) {
  if (value === null || value === undefined) return "–";
  return value < 10 ? value.toFixed(1) : Math.round(value).toLocaleString();
}
