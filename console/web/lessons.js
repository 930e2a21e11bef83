// Lessons: each a few steps. A step says what is going on, does something when its button is pressed, and is over when
// that has had its effect.
import { Application, PAUSE, wait } from "./application.js";
import {
  act,
  actOrThrow,
  byId,
  command,
  counted,
  find,
  h,
  milliseconds,
  onKubernetes,
  query,
  say,
  sync,
} from "./dom.js";
import { dropped } from "./dropped.js";
import { jobQueue } from "./jobs.js";
import { fate, handOver, isReadOnly, KEEPS, pools, RENEWS, restoreEndpoint, STALE, slowEndpoint } from "./pools.js";
import { explained } from "./terms.js";
import { mend, UNKNOWN, writerOf } from "./topology.js";

/**
 * What a step says, and what its button does; a lesson's last step has none.
 * @typedef {{ text: string | ((lesson: Lesson) => string), button?: string, do?: (lesson: Lesson) => Promise<void> }} Step
 */
/**
 * A lesson as it is written below: for clusters of which mode, and for those where which action is possible.
 * `instances` and `storage` are the numbers of nodes that it needs, and `manual` is the page to read next.
 * @typedef {{ id: string, title: string, mode?: Cluster["mode"], needs?: string, instances?: number, storage?: number, manual: string, about: string, steps: Step[] }} Plan
 */
/** @typedef {import("./application.js").Request} Request */
/** @typedef {import("./application.js").Client} Client */

const MODES = { SingleMaster: "single-master", MultiMaster: "multi-master" };
/** The delay, in milliseconds, that the stale-read lesson adds to the instance that it reads from. */
const READER_DELAY = 300;
const CUSTOMERS = ["Customer A", "Customer B"];
const SELECT_QUANTITY = "SELECT quantity FROM lesson_inventory WHERE id = 1";
/** @param {number | string} value */
const setQuantity = (value) => `UPDATE lesson_inventory SET quantity = ${value} WHERE id = 1`;

let cluster = UNKNOWN;
/** @type {Story} */
let story = { failovers: [], changes: [] };
/** @type {Lesson | null} */
let running = null;
/** @type {Lesson | null} A lesson that has ended and is still undoing its changes. */
let cleaningUp = null;
const waiting = new Set();

const news = () => new Promise((done) => waiting.add(done));
function told() {
  for (const done of waiting) done();
  waiting.clear();
}
/** @param {Cluster} now */
export function see(now) {
  cluster = now;
  const fitting = LESSONS.toSorted((one, other) => Number(needsOtherMode(one)) - Number(needsOtherMode(other)));
  sync(byId("lesson-list"), fitting, (lesson) => lesson.id, makeCard, changeCard);
  sync(byId("other-mode"), [cluster.mode], String, makeOtherMode);
  told();
}
/** @param {Story} now */
export function hear(now) {
  story = now;
  told();
}

/**
 * Waits for something to be true of the cluster, its story or the application; looks again whenever there is news.
 * @param {() => unknown} condition
 */
async function until(condition) {
  while (!condition()) await Promise.race([news(), wait(100)]);
}

/** @param {string} name */
const member = (name) => cluster.members.find((one) => one.name === name);
/** @param {string} name */
const serves = (name) => member(name)?.state === "ready";
const instances = () => cluster.members.filter((one) => one.instance).map((one) => one.name);
/** @param {string} zone */
const inZone = (zone) => cluster.members.filter((one) => !one.instance && one.zone === zone).map((one) => one.name);

/**
 * How many requests failed, and how.
 * @param {Request[]} requests
 */
function inWords(requests) {
  const errors = requests.map(({ error }) => error).filter((error) => error);
  const kinds = new Set(errors.map((error) => (error?.code ? `error ${error.code}` : "connection error")));
  return errors.length ? `${counted(errors.length, "request")} failed (${[...kinds].join(", ")})` : "no request failed";
}

/**
 * @param {string} client
 * @returns {Client["ask"]}
 */
const order = (client) => (number) => `INSERT INTO lesson_orders (client, number) VALUES ('${client}', ${number})`;

