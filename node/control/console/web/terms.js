// Words that the page uses, each explained where it stands.
import { h } from "./dom.js";

/** @type {Record<string, string>} */
const TERMS = {
  writer:
    "The only instance that accepts writes in a single-master cluster. The other instances reject writes with error 1290.",
  replica:
    "A read-only instance. A replica applies the writer's changes after a short delay, and can be promoted if the writer fails.",
  instance:
    "A MySQL-compatible server that applications connect to. An instance keeps no data on its own disk; the storage nodes hold the data.",
  "storage node":
    "A process that keeps a full copy of the data on disk and votes on every write. A cluster usually has six storage nodes, two in each zone.",
  quorum:
    "The number of storage nodes that must store a write before it commits: four of six, or two of three. Writes therefore continue when a whole zone fails.",
  zone: "An availability zone: a group of hosts that can fail together, such as one data center.",
  endpoint:
    "An address that applications connect to. The cluster endpoint routes to the current writer, and the reader endpoint routes to the replicas.",
  failover:
    "The promotion of a replica to writer. A failover happens automatically when the writer fails, and you can also request a planned one.",
  lag: "The time between a commit on the writer and the time when a replica can read that commit.",
  backtrack:
    "Rewinds the cluster in place to any second within the backtrack window. A backtrack is reversible: you can backtrack again to a later time.",
  conflict:
    "Transactions on two instances changed the same row at the same time. One transaction commits. The other is rolled back with error 1213, and its application must retry it.",
  "multi-master":
    "A mode in which every instance accepts writes. No failover is needed when an instance fails, but concurrent changes to the same row on different instances conflict.",
  "single-master":
    "A mode in which one instance accepts writes and the other instances are read-only replicas. If the writer fails, a replica is promoted.",
};

let number = 0;

/**
 * A word that explains itself when it is pressed.
 * @param {string} word
 */
export function term(word, shown = word) {
  const id = `term-${++number}`;
  const note = h("span", { id, popover: "auto", className: "note", role: "note" }, TERMS[word]);
  const button = h("button", { type: "button", className: "term", popoverTargetElement: note }, shown);
  return h("span", {}, button, note);
}

/**
 * A text in which words between braces explain themselves: "the {writer} …", "{replica|replicas}".
 * Words between backticks are shown as code.
 * @param {string} text
 */
export function explained(text) {
  return text.split(/(\{[^}]+\}|`[^`]+`)/).map((part, index) => {
    if (index % 2 === 0) return part;
    if (part.startsWith("`")) return h("code", {}, part.slice(1, -1));
    const [word, shown] = part.slice(1, -1).split("|");
    return term(word, shown);
  });
}
