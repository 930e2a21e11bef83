// Draws the cluster as the server reports it: its health, endpoints, zones and nodes.
import { byId, counted, find, h, say, sync, timeOf } from "./dom.js";
import { explained } from "./terms.js";

const HEALTH = { healthy: "Healthy", degraded: "Degraded", unavailable: "Unavailable" };
const STATES = {
  starting: "starting",
  ready: "ready",
  unready: "not ready",
  paused: "paused",
  stopped: "stopped",
  dead: "dead",
};
const FAULTS = {
  "keep-down": "kept down",
  freeze: "frozen",
  isolate: "isolated",
  "isolate-inbound": "isolated (inbound)",
  "isolate-outbound": "isolated (outbound)",
};
/** What each mode is, said once above the picture. */
const MODES = {
  SingleMaster:
    "This is a {single-master} cluster. Applications write through the cluster {endpoint}, which routes to the {writer}, and read from the {replica|replicas}. A write commits when a {quorum} of the {storage node|storage nodes} has stored it. Click a node to see its details and actions.",
  MultiMaster:
    "This is a {multi-master} cluster. Applications can write to any {instance}, so there is no cluster endpoint and no failover. A write commits when a {quorum} of the {storage node|storage nodes} has accepted it. Concurrent changes to one row on different instances cause a {conflict}. Click a node to see its details and actions.",
};

/**
 * The cluster before anything has been heard of it.
 * @type {Cluster}
 */
export const UNKNOWN = {
  name: "",
  title: "",
  mode: "SingleMaster",
  health: { state: "unavailable", summary: "" },
  realism: null,
  writer: null,
  endpoints: [],
  members: [],
  cuts: [],
  actions: [],
};
let cluster = UNKNOWN;
/** @type {Figures} */
let figures = { at: 0, of: {} };
/** How far the server's clock is ahead of the browser's, in milliseconds. */
let clockOffset = 0;

/** @param {Member} member */
export function describeState({ fault, partitioned, state }) {
  if (fault) return FAULTS[fault.kind];
  return partitioned ? "partitioned" : STATES[state];
}

/**
 * When a node's fault ends, or an empty text.
 * @param {Member} member
 */
export function describeFaultEnd({ fault }) {
  if (!fault) return "";
  const seconds = Math.max(Math.ceil((fault.until - Date.now() - clockOffset) / 1000), 0);
  const [hours, minutes] = [Math.floor(seconds / 3600), Math.floor(seconds / 60) % 60];
  const parts = hours ? [`${hours} h`, `${minutes} min`] : [minutes && `${minutes} min`, `${seconds % 60} s`];
  return `${parts.filter(Boolean).join(" ")} left, until ${timeOf(fault.until)}`;
}

/** @param {Member} member */
export function role(member) {
  if (!member.instance) return "storage node";
  return cluster.mode === "MultiMaster" || cluster.writer === member.name ? "writer" : "replica";
}

/** @param {Cluster} of */
export const zonesOf = (of) => [...new Set(of.members.map((member) => member.zone))].sort();

/** @param {Cluster} now */
export function draw(now) {
  cluster = now;
  document.title = `${cluster.title} – Borealis`;
  say(byId("name"), cluster.title);
  say(byId("health"), `${HEALTH[cluster.health.state]}: ${cluster.health.summary}`);
  byId("health").dataset.state = cluster.health.state;
  if (byId("mode").dataset.of !== cluster.mode) {
    byId("mode").dataset.of = cluster.mode;
    byId("mode").replaceChildren(...explained(MODES[cluster.mode]));
  }
  const shared = cluster.endpoints.filter((one) => ["cluster", "reader"].includes(one.name));
  sync(byId("endpoints"), shared, (one) => one.name, makeEndpoint, changeEndpoint);
  drawZones();
  // The cuts of a partitioned node are shown on that node.
  const partitioned = cluster.members.filter((member) => member.partitioned).map(({ name }) => name);
  const cuts = cluster.cuts.filter(({ from, to }) => !partitioned.includes(from) && !partitioned.includes(to));
  const links = cuts.map(({ from, to }) => `${from} → ${to}`).join(", ");
  say(byId("partitions"), links && `A network partition blocks ${links}.`);
  requestAnimationFrame(drawWires);
}

const drawZones = () => sync(byId("zones"), zonesOf(cluster), (zone) => zone, makeZone, changeZone);

/** @param {Figures} now */
export function count(now) {
  const before = figures;
  figures = now;
  if (now.at) clockOffset = now.at - Date.now();
  for (const element of document.querySelectorAll(".member")) {
    const name = element.getAttribute("data-key") ?? "";
    const [one, last] = [now.of[name], before.of[name]];
    if (!one || !last) continue;
    const writes = ((one.commits ?? 0) - (last.commits ?? 0)) / ((now.at - before.at) / 1000);
    element.classList.toggle("busy", writes > 0);
    const lag = one.replica_lag_seconds;
    const parts = [];
    if (one.client_connections !== undefined) parts.push(counted(one.client_connections, "connection"));
    if (writes > 0) parts.push(`${counted(Math.round(writes), "commit")}/s`);
    else if (lag !== undefined) parts.push(`lag ${Math.round(lag * 1000)} ms`);
    say(find(element, ".figures", HTMLElement), parts.join(", "));
  }
}