/** @param {string} endpoint */
async function tables(endpoint) {
  for (const text of [
    "CREATE TABLE IF NOT EXISTS lesson_orders (id BIGINT AUTO_INCREMENT PRIMARY KEY, client VARCHAR(20) NOT NULL, number INT NOT NULL)",
    "CREATE TABLE IF NOT EXISTS lesson_inventory (id INT PRIMARY KEY, quantity INT NOT NULL)",
    "REPLACE INTO lesson_inventory VALUES (1, 10)",
  ]) {
    await query(endpoint, text);
  }
}

/**
 * Begins to write; the lesson goes on once the application has been served a few times.
 * @param {() => Client[]} clients
 * @param {boolean} apart whether each has a list of its own
 * @returns {(lesson: Lesson) => Promise<void>}
 */
const begin =
  (clients, apart = false) =>
  async (lesson) => {
    await tables(clients()[0].endpoint);
    lesson.run(new Application(clients(), apart));
    await until(() => lesson.served().length >= 5);
  };

/** The statements that choose how new a read has to be: whatever is at hand, or the present. */
const levels = () =>
  cluster.mode === "SingleMaster"
    ? ["''", "'GLOBAL'"].map((level) => `SET SESSION aurora_replica_read_consistency = ${level}`)
    : ["'INSTANCE_RAW'", "'REGIONAL_RAW'"].map((level) => `SET SESSION aurora_mm_session_consistency_level = ${level}`);

/**
 * Makes an instance fall behind by `READER_DELAY`; without the delay, a browser is too slow to see a stale read.
 * Returns the statement that removes the delay.
 * @param {string} instance
 */
async function delay(instance) {
  if (cluster.mode === "SingleMaster") {
    const variable = "borealis_replica_lag_milliseconds";
    const [[before]] = await query(instance, `SELECT @@GLOBAL.${variable}`);
    await query(instance, `SET GLOBAL ${variable} = ${READER_DELAY}`);
    return `SET GLOBAL ${variable} = ${before}`;
  }
  // Replica lag cannot be set in multi-master mode. Slow responses from the storage nodes have the same effect.
  const congestion = (/** @type {number} */ percent) =>
    `ALTER SYSTEM SIMULATE ${percent} PERCENT DISK CONGESTION BETWEEN ${READER_DELAY} AND ${READER_DELAY} MILLISECONDS FOR INTERVAL 30 SECOND`;
  await query(instance, congestion(100));
  return congestion(0);
}

/**
 * Writes and reads, without logging, until a read is stale. A new delay does not take effect immediately.
 * @param {Application} application
 * @param {string} writer
 * @param {string} reader
 */
async function untilStale(application, writer, reader) {
  for (let value = 1; value < 100; value++) {
    const write = await application.send("Writer", writer, setQuantity(value));
    const { error, rows } = write.error ? write : await application.send("Reader", reader, SELECT_QUANTITY);
    if (error) throw new Error(error.text);
    if (rows[0]?.[0] !== String(value)) return;
    await wait(50);
  }
  throw new Error(`${reader} did not fall behind ${writer}`);
}

/**
 * Writes on one instance and reads on another: how often the answer was old, and how long a read took.
 * @param {Lesson} lesson
 * @param {0 | 1} level
 */
async function compare(lesson, level) {
  const writer = writerOf(cluster) ?? instances()[0];
  const reader = instances().find((name) => name !== writer && serves(name));
  if (!reader) throw new Error("the lesson needs a second instance that is ready");
  if (!lesson.application.running) {
    await tables(writer);
    lesson.run(new Application([]));
  }
  const { application } = lesson;
  // The reader must have the table and its row before it falls behind.
  await application.send("Reader", reader, levels()[1]);
  await application.send("Reader", reader, SELECT_QUANTITY);
  await application.send("Reader", reader, levels()[0]);
  const found = { all: 0, old: 0, took: 0 };
  const undo = await delay(reader);
  try {
    await untilStale(application, writer, reader);
    await application.ask("Reader", reader, levels()[level]);
    // On an overloaded host, a read can start after the delay has passed. Such a read is not stale, so try again.
    while (found.all < 3 || (level === 0 && !found.old && found.all < 20)) {
      const value = String(100 * (level + 1) + ++found.all);
      const write = await application.ask("Writer", writer, setQuantity(value));
      const read = write.error ? write : await application.ask("Reader", reader, SELECT_QUANTITY, value);
      if (read.error) throw new Error(read.error.text);
      if (read.stale) found.old++;
      found.took += read.milliseconds;
    }
  } finally {
    await query(reader, undo);
  }
  lesson.reads[level] = found;
}

