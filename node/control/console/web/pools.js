// The lesson with two pools: one keeps its connection after any error, and the other evicts it if the server is read-only.
import { act } from "./api.js";
import { counted, onKubernetes } from "./dom.js";
import { check, cluster, endpointMovedAt, instances, member } from "./lesson.js";

/** @typedef {import("./lesson.js").Lesson} Lesson */
/** @typedef {import("./application.js").Client} Client */

const KEEPS = "Default pool";
const RENEWS = "Evicting pool";
/** For how long the cluster endpoint leads to the old writer during the lesson. */
const STALE_SECONDS = 8;

/** @param {Pick<Answer, "error">} answer */
const isReadOnly = ({ error }) => error?.code === 1290 || error?.code === 1836;

/**
 * A pool's requests since `lesson.at`: those that a read-only server has refused, and those that have committed.
 * @param {Lesson} lesson
 * @param {string} pool
 */
function requestsOf({ application, at }, pool) {
  const all = application.since(at).filter(({ client }) => client === pool);
  return { refused: all.filter(isReadOnly), taken: all.filter(({ error }) => !error) };
}

/**
 * @param {(lesson: Lesson, clients: Client[], apart: boolean) => Promise<void>} begin
 * @param {(client: string) => Client["ask"]} order
 * @returns {import("./lesson.js").Plan}
 */
export const connectionPools = (begin, order) => ({
  id: "pools",
  title: "A connection pool keeps using the old writer",
  mode: "SingleMaster",
  instances: 2,
  manual: "development/connecting.md#connection-pools",
  about: "Compare two pools when the endpoint is slow to update after a failover, as on Aurora.",
  steps: [
    {
      text: `Two connection pools insert orders through the cluster {endpoint}. Borealis normally updates the endpoint within milliseconds of a {failover}. On Aurora, the endpoint is a DNS name that resolves to the old writer until DNS caches expire. This lesson simulates a DNS delay of ${STALE_SECONDS} seconds.`,
      button: "Start both pools",
      do: async (lesson) => {
        for (const name of instances()) await lesson.setGlobal(name, "borealis_stale_endpoint_seconds", STALE_SECONDS);
        await lesson.until("the DNS delay to apply", () =>
          instances().every((name) => name === cluster.writer || member(name)?.status?.endpoint_waits),
        );
        const pools = [
          { name: KEEPS, endpoint: "cluster", ask: order("default") },
          { name: RENEWS, endpoint: "cluster", ask: order("evicting"), leaves: isReadOnly },
        ];
        await begin(lesson, pools, true);
      },
    },
    {
      text: () =>
        `Both pools are writing to ${cluster.writer}. Next, start a planned failover, as you would before maintenance on the writer's host.`,
      button: "Start a planned failover",
      do: async (lesson) => {
        [lesson.lost, lesson.at] = [cluster.writer ?? "", Date.now()];
        await act("fail_over");
        const refusals = () => Math.min(...[KEEPS, RENEWS].map((pool) => requestsOf(lesson, pool).refused.length));
        const hasMoved = () => cluster.endpoints[0].leads_to.some((name) => name !== lesson.lost);
        await lesson.until("both pools to get read-only errors", () => refusals() >= 3 || hasMoved());
        check(refusals() > 0, "the endpoint was updated before both pools had reached the old writer");
      },
    },
    {
      text: (lesson) =>
        `After the failover, the endpoint still routed both pools to ${lesson.lost}, which is now a {replica}. Their inserts failed with error ${requestsOf(lesson, KEEPS).refused[0].error?.code} (read-only). The default pool keeps its connection after this error. The evicting pool closes its connection and opens a new one.`,
      button: "Wait for the endpoint to update",
      do: async (lesson) => {
        await lesson.until("the endpoint to update", () => cluster.endpoints[0].leads_to[0] === cluster.writer);
        lesson.at = endpointMovedAt;
        await lesson.until("the evicting pool to write", () => requestsOf(lesson, RENEWS).taken.length >= 10);
        check(requestsOf(lesson, KEEPS).taken.length === 0, "the default pool has lost its connection to the replica");
      },
    },
    {
      text: (lesson) => {
        const [keeps, renews] = [KEEPS, RENEWS].map((pool) => requestsOf(lesson, pool));
        return `The endpoint now routes to ${cluster.writer}. Since the update, the evicting pool has inserted ${counted(renews.taken.length, "order")}. The default pool has inserted ${counted(keeps.taken.length, "order")} and received ${counted(keeps.refused.length, "error")}. Its connection to the replica is still open, so it never resolves the endpoint again. On Aurora, the errors continue until the pool replaces the connection or you restart the application.`;
      },
      button: "Make the default pool evict on read-only errors",
      do: async (lesson) => {
        lesson.at = Date.now();
        for (const client of lesson.application.clients) client.leaves = isReadOnly;
        await lesson.until("both pools to write", () =>
          [KEEPS, RENEWS].every((pool) => requestsOf(lesson, pool).taken.length >= 3),
        );
      },
    },
    {
      text: `Both pools are writing again. The setting that evicts connections to a read-only server depends on your driver; the documentation has examples. To test your own application with Aurora's delays, run \`${onKubernetes ? "kubectl aurora" : "borealis-node playground"} realism aurora\`.`,
    },
  ],
});
