// The cluster as a picture: endpoints, zones, members, and what leads where. Each member can be opened, and broken.
import { act, byId, counted, FAILED, find, h, onKubernetes, say, sync } from "./dom.js";
import { explained } from "./terms.js";

const STATES = {
  starting: "starting",
  ready: "ready",
  unready: "not ready",
  paused: "paused",
  stopped: "stopped",
  dead: "dead",
};
export const FAULTS = {
  "keep-down": "kept down",
  freeze: "frozen",
  isolate: "isolated",
  "isolate-inbound": "isolated (inbound)",
  "isolate-outbound": "isolated (outbound)",
};
/**
 * What can be done to a member, by what it is doing; in the words of the buttons.
 * @type {{ action: string, label: string, meaning: string, states: State[] }[]}
 */
const DEEDS = [
  {
    action: "kill",
    label: onKubernetes ? "Force-delete pod" : "Kill",
    meaning: onKubernetes
      ? "Deletes the pod without waiting. The process still shuts down gracefully. To crash it, run “kubectl aurora break kill”."
      : "Terminates the process immediately, as in a crash.",
    states: ["starting", "ready", "unready", "paused"],
  },
  {
    action: "stop",
    label: "Stop",
    meaning: "Shuts the process down gracefully.",
    states: ["starting", "ready", "unready", "paused"],
  },
  {
    action: "pause",
    label: "Pause",
    meaning: "Freezes the process, as if its host had hung. Its connections stay open.",
    states: ["starting", "ready", "unready"],
  },
  { action: "resume", label: "Resume", meaning: "Resumes the paused process.", states: ["paused"] },
  { action: "start", label: "Start", meaning: "Starts the process again.", states: ["stopped", "dead"] },
  {
    action: "cut",
    label: "Partition",
    meaning: "Blocks network traffic between this node and all other nodes.",
    states: ["starting", "ready", "unready"],
  },
  {
    action: "heal",
    label: "Heal partition",
    meaning: "Restores network traffic to and from this node.",
    states: ["starting", "ready", "unready", "paused"],
  },
  {
    action: "lose_disk",
    label: "Erase disk",
    meaning: "Simulates a disk loss. The node restarts empty and copies the data from the other storage nodes.",
    states: ["starting", "ready", "unready", "paused", "stopped", "dead"],
  },
];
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
  mode: "SingleMaster",
  writer: null,
  endpoints: [],
  members: [],
  cuts: [],
  actions: [],
};
let cluster = UNKNOWN;
/** @type {Figures} */
let figures = { at: 0, of: {} };
/** @type {string | null} */
let opened = null;

/** @param {Cluster} of */
export const writerOf = (of) => of.writer ?? undefined;
/** @param {string} name */
const isCut = (name) => cluster.cuts.some((cut) => cut.from === name || cut.to === name);
/** @param {Member} member */
const isIsolated = (member) => isCut(member.name) || Boolean(member.fault?.kind.startsWith("isolate"));
/** @param {Member} member */
function shownState(member) {
  if (member.fault) return FAULTS[member.fault.kind];
  return isCut(member.name) ? "partitioned" : STATES[member.state];
}
/** @param {Member} member */
const works = (member) => member.state === "ready" && !isIsolated(member);
/** @param {Member} member */
const isDown = (member) => ["dead", "stopped"].includes(member.state);

/** @param {Member} member */
function role(member) {
  if (!member.instance) return "storage node";
  if (cluster.mode === "MultiMaster") return "writer";
  return writerOf(cluster) === member.name ? "writer" : "replica";
}

/** How the cluster is: its mood, and one sentence. */
function health() {
  const storage = cluster.members.filter((member) => !member.instance);
  const instances = cluster.members.filter((member) => member.instance);
  const [votes, serving] = [storage.filter(works).length, instances.filter(works).length];
  const needed = Math.floor(storage.length / 2) + 1;
  const nodes = `${votes} of ${storage.length} storage nodes`;
  if (votes < needed) return ["bad", `Writes unavailable: ${nodes} ready, but a quorum needs ${needed}.`];
  if (!serving) return ["bad", "Unavailable: no instance is ready."];
  const single = cluster.mode === "SingleMaster";
  const writer = instances.find((member) => member.name === writerOf(cluster) && works(member));
  if (single && !writer) return ["bad", "Writes unavailable: waiting for a replica to be promoted."];
  const ready = `${serving} of ${counted(instances.length, single ? "instance" : "writer")} and ${nodes} are ready.`;
  const summary = single ? `the writer is ${writer?.name}; ${ready}` : ready;
  const whole = votes === storage.length && serving === instances.length;
  return whole ? ["good", `Healthy: ${summary}`] : ["hurt", `Degraded: ${summary}`];
}

/** @param {Cluster} now */
export function draw(now) {
  cluster = now;
  const [mood, sentence] = health();
  say(byId("name"), cluster.name);
  say(byId("health"), sentence);
  byId("health").dataset.mood = mood;
  if (byId("mode").dataset.of !== cluster.mode) {
    byId("mode").dataset.of = cluster.mode;
    byId("mode").replaceChildren(...explained(MODES[cluster.mode]));
  }
  const shared = cluster.endpoints.filter((one) => ["cluster", "reader"].includes(one.name));
  sync(byId("endpoints"), shared, (one) => one.name, makeEndpoint, changeEndpoint);
  const zones = [...new Set(cluster.members.map((member) => member.zone))].sort();
  sync(byId("zones"), zones, (zone) => zone, makeZone, changeZone);
  drawOrders(zones);
  if (opened) fillDetails();
  requestAnimationFrame(drawWires);
}