/** @param {Lesson["reads"][number]} reads */
const staleReads = ({ all, old, took }) =>
  `${old} of ${all} reads returned a stale value, and a read took ${milliseconds(took / all)} on average.`;

/** @type {Plan[]} */
const LESSONS = [
  {
    id: "failover",
    title: "The writer fails",
    mode: "SingleMaster",
    instances: 2,
    manual: "concepts/failover.md",
    about: `${onKubernetes ? "Delete the writer's pod" : "Kill the writer"} while an application is writing, and watch a replica take over.`,
    steps: [
      {
        text: `The application inserts one order every ${PAUSE} ms. It connects only to the cluster {endpoint}, and does not know about individual instances.`,
        button: "Start the application",
        do: begin(() => [{ name: "Application", endpoint: "cluster", ask: order("shop") }]),
      },
      {
        text: () =>
          `The request log shows that ${writerOf(cluster)}, the current {writer}, handles every request. Next, ${onKubernetes ? "force-delete its pod. Kubernetes sends SIGTERM, so the writer steps down instead of crashing" : "kill its process without warning"}.`,
        button: onKubernetes ? "Force-delete the writer's pod" : "Kill the writer",
        do: async (lesson) => {
          lesson.lost = writerOf(cluster) ?? "";
          lesson.at = Date.now();
          await actOrThrow("kill", { name: lesson.lost });
          await until(() => writerOf(cluster) && writerOf(cluster) !== lesson.lost);
          await until(
            () =>
              story.failovers.at(-1)?.first_write && lesson.served().some((request) => request.server !== lesson.lost),
          );
        },
      },
      {
        text: (lesson) => {
          const failover = story.failovers.at(-1);
          const [next] = lesson.served().filter((request) => request.server !== lesson.lost);
          return `The cluster completed a {failover}: ${failover?.to} was promoted after ${milliseconds(failover?.seat_taken)}, and the cluster endpoint now routes to it. The application's next order committed ${milliseconds(next.ended - lesson.at)} after the ${onKubernetes ? "deletion" : "kill"}. During the failover, ${inWords(lesson.application.since(lesson.at))}. The application reconnected to the same address. No acknowledged order was lost, because a {quorum} of storage nodes had stored each one.`;
        },
        button: "Restart the old writer",
        do: async (lesson) => {
          await act("start", { name: lesson.lost });
          await until(() => serves(lesson.lost));
        },
      },
      {
        text: (lesson) =>
          `${lesson.lost} rejoined the cluster as a {replica}, because the cluster already has a writer. A client that connects directly to ${lesson.lost} now gets error 1290 (read-only) for every write. For this reason, always write through the cluster endpoint.`,
      },
    ],
  },
  {
    id: "pools",
    title: "A connection pool keeps using the old writer",
    mode: "SingleMaster",
    instances: 2,
    manual: "development/connecting.md#connection-pools",
    about: "Compare two pools when the endpoint is slow to update after a failover, as on Aurora.",
    steps: [
      {
        text: `Two connection pools insert orders through the cluster {endpoint}. Borealis normally updates the endpoint within milliseconds of a {failover}. On Aurora, the endpoint is a DNS name that resolves to the old writer until DNS caches expire. This lesson simulates a DNS delay of ${STALE} seconds.`,
        button: "Start both pools",
        do: async (lesson) => {
          await slowEndpoint(instances(), lesson.before);
          await until(() =>
            instances().every((name) => name === writerOf(cluster) || member(name)?.status?.endpoint_waits),
          );
          await begin(() => pools(order), true)(lesson);
        },
      },
      {
        text: () =>
          `Both pools are writing to ${writerOf(cluster)}. Next, start a planned failover, as you would before maintenance on the writer's host.`,
        button: "Start a planned failover",
        do: async (lesson) => {
          lesson.lost = writerOf(cluster) ?? "";
          lesson.at = Date.now();
          await handOver();
          await until(() => [KEEPS, RENEWS].every((pool) => fate(lesson.application, pool, lesson.at).refused >= 3));
        },
      },
      {
        text: (lesson) =>
          `${lesson.lost} closed its connections, and both pools reconnected. The endpoint still routes to ${lesson.lost}, which is now a {replica}, so every insert fails with error 1290 (read-only). The default pool keeps its connection after this error. The evicting pool closes its connection and opens a new one.`,
        button: "Wait for the endpoint to update",
        do: async (lesson) => {
          await until(() => cluster.endpoints[0].leads_to[0] === writerOf(cluster));
          lesson.at = Date.now();
          await until(() => fate(lesson.application, RENEWS, lesson.at).taken >= 10);
        },
      },
      {
        text: (lesson) => {
          const [keeps, renews] = [KEEPS, RENEWS].map((pool) => fate(lesson.application, pool, lesson.at));
          return `The endpoint now routes to ${writerOf(cluster)}. Since the update, the evicting pool has inserted ${counted(renews.taken, "order")}. The default pool has inserted ${counted(keeps.taken, "order")} and received ${counted(keeps.refused, "error")}. Its connection to the replica is still open, so it never resolves the endpoint again. On Aurora, the errors continue until the pool replaces the connection or you restart the application.`;
        },
        button: "Make the default pool evict on error 1290",
        do: async (lesson) => {
          lesson.at = Date.now();
          for (const client of lesson.application.clients) client.leaves = isReadOnly;
          await until(() => fate(lesson.application, KEEPS, lesson.at).taken >= 3);
        },
      },
      {
        text: `Both pools are writing again. The setting that evicts connections to a read-only server depends on your driver; the documentation has examples. To test your own application with Aurora's delays, run \`${onKubernetes ? "kubectl aurora" : "borealis-node playground"} realism aurora\`.`,
      },
    ],
  },
  {
    id: "survivor",
    title: "One of several writers fails",
    mode: "MultiMaster",
    instances: 2,
    manual: "tutorials/multi-master.md",
    about: `${onKubernetes ? "Delete a writer's pod" : "Kill a writer"}, and watch its client continue on another writer without a failover.`,
    steps: [
      {
        text: () =>
          `In a {multi-master} cluster, every {instance} accepts writes. Client 1 connects to ${instances()[0]}, and client 2 connects to ${instances()[1]}. Each client knows both addresses, and tries the other address if its connection fails.`,
        button: "Start the application",
        do: begin(() => {
          const [first, second] = instances();
          return [
            { name: "Client 1", endpoint: first, hosts: [first, second], ask: order("client 1") },
            { name: "Client 2", endpoint: second, hosts: [second, first], ask: order("client 2") },
          ];
        }),
      },
      {
        text: () =>
          `Both clients are inserting orders. Next, ${onKubernetes ? "force-delete the pod of" : "kill"} ${instances()[0]}, the instance that client 1 uses.`,
        button: onKubernetes ? "Force-delete the pod" : "Kill the instance",
        do: async (lesson) => {
          [lesson.lost, lesson.other] = instances();
          lesson.at = Date.now();
          await actOrThrow("kill", { name: lesson.lost });
          await until(() => !serves(lesson.lost) && lesson.servedBy(lesson.other, "Client 1").length >= 3);
        },
      },
      {
        text: (lesson) => {
          const requests = (/** @type {string} */ name) =>
            lesson.application.since(lesson.at).filter(({ client }) => client === name);
          const [moved] = lesson.servedBy(lesson.other, "Client 1");
          const failed = requests("Client 1").find(({ error }) => error) ?? moved;
          return `Client 1 lost its connection and moved to ${lesson.other}, where its next order committed ${milliseconds(moved.ended - failed.ended)} after the error. For client 2, ${inWords(requests("Client 2"))}. No failover was needed, because ${lesson.other} was already a writer. If a connection fails during a commit, check whether the transaction committed before you retry it.`;
        },
        button: "Restart the instance",
        do: async (lesson) => {
          await act("start", { name: lesson.lost });
          await until(() => serves(lesson.lost));
        },
      },
      {
        text: (lesson) =>
          `${lesson.lost} accepts writes again. Client 1 stays on ${lesson.other} until it has to reconnect. To get this behavior in your application, list several instances in your driver's connection settings, or use a proxy.`,
      },
    ],
  },
  {
    id: "conflict",
    title: "Two writers update the same row",
    mode: "MultiMaster",
    instances: 2,
    manual: "concepts/multi-master.md",
    about: "Cause a write conflict between two instances, and see which transaction commits.",
    steps: [
      {
        text: () =>
          `One row records that 10 items are in stock. Two customers each buy one item at the same time: customer A through ${instances()[0]}, and customer B through ${instances()[1]}.`,
        button: "Begin both transactions",
        do: async (lesson) => {
          await tables(instances()[0]);
          lesson.run(new Application([]));
          for (const [place, client] of CUSTOMERS.entries()) {
            for (const text of ["BEGIN", "UPDATE lesson_inventory SET quantity = quantity - 1 WHERE id = 1"]) {
              const { error } = await lesson.application.ask(client, instances()[place], text);
              if (error) throw new Error(error.text);
            }
          }
        },
      },
      {
        text: "Both updates succeeded without waiting, because row locks are local to each instance by default. At commit, the storage nodes vote on each transaction. Only one of the two transactions can be accepted by a {quorum}.",
        button: "Commit both transactions",
        do: async (lesson) => {
          lesson.commits = await Promise.all(
            CUSTOMERS.map((client, place) => lesson.application.ask(client, instances()[place], "COMMIT")),
          );
          lesson.left = await lesson.application.ask(CUSTOMERS[0], instances()[0], SELECT_QUANTITY);
        },
      },
      {
        text: (lesson) => {
          const outcomes = lesson.commits.map(({ client, server, error }) =>
            error
              ? `${client} received error ${error.code ?? `“${error.text}”`} from ${server}.`
              : `${client} committed on ${server}.`,
          );
          return `${outcomes.join(" ")} The quantity is now ${lesson.left?.rows[0]?.[0]}, so no update was lost. Error 1213 reports a {conflict}: the whole transaction was rolled back, and the application must retry it from \`BEGIN\`.`;
        },
      },
    ],
  },
  jobQueue(instances),
  {
    id: "consistency",
    title: "Stale reads on another instance",
    instances: 2,
    manual: "concepts/consistency.md",
    about: "Write on one instance and read on another, with and without strong consistency.",
    steps: [
      {
        text: () =>
          `One client updates a row. As soon as the update commits, a second client reads the row on a different {instance}. That instance is normally only milliseconds behind, so this lesson delays it by ${READER_DELAY} ms. The first reads are eventually consistent${cluster.mode === "SingleMaster" ? ", which is the default on a {replica}" : " (`INSTANCE_RAW`)"}.`,
        button: "Read with eventual consistency",
        do: (lesson) => compare(lesson, 0),
      },
      {
        text: (lesson) =>
          `${staleReads(lesson.reads[0])} The instance responded immediately with the data that it already had. Next, the reader requests strongly consistent reads with \`${levels()[1]}\`${cluster.mode === "MultiMaster" ? ", which is the default level in multi-master mode" : ""}.`,
        button: "Read with strong consistency",
        do: (lesson) => compare(lesson, 1),
      },
      {
        text: (lesson) =>
          `${staleReads(lesson.reads[1])} Before each read, the instance waited until it had applied every acknowledged commit. The wait was long because this lesson delays the instance. Use strongly consistent reads when a client must see a write that was made on another instance. Use eventually consistent reads when latency matters more.`,
      },
    ],
  },
  {
    id: "storage",
    title: "Storage nodes and zones fail",
    needs: "lose_disk",
    storage: 6,
    manual: "concepts/architecture.md",
    about: "Lose a disk, then a zone, then one more node, and see when writes stop.",
    steps: [
      {
        text: "The application inserts orders. Each row is replicated to six {storage node|storage nodes} in three zones.",
        button: "Start the application",
        do: begin(() => [{ name: "Application", endpoint: cluster.endpoints[0].name, ask: order("shop") }]),
      },
      {
        text: "First, erase the disk of one storage node to simulate a permanent disk failure.",
        button: "Erase a disk",
        do: async (lesson) => {
          lesson.at = Date.now();
          [lesson.lost] = inZone("zone-1");
          await act("lose_disk", { name: lesson.lost });
          await until(() => !serves(lesson.lost));
          await until(() => serves(lesson.lost) && member(lesson.lost)?.status?.voting);
        },
      },
      {
        text: (lesson) =>
          `${lesson.lost} restarted with an empty disk, copied the data from the other storage nodes, and rejoined the quorum. During the repair, ${inWords(lesson.application.since(lesson.at))}. Next, kill both storage nodes in one {zone}.`,
        button: "Kill the storage nodes in zone-2",
        do: async (lesson) => {
          lesson.at = Date.now();
          await Promise.all(inZone("zone-2").map((name) => act("kill", { name })));
          await until(() => lesson.served(300).length >= 5);
        },
      },
      {
        text: (lesson) =>
          `After the zone failed, ${inWords(lesson.application.since(lesson.at))}. Four of the six storage nodes remain, which is exactly a {quorum}. If one more storage node fails, the cluster loses its quorum.`,
        button: "Kill a third storage node",
        do: async (lesson) => {
          [lesson.lost] = inZone("zone-3");
          await act("kill", { name: lesson.lost });
          await until(() => !serves(lesson.lost));
          lesson.at = Date.now();
          await wait(3000);
        },
      },
      {
        text: (lesson) =>
          `Three storage nodes are not a quorum: the cluster has committed ${counted(lesson.served(500).length, "order")} since the third node failed. A write waits up to 20 seconds for a quorum. It then fails with error 1030 (storage unavailable) or error 3024 (commit outcome unknown). Orders that were already acknowledged are safe.`,
        button: "Restart the storage nodes",
        do: async (lesson) => {
          lesson.at = Date.now();
          await mend();
          await until(() => lesson.served().length >= 3);
        },
      },
      { text: "The cluster has a quorum again, and the application's writes are committing." },
    ],
  },
  dropped({
    until,
    write: begin(() => [{ name: "Application", endpoint: cluster.endpoints[0].name, ask: order("shop") }]),
    endpoint: () => cluster.endpoints[0].name,
  }),
];

