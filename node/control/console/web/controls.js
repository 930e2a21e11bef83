// The controls that start and end faults: below the topology, and in the dialog of a node. The server says which
// actions are available.
import { confirmAction, runAction } from "./actions.js";
import { act } from "./api.js";
import { byId, counted, find, h, onKubernetes, say, sync, wait } from "./dom.js";
import { explained } from "./terms.js";
import { describeFaultEnd, describeState, role, UNKNOWN, zonesOf } from "./topology.js";

/** The kinds of `break`, each with its label and its effect. */
const FAULT_KINDS = {
  "keep-down": ["Keep down", "Crashes the process and keeps it down. Its connections close."],
  freeze: ["Freeze", "Stops the process, as if its host had hung. Its connections stay open and get no response."],
  isolate: ["Isolate", "Blocks all traffic with other nodes. Clients can still reach an isolated instance."],
  "isolate-inbound": ["Isolate (inbound)", "Blocks the traffic from other nodes."],
  "isolate-outbound": ["Isolate (outbound)", "Blocks the traffic to other nodes."],
};
/** A failover is faster than a second press of the button, which would then hit the new writer. */
const BUSY_MS_MIN = 1000;
const DURATIONS = { "10s": "10 s", "30s": "30 s", "60s": "1 min", "5m": "5 min", "1h": "1 h" };

/** @type {Record<string, { label: string, effect: string, run: (name: string) => Promise<string> }>} */
const NODE_ACTIONS = {
  recover: { label: "Recover", effect: "Ends every fault of this node.", run: (name) => act("recover", { name }) },
  kill: {
    label: "Force-delete pod",
    effect: "Deletes the pod without waiting. The process still shuts down gracefully.",
    run: (name) => act("kill", { name }),
  },
  lose_disk: {
    label: "Erase disk",
    effect: "The node restarts empty and copies the data from the other storage nodes.",
    run: async (name) => {
      const risk = "The node loses its copy of the data. If too many storage nodes lose theirs, the data is gone.";
      return (await confirmAction(`Erase the disk of ${name}?`, risk, "Erase")) ? act("lose_disk", { name }) : "";
    },
  },
};

let cluster = UNKNOWN;
const details = find(document, "#details", HTMLDialogElement);
/** The name of the node in the dialog. */
let opened = "";

/** @param {string[]} option its value and its label */
const makeOption = ([value, label]) => h("option", { value }, label);

/**
 * The form that starts a fault with a duration.
 * @param {HTMLSelectElement | string} target
 * @param {(progress: string, work: () => Promise<string>) => void} run
 */
function makeFaultForm(target, run) {
  const kinds = Object.entries(FAULT_KINDS);
  const kind = h(
    "select",
    {},
    kinds.map(([value, [label]]) => makeOption([value, label])),
  );
  const duration = h("select", {}, Object.entries(DURATIONS).map(makeOption));
  duration.value = "30s";
  const effect = h("p", { className: "hint" }, kinds[0][1][1]);
  kind.addEventListener("change", () => say(effect, kinds[kind.selectedIndex][1][1]));
  const name = () => (typeof target === "string" ? target : target.value);
  const click = () =>
    run("Starting the fault …", () => act("break", { kind: kind.value, name: name(), for: duration.value }));
  return h(
    "div",
    { className: "fault-form" },
    h("label", {}, "Fault ", kind),
    typeof target !== "string" && h("label", {}, "Target ", target),
    h("label", {}, "Duration ", duration),
    h("button", { type: "button", click }, "Start the fault"),
    effect,
  );
}

/** @type {Parameters<typeof makeFaultForm>[1]} */
const runOnCluster = (progress, work) =>
  void runAction(byId("controls"), byId("outcome"), progress, async () => {
    const [message] = await Promise.all([work(), wait(BUSY_MS_MIN)]);
    return message;
  });
const targets = h("select");
const clusterForm = makeFaultForm(targets, runOnCluster);
clusterForm.hidden = true;
byId("controls").prepend(clusterForm);
const [killWriter, failOver] = ["#kill-writer", "#fail-over"].map((id) => find(document, id, HTMLButtonElement));
if (onKubernetes) say(killWriter, "Force-delete the writer's pod");
killWriter.addEventListener("click", () =>
  runOnCluster(`Stopping ${cluster.writer} …`, () => act("kill", { name: cluster.writer })),
);
failOver.addEventListener("click", () => runOnCluster("Starting the failover …", () => act("fail_over")));
byId("recover").addEventListener("click", () => runOnCluster("Recovering …", () => act("recover")));

