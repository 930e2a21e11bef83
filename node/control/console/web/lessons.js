// The lessons and their menu. `lesson.js` runs them.
import { act, rowsOf } from "./api.js";
import { PAUSE } from "./application.js";
import { byId, command, counted, find, h, milliseconds, onKubernetes, say, sync, wait } from "./dom.js";
import { droppedTable } from "./dropped.js";
import { jobQueue } from "./jobs.js";
import { check, cluster, instances, member, serves, startLesson, story } from "./lesson.js";
import { connectionPools } from "./pools.js";
import { explained } from "./terms.js";

/** @typedef {import("./lesson.js").Plan} Plan */
/** @typedef {import("./lesson.js").Lesson} Lesson */
/** @typedef {import("./application.js").Application} Application */
/** @typedef {import("./application.js").Request} Request */
/** @typedef {import("./application.js").Client} Client */

const MODES = { SingleMaster: "single-master", MultiMaster: "multi-master" };
/** The delay, in milliseconds, that the stale-read lesson adds to the instance that it reads from. */
const READER_DELAY = 300;
const CONFLICT = 1213;
const CUSTOMERS = ["Customer A", "Customer B"];
const SELECT_QUANTITY = "SELECT quantity FROM lesson_inventory WHERE id = 1";
/** @param {number | string} value */
const setQuantity = (value) => `UPDATE lesson_inventory SET quantity = ${value} WHERE id = 1`;

export function see() {
  const fitting = LESSONS.toSorted((one, other) => Number(needsOtherMode(one)) - Number(needsOtherMode(other)));
  sync(byId("lesson-list"), fitting, (lesson) => lesson.id, makeCard, changeCard);
  sync(byId("other-mode"), [cluster.mode], String, makeOtherMode);
}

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

/**
 * @param {Lesson} lesson
 * @param {string} endpoint
 */
async function resetTables(lesson, endpoint) {
  for (const text of [
    "CREATE TABLE IF NOT EXISTS lesson_orders (id BIGINT AUTO_INCREMENT PRIMARY KEY, client VARCHAR(20) NOT NULL, number INT NOT NULL)",
    "DELETE FROM lesson_orders",
    "CREATE TABLE IF NOT EXISTS lesson_inventory (id INT PRIMARY KEY, quantity INT NOT NULL)",
    "REPLACE INTO lesson_inventory VALUES (1, 10)",
  ]) {
    await lesson.query(endpoint, text);
  }
}

/**
 * Starts the application, and waits until each client has written a few orders.
 * @param {Lesson} lesson
 * @param {Client[]} clients
 * @param {boolean} apart whether each has a list of its own
 */
async function begin(lesson, clients, apart = false) {
  await resetTables(lesson, clients[0].endpoint);
  lesson.run(clients, apart);
  await lesson.until("the application to write", () =>
    clients.every(({ name }) => lesson.served().filter(({ client }) => client === name).length >= 5),
  );
}

/** @param {Lesson} lesson */
const beginOneClient = (lesson) =>
  begin(lesson, [{ name: "Application", endpoint: cluster.endpoints[0].name, ask: order("shop") }]);

/**
 * Checks that the table has every order that the only client has had acknowledged.
 * @param {Lesson} lesson
 */
async function verifyOrders(lesson) {
  const numbers = lesson.application.requests.filter(({ error }) => !error).map(({ number }) => number);
  const count = `SELECT COUNT(DISTINCT number) FROM lesson_orders WHERE number IN (${numbers.join(", ")})`;
  const [[found]] = await lesson.query(lesson.application.clients[0].endpoint, count);
  check(Number(found) === numbers.length, `the table has only ${found} of ${numbers.length} acknowledged orders`);
  lesson.finding = `The table has all ${found} acknowledged orders`;
}

/** The statements that choose how new a read has to be: whatever is at hand, or the present. */
const levels = () =>
  cluster.mode === "SingleMaster"
    ? ["''", "'GLOBAL'"].map((level) => `SET SESSION aurora_replica_read_consistency = ${level}`)
    : ["'INSTANCE_RAW'", "'REGIONAL_RAW'"].map((level) => `SET SESSION aurora_mm_session_consistency_level = ${level}`);

/**
 * Makes an instance fall behind by `READER_DELAY`; without the delay, a browser is too slow to see a stale read.
 * Returns the function that removes the delay.
 * @param {Lesson} lesson
 * @param {string} instance
 */