/** @param {Plan} plan */
function makeCard(plan) {
  const begins = h("button", { type: "button", click: () => open(plan) }, "Start lesson");
  return h(
    "article",
    { className: "card" },
    h("h3", {}, plan.title),
    h("p", {}, plan.about),
    h("p", { className: "why" }),
    begins,
  );
}

/**
 * @param {HTMLElement} element
 * @param {Plan} plan
 */
function changeCard(element, plan) {
  const why = whyNot(plan);
  find(element, "button", HTMLButtonElement).disabled = why !== "";
  say(find(element, ".why", HTMLElement), why);
}

/**
 * What keeps a lesson from beginning; nothing if it can.
 * @param {Plan} plan
 */
function whyNot(plan) {
  const { mode, needs, instances: least = 1, storage } = plan;
  if (mode && needsOtherMode(plan)) return `Requires a ${MODES[mode]} cluster. The command below starts one.`;
  if (!cluster.actions.includes("kill")) return "Not available because this console is read-only.";
  if (needs && !cluster.actions.includes(needs))
    return "This lesson runs only in the playground, which you start with “borealis-node playground up”.";
  if (instances().length < least) return `Requires a cluster with at least ${least} instances.`;
  if (storage && cluster.members.length - instances().length !== storage)
    return `Requires a cluster with ${storage} storage nodes.`;
  return cleaningUp ? "Waiting for the previous lesson to clean up." : "";
}