/** @param {Figures} now */
export function count(now) {
  const before = figures;
  figures = now;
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
  const open = () => {
    opened = member.name;
    fillDetails();
    details.showModal();
  };
  return h(
    "button",
    { type: "button", className: `member ${member.instance ? "instance" : "node"}`, click: open },
    h("span", { className: "who" }, member.name),
    h("span", { className: "role" }),
    h("span", { className: "state" }),
    h("span", { className: "figures" }),
  );
}

/**
 * @param {HTMLElement} element
 * @param {Member} member
 */
function changeMember(element, member) {
  element.dataset.state = isIsolated(member) ? "cut" : member.state;
  element.classList.toggle("writer", member.instance && role(member) !== "replica");
  say(find(element, ".role", HTMLElement), member.instance ? role(member) : "");
  say(find(element, ".state", HTMLElement), shownState(member));
  if (member.state !== "ready") say(find(element, ".figures", HTMLElement), "");
}

/**
 * What the buttons below the picture do, by their keys: those stay while the cluster changes.
 * @type {Map<string, { label: string, deed: () => Promise<string> }>}
 */
let orders = new Map();

/** @param {string[]} zones */
function drawOrders(zones) {
  /** @param {string} action */
  const may = (action) => cluster.actions.includes(action);
  const single = cluster.mode === "SingleMaster";
  orders = new Map();
  if (may("kill") && single) {
    const label = onKubernetes ? "Force-delete the writer's pod" : "Kill the writer";
    orders.set("writer", { label, deed: () => act("kill", { name: writerOf(cluster) }) });
  }
  if (may("fail_over") && single)
    orders.set("over", { label: "Start a planned failover", deed: () => act("fail_over") });
  if (may("kill")) {
    for (const zone of zones) {
      const lose = () => all("kill", (member) => member.zone === zone && !isDown(member));
      orders.set(zone, { label: onKubernetes ? `Force-delete the pods in ${zone}` : `Kill ${zone}`, deed: lose });
    }
  }
  if (may("start")) orders.set("mend", { label: "Recover all nodes", deed: mend });
  sync(byId("orders"), [...orders], ([key]) => key, makeOrder);
}

/** @param {[string, { label: string }]} order */
function makeOrder([key, { label }]) {
  const click = async () => say(byId("outcome"), (await orders.get(key)?.deed()) ?? "");
  return h("button", { type: "button", click }, label);
}

/**
 * Does one thing to some members.
 * @param {string} action
 * @param {(member: Member) => boolean} chosen
 */
async function all(action, chosen) {
  const members = cluster.members.filter(chosen);
  const said = await Promise.all(members.map((member) => act(action, { name: member.name })));
  return said.find((text) => text.startsWith(FAILED)) ?? said.join("; ");
}

export async function mend() {
  if (cluster.cuts.length) await act("heal");
  await all("resume", (member) => member.state === "paused");
  return (await all("start", isDown)) || "All nodes are running.";
}

const details = find(document, "#details", HTMLDialogElement);

function fillDetails() {
  const member = cluster.members.find((one) => one.name === opened);
  if (!member) return;
  if (details.dataset.of !== member.name) {
    details.dataset.of = member.name;
    const what = member.instance
      ? "This node is an {instance}. Applications connect to it to run SQL."
      : "This is a {storage node}. It keeps a copy of the data and votes on writes.";
    details.replaceChildren(
      h("h2", { id: "details-title" }, member.name),
      h("p", {}, ...explained(what)),
      h("dl"),
      h("div", { className: "deeds" }),
      h("p", { className: "said", role: "status" }),
      h("button", { type: "button", className: "close", click: () => details.close() }, "Close"),
    );
  }
  sync(
    find(details, "dl", HTMLElement),
    factsOf(member),
    ([name]) => name,
    ([name]) => h("div", {}, h("dt", {}, name), h("dd")),
    (element, [, value]) => say(find(element, "dd", HTMLElement), value),
  );
  const possible = DEEDS.filter(
    ({ action, states }) =>
      cluster.actions.includes(action) &&
      states.includes(member.state) &&
      (action !== "lose_disk" || !member.instance) &&
      (action !== "heal" || isCut(member.name)) &&
      (action !== "cut" || !isCut(member.name)),
  );
  sync(find(details, ".deeds", HTMLElement), possible, ({ action }) => action, makeDeed);
}

/**
 * @param {Member} member
 * @returns {[string, string][]}
 */
function factsOf(member) {
  const status = member.status ?? {};
  /** @type {[string, string][]} */
  const facts = [
    ["State", shownState(member)],
    ["Zone", member.zone],
  ];
  if (member.instance) {
    facts.push(["Role", role(member)], ["Connections", String(status.connections ?? "–")]);
    const own = cluster.endpoints.find((one) => one.name === member.name);
    if (own) facts.push(["Address", `${own.host}:${own.port}`]);
    const outdated = status.outdated_tables;
    const left = `${counted(outdated ?? 0, "table")} left to rebuild. Writes to a table wait until it is rebuilt.`;
    if (outdated) facts.push(["Upgrade", left]);
  } else {
    facts.push(
      ["Voting", status.voting ? "yes" : "no"],
      ["Connected to", counted(status.peers ?? 0, "other storage node")],
    );
    if (status.refusing) facts.push(["Rejecting writes", status.refusing]);
    if (status.set_aside?.length) facts.push(["Quarantined", status.set_aside.join("; ")]);
  }
  return facts;
}

/** @param {(typeof DEEDS)[number]} deed */
function makeDeed({ action, label, meaning }) {
  const click = async () => say(find(details, ".said", HTMLElement), await act(action, { name: opened }));
  return h("div", {}, h("button", { type: "button", click }, label), h("span", {}, meaning));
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

details.addEventListener("close", () => {
  opened = null;
});
new ResizeObserver(drawWires).observe(byId("topology"));