async function delay(lesson, instance) {
  if (cluster.mode === "SingleMaster") {
    const before = await lesson.setGlobal(instance, "borealis_replica_lag_milliseconds", READER_DELAY);
    return () => lesson.setGlobal(instance, "borealis_replica_lag_milliseconds", before);
  }
  // Replica lag cannot be set in multi-master mode. Slow responses from the storage nodes have the same effect.
  const congestion = (/** @type {number} */ percent) =>
    `ALTER SYSTEM SIMULATE ${percent} PERCENT DISK CONGESTION BETWEEN ${READER_DELAY} AND ${READER_DELAY} MILLISECONDS FOR INTERVAL 30 SECOND`;
  await lesson.query(instance, congestion(100), congestion(0));
  return () => lesson.query(instance, congestion(0));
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
  const writer = cluster.writer ?? instances()[0];
  const reader = instances().find((name) => name !== writer && serves(name));
  if (!reader) throw new Error("the lesson needs a second instance that is ready");
  if (!lesson.application.running) {
    await resetTables(lesson, writer);
    lesson.run();
  }
  const { application } = lesson;
  // The reader must have the table and its row before it falls behind.
  for (const text of [levels()[1], SELECT_QUANTITY, levels()[0]])
    rowsOf(await application.send("Reader", reader, text));
  const found = { all: 0, old: 0, took: 0 };
  const undo = await delay(lesson, reader);
  try {
    await untilStale(application, writer, reader);
    rowsOf(await application.ask("Reader", reader, levels()[level]));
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
    await undo();
  }
  lesson.finding = `${found.old} of ${found.all} reads returned a stale value, and a read took ${milliseconds(found.took / found.all)} on average.`;
  check(level === 0 || found.old === 0, lesson.finding);
}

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
        do: beginOneClient,
      },
      {
        text: (lesson) =>
          `The request log shows that ${lesson.served().at(-1)?.server}, the current {writer}, handles the requests. Next, ${onKubernetes ? "force-delete its pod. Kubernetes sends SIGTERM, so the writer steps down instead of crashing" : "kill its process without warning"}.`,
        button: onKubernetes ? "Force-delete the writer's pod" : "Kill the writer",
        do: async (lesson) => {
          check(cluster.writer, "the cluster has no writer");
          const earlier = story.failovers.at(-1)?.at;
          await lesson.lose("kill", cluster.writer ?? "");
          await lesson.until("a failover", () => story.failovers.at(-1)?.to && story.failovers.at(-1)?.at !== earlier);
          await lesson.until("the new writer to commit an order", () =>
            lesson.served().some(({ server }) => server !== lesson.lost),
          );
          await verifyOrders(lesson);
        },
      },
      {
        text: (lesson) => {
          const failover = story.failovers.at(-1);
          const [next] = lesson.served().filter((request) => request.server !== lesson.lost);
          return `The cluster completed a {failover}: ${failover?.to} was promoted after ${milliseconds(failover?.seat_taken)}, and the cluster endpoint now routes to it. The application's next order committed ${milliseconds(next.ended - lesson.at)} after the ${onKubernetes ? "deletion" : "kill"}. During the failover, ${inWords(lesson.application.since(lesson.at))}. The application reconnected to the same address. ${lesson.finding}, because a {quorum} of storage nodes had stored each one.`;
        },
        button: "Restart the old writer",
        do: async (lesson) => {
          await act("start", { name: lesson.lost });
          await lesson.untilLostNodeIsBack();
          check(member(lesson.lost)?.status?.role === "reader", `${lesson.lost} is the writer again`);
        },
      },
      {
        text: (lesson) =>
          `${lesson.lost} rejoined the cluster as a {replica}, because the cluster already has a writer. A replica refuses every write, even from a client that connects to it directly. For this reason, always write through the cluster endpoint.`,
      },
    ],
  },
  connectionPools(begin, order),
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
        do: (lesson) => {
          const [first, second] = instances();
          return begin(lesson, [
            { name: "Client 1", endpoint: first, hosts: [first, second], ask: order("client 1") },
            { name: "Client 2", endpoint: second, hosts: [second, first], ask: order("client 2") },
          ]);
        },
      },
      {
        text: () =>
          `Both clients are inserting orders. Next, ${onKubernetes ? "force-delete the pod of" : "kill"} ${instances()[0]}, the instance that client 1 uses.`,
        button: onKubernetes ? "Force-delete the pod" : "Kill the instance",
        do: async (lesson) => {
          lesson.other = instances()[1];
          const last = lesson.served().findLast(({ client }) => client === "Client 1");
          check(last?.server === instances()[0], "client 1 has already left its instance");
          await lesson.lose("kill", instances()[0]);
          await lesson.until("client 1 to move", () => lesson.servedBy(lesson.other, "Client 1").length >= 3);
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
          await lesson.untilLostNodeIsBack();
        },
      },
      {
        text: (lesson) =>
          `${lesson.lost} is a ready writer again. Client 1 stays on ${lesson.other} until it has to reconnect. To get this behavior in your application, list several instances in your driver's connection settings, or use a proxy.`,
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
          await resetTables(lesson, instances()[0]);
          // With cluster-wide row locks, the second update would wait for the first transaction.
          for (const instance of instances()) await lesson.setGlobal(instance, "borealis_row_locks", "INSTANCE");
          lesson.run();
          for (const [place, client] of CUSTOMERS.entries()) {
            for (const text of ["BEGIN", setQuantity("quantity - 1")]) {
              rowsOf(await lesson.application.ask(client, instances()[place], text));
            }
          }
        },
      },
      {
        text: "Both updates succeeded without waiting, because row locks are local to each instance by default. At commit, the storage nodes vote on each transaction. Only one of the two transactions can be accepted by a {quorum}.",
        button: "Commit both transactions",
        do: async (lesson) => {
          const commits = await Promise.all(
            CUSTOMERS.map((client, place) => lesson.application.ask(client, instances()[place], "COMMIT")),
          );
          const outcomes = commits.map(({ client, server, error }) => {
            if (!error) return `${client} committed on ${server}`;
            return error.code ? `${client} received error ${error.code} from ${server}` : `${client}: ${error.text}`;
          });
          const codes = commits.map(({ error }) => (error ? error.code : 0));
          check(codes.includes(0) && codes.includes(CONFLICT), outcomes.join(". "));
          const [[left]] = rowsOf(await lesson.application.ask(CUSTOMERS[0], instances()[0], SELECT_QUANTITY));
          lesson.finding = `${outcomes.join(". ")}. The quantity is now ${left}`;
          check(left === "9", lesson.finding);
        },
      },
      {
        text: ({ finding }) =>
          `${finding}, so no update was lost. Error 1213 reports a {conflict}: the whole transaction was rolled back, and the application must retry it from \`BEGIN\`.`,
      },
    ],
  },
  jobQueue(),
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
          `${lesson.finding} The instance responded immediately with the data that it already had. Next, the reader requests strongly consistent reads with \`${levels()[1]}\`${cluster.mode === "MultiMaster" ? ", which is the default level in multi-master mode" : ""}.`,
        button: "Read with strong consistency",
        do: (lesson) => compare(lesson, 1),
      },
      {
        text: (lesson) =>
          `${lesson.finding} Before each read, the instance waited until it had applied every acknowledged commit. The wait was long because this lesson delays the instance. Use strongly consistent reads when a client must see a write that was made on another instance. Use eventually consistent reads when latency matters more.`,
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
        do: beginOneClient,
      },
      {
        text: "First, erase the disk of one storage node to simulate a permanent disk failure.",
        button: "Erase a disk",
        do: async (lesson) => {
          check(cluster.health.state === "healthy", "a disk is erased only in a healthy cluster");
          await lesson.lose("lose_disk", inZone("zone-1")[0]);
          await lesson.untilLostNodeIsBack();
          await lesson.until(`${lesson.lost} to vote`, () => member(lesson.lost)?.status?.voting);
        },
      },
      {
        text: (lesson) =>
          `${lesson.lost} restarted with an empty disk, copied the data from the other storage nodes, and rejoined the quorum. During the repair, ${inWords(lesson.application.since(lesson.at))}. Next, kill both storage nodes in one {zone}.`,
        button: "Kill the storage nodes in zone-2",
        do: async (lesson) => {
          lesson.at = Date.now();
          await Promise.all(inZone("zone-2").map((name) => act("kill", { name })));
          await lesson.until("the application to write", () => lesson.served(300).length >= 5);
          await lesson.until("the storage nodes to exit", () => !inZone("zone-2").some(serves));
          const ready = cluster.members.filter(({ instance, state }) => !instance && state === "ready");
          check(ready.length === 4, `${ready.length} storage nodes are ready`);
        },
      },
      {
        text: (lesson) =>
          `After the zone failed, ${inWords(lesson.application.since(lesson.at))}. Four of the six storage nodes remain, which is exactly a {quorum}. If one more storage node fails, the cluster loses its quorum.`,
        button: "Kill a third storage node",
        do: async (lesson) => {
          await lesson.lose("kill", inZone("zone-3")[0]);
          await lesson.until(`${lesson.lost} to exit`, () => !serves(lesson.lost));
          lesson.at = Date.now();
          await wait(3000);
          check(lesson.served(500).length === 0, "writes still commit, so a storage node has been restarted");
        },
      },
      {
        text: (lesson) =>
          `Three storage nodes are not a quorum: the cluster has committed ${counted(lesson.served(500).length, "order")} since the third node failed. A write waits up to 20 seconds for a quorum. It then fails with error 1030 (storage unavailable) or error 3024 (commit outcome unknown). Orders that were already acknowledged are safe.`,
        button: "Restart the storage nodes",
        do: async (lesson) => {
          lesson.at = Date.now();
          await act("recover");
          await lesson.until("the application to write", () => lesson.served().length >= 3);
          await verifyOrders(lesson);
        },
      },
      {
        text: ({ finding }) =>
          `The cluster has a quorum again, and the application's writes are committing. ${finding}.`,
      },
    ],
  },
  droppedTable(beginOneClient),
];

/** @param {Plan} plan */
function makeCard(plan) {
  const begins = h("button", { type: "button", click: () => startLesson(plan) }, "Start lesson");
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
  return "";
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