/** @param {Plan} plan */
const needsOtherMode = ({ mode }) => mode !== undefined && mode !== cluster.mode;

/**
 * How to start a cluster for the lessons of the other mode.
 * @param {Cluster["mode"]} mode
 */
function makeOtherMode(mode) {
  const other = mode === "SingleMaster" ? MODES.MultiMaster : MODES.SingleMaster;
  const [line, next] = onKubernetes
    ? [
        `kubectl apply -f examples/${other}.yaml`,
        "Then open the new cluster's console with `kubectl aurora console -c NAME`.",
      ]
    : [
        `borealis-node playground up -f examples/${other}.yaml --port 0 --data-dir /tmp/borealis-${other}`,
        "It prints the address of the new cluster's console.",
      ];
  const text = `To start a ${other} cluster, run this command in the Borealis source directory. ${next}`;
  return h("div", {}, h("p", {}, ...explained(text)), command(line));
}

/** A lesson that is going on: its application, and what its steps remember. */
export class Lesson {
  /** Since when the application is watched. */
  at = 0;
  /** The member that was lost, and the one that goes on. */
  lost = "";
  other = "";
  /** Of `compare`, by its level: the number of reads, the number of stale reads, and their total milliseconds. */
  reads = [
    { all: 0, old: 0, took: 0 },
    { all: 0, old: 0, took: 0 },
  ];
  /** @type {Request[]} */
  commits = [];
  /** @type {Answer | null} */
  left = null;
  application = new Application([]);
  /** What the lesson has changed of the instances, by their names: it gets its value back. */
  before = new Map();
  /** @type {(() => Promise<void>) | null} Undoes the lesson's other changes when the lesson ends. */
  cleanUp = null;