/** @param {Cluster} now */
export function see(now) {
  cluster = now;
  const may = (/** @type {string} */ action) => cluster.actions.includes(action);
  const isSingleMaster = cluster.mode === "SingleMaster";
  const names = [...(isSingleMaster ? ["writer"] : []), ...cluster.members.map(({ name }) => name)];
  // A pod that is being scheduled has no zone.
  const zones = zonesOf(cluster).filter((zone) => zone !== "no zone");
  const selected = targets.value;
  sync(targets, [...names, ...zones], String, (name) => makeOption([name, name]));
  // If the selected target has gone, another one must not take its place.
  if (selected) targets.value = selected;
  clusterForm.hidden = !may("break");
  killWriter.hidden = !may("kill") || !isSingleMaster;
  failOver.hidden = !may("fail_over");
  for (const button of [killWriter, failOver]) button.disabled = cluster.writer === null;
  byId("recover").hidden = !may("recover");
  byId("read-only").hidden = cluster.actions.length > 0;
  byId("needs-plugin").hidden = cluster.actions.length === 0 || may("break");
  drawDetails();
}

/** @param {string} name */
function openDetails(name) {
  opened = name;
  const isInstance = cluster.members.some((member) => member.name === name && member.instance);
  const what = isInstance
    ? "This node is an {instance}. Applications connect to it to run SQL."
    : "This is a {storage node}. It keeps a copy of the data and votes on writes.";
  const [group, outcome] = [h("div", { role: "group", className: "controls" }), h("p", { role: "status" })];
  /** @type {Parameters<typeof makeFaultForm>[1]} */
  const run = (progress, work) => void runAction(group, outcome, progress, work);
  group.append(makeFaultForm(name, run));
  for (const [action, { label, effect, run: work }] of Object.entries(NODE_ACTIONS)) {
    const button = h("button", { type: "button", click: () => run("Working …", () => work(name)) }, label);
    group.append(h("div", { className: "node-action", "data-action": action }, button, h("span", {}, effect)));
  }
  details.replaceChildren(
    h("h2", { id: "details-title" }, name),
    h("p", {}, ...explained(what)),
    h("dl"),
    group,
    outcome,
    h("button", { type: "button", click: () => details.close() }, "Close"),
  );
  details.showModal();
  drawDetails();
}

function drawDetails() {
  if (!details.open) return;
  const member = cluster.members.find(({ name }) => name === opened);
  if (!member) {
    details.close();
    return;
  }
  sync(
    find(details, "dl", HTMLElement),
    factsOf(member),
    ([name]) => name,
    ([name]) => h("div", {}, h("dt", {}, name), h("dd")),
    (element, [, value]) => say(find(element, "dd", HTMLElement), value),
  );
  find(details, ".fault-form", HTMLElement).hidden = !member.actions.includes("break");
  for (const action of Object.keys(NODE_ACTIONS)) {
    // Deleting the pod is the substitute for `break` in a console that cannot run it.
    const isReplaced = action === "kill" && cluster.actions.includes("break");
    find(details, `[data-action=${action}]`, HTMLElement).hidden = isReplaced || !member.actions.includes(action);
  }
}

/**
 * @param {Member} member
 * @returns {[string, string][]}
 */
function factsOf(member) {
  const { status } = member;
  /** @type {[string, string][]} */
  const facts = [["State", describeState(member)]];
  if (member.fault) facts.push(["Duration", describeFaultEnd(member)]);
  facts.push(["Zone", member.zone]);
  if (member.instance) {
    facts.push(["Role", role(member)], ["Connections", String(status?.connections ?? "–")]);
    const own = cluster.endpoints.find((one) => one.name === member.name);
    if (own) facts.push(["Address", `${own.host}:${own.port}`]);
    const outdated = status?.outdated_tables;
    const left = `${counted(outdated ?? 0, "table")} left to rebuild. Writes to a table wait until it is rebuilt.`;
    if (outdated) facts.push(["Upgrade", left]);
  } else if (status && member.state !== "paused") {
    facts.push(
      ["Voting", status.voting ? "yes" : "no"],
      ["Connected to", counted(status.peers ?? 0, "other storage node")],
    );
    if (status.refusing) facts.push(["Rejecting writes", status.refusing]);
    if (status.set_aside?.length) facts.push(["Quarantined", status.set_aside.join("; ")]);
  }
  return facts;
}

byId("zones").addEventListener("click", ({ target }) => {
  const name = target instanceof Element && target.closest(".member")?.getAttribute("data-key");
  if (name) openDetails(name);
});
setInterval(drawDetails, 1000);