/** @param {Endpoint} endpoint */
function makeEndpoint(endpoint) {
  const title = endpoint.name === "cluster" ? "Cluster endpoint" : "Reader endpoint";
  return h(
    "div",
    { className: "endpoint" },
    h("strong", {}, title),
    h("code", {}, `${endpoint.host}:${endpoint.port}`),
    h("span", { className: "to" }),
  );
}

/**
 * @param {HTMLElement} element
 * @param {Endpoint} endpoint
 */
function changeEndpoint(element, endpoint) {
  const to = endpoint.leads_to.join(", ");
  say(find(element, ".to", HTMLElement), to ? `routes to ${to}` : "no instance available");
  element.classList.toggle("lost", !to);
}

/** @param {string} zone */
function makeZone(zone) {
  return h(
    "section",
    { className: "zone", "aria-label": zone },
    h("h3", {}, zone),
    h("div", { className: "instances" }),
    h("div", { className: "storage" }),
  );
}

/**
 * @param {HTMLElement} element
 * @param {string} zone
 */
function changeZone(element, zone) {
  const members = cluster.members.filter((member) => member.zone === zone);
  for (const [place, instance] of /** @type {const} */ ([
    [".instances", true],
    [".storage", false],
  ])) {
    const some = members.filter((one) => one.instance === instance);
    sync(find(element, place, HTMLElement), some, (one) => one.name, makeMember, changeMember);
  }
}

/** @param {Member} member */
function makeMember(member) {
  return h(
    "button",
    { type: "button", className: `member ${member.instance ? "instance" : "node"}` },
    h("span", { className: "who" }, member.name),
    h("span", { className: "role" }),
    h("span", { className: "state" }),
    h("span", { className: "remaining" }),
    h("span", { className: "figures" }),
  );
}

/**
 * @param {HTMLElement} element
 * @param {Member} member
 */
function changeMember(element, member) {
  element.dataset.state = member.fault?.kind ?? (member.partitioned ? "partitioned" : member.state);
  element.classList.toggle("writer", member.instance && role(member) !== "replica");
  say(find(element, ".role", HTMLElement), member.instance ? role(member) : "");
  say(find(element, ".state", HTMLElement), describeState(member));
  say(find(element, ".remaining", HTMLElement), describeFaultEnd(member));
  if (member.state !== "ready") say(find(element, ".figures", HTMLElement), "");
}

function drawWires() {
  const picture = byId("topology");
  const wires = find(picture, "#wires", SVGElement);
  const frame = picture.getBoundingClientRect();
  const size = `0 0 ${frame.width} ${frame.height}`;
  if (wires.getAttribute("viewBox") !== size) wires.setAttribute("viewBox", size);
  const known = new Map([...wires.children].map((path) => [path.getAttribute("data-key"), path]));
  for (const endpoint of cluster.endpoints) {
    for (const to of endpoint.leads_to) {
      const from = picture.querySelector(`.endpoint[data-key="${CSS.escape(endpoint.name)}"]`);
      const target = picture.querySelector(`[data-key="${CSS.escape(to)}"]`);
      if (!from || !target) continue;
      const key = `${endpoint.name} ${to}`;
      let path = known.get(key);
      if (!path) {
        // It flows for a moment, so that a new way is seen; without an end, it would keep the browser busy.
        path = document.createElementNS("http://www.w3.org/2000/svg", "path");
        path.setAttribute("data-key", key);
        path.setAttribute("class", endpoint.name);
        wires.append(path);
      }
      known.delete(key);
      const way = wayBetween(from.getBoundingClientRect(), target.getBoundingClientRect(), frame);
      if (path.getAttribute("d") !== way) path.setAttribute("d", way);
    }
  }
  for (const left of known.values()) left.remove();
}

/**
 * From the lower edge of one to the upper edge of the other.
 * @param {DOMRect} from
 * @param {DOMRect} to
 * @param {DOMRect} frame
 */
function wayBetween(from, to, frame) {
  const [x, y] = [from.left - frame.left + from.width / 2, from.bottom - frame.top];
  const [toX, toY] = [to.left - frame.left + to.width / 2, to.top - frame.top];
  const middle = (y + toY) / 2;
  return `M${x} ${y} C${x} ${middle} ${toX} ${middle} ${toX} ${toY}`;
}

setInterval(() => cluster.members.some(({ fault }) => fault) && drawZones(), 1000);
new ResizeObserver(drawWires).observe(byId("topology"));