  /** @param {Plan} plan */
  constructor(plan) {
    this.plan = plan;
    this.requests = h(
      "div",
      { className: "beside" },
      h("h4", {}, "Request log"),
      h("p", {}, "The application has not started yet."),
    );
    this.steps = h("ol", { className: "steps" });
    byId("lesson").replaceChildren(
      h("h3", {}, plan.title),
      h("div", { className: "both" }, this.steps, this.requests),
      h("button", { type: "button", className: "end", click: () => this.end() }, "End lesson"),
    );
    byId("lesson").hidden = false;
    byId("lesson-menu").hidden = true;
  }

  /** @param {Application} application */
  run(application) {
    if (running !== this) throw new Error("the lesson has ended");
    this.application = application;
    const hint = h("p", { className: "hint" }, "Consecutive requests with the same result share one row.");
    this.requests.lastChild?.replaceWith(h("div", {}, application.clients.length > 0 && hint, application.list));
    application.start();
  }

  /** The requests without an error since `at` and so many milliseconds. */
  served(later = 0) {
    return this.application.since(this.at + later).filter((request) => !request.error);
  }

  /**
   * The successful requests of one client on one instance since `at`.
   * @param {string} server
   * @param {string} client
   */
  servedBy(server, client) {
    return this.served().filter((request) => request.server === server && request.client === client);
  }

  /** @param {number} number */
  step(number) {
    const { text, button, do: deed } = this.plan.steps[number];
    const says = h("p", {}, ...explained(typeof text === "function" ? text(this) : text));
    const go = h("button", { type: "button" }, button);
    go.addEventListener("click", async () => {
      go.disabled = true;
      this.steps.querySelector("[role=alert]")?.remove();
      go.classList.add("working");
      try {
        await deed?.(this);
        go.remove();
        if (running === this) this.step(number + 1);
      } catch (error) {
        go.after(h("p", { role: "alert" }, `This step failed: ${error instanceof Error ? error.message : error}`));
        go.disabled = false;
      }
      go.classList.remove("working");
    });
    const more = h("code", {}, `docs/${this.plan.manual}`);
    const over = h("p", { className: "over" }, "You have finished this lesson. Read more in ", more, ".");
    this.steps.append(h("li", {}, says, button ? go : over));
    go.focus({ preventScroll: true });
  }

  async end() {
    [running, cleaningUp] = [null, this];
    see(cluster);
    byId("lesson").hidden = true;
    byId("lesson-menu").hidden = false;
    byId("lessons").scrollIntoView();
    // A request may be waiting for a quorum, so the nodes are recovered without waiting for the application to stop.
    void this.application.stop();
    try {
      await this.cleanUp?.();
      await mend();
      await restoreEndpoint(this.before);
    } finally {
      cleaningUp = null;
      see(cluster);
    }
  }
}

/** @param {Plan} plan */
function open(plan) {
  running = new Lesson(plan);
  see(cluster);
  running.step(0);
  byId("lessons").scrollIntoView();
}
