// Two pools side by side: one keeps its connection whatever it is told, the other gives it up when the server only reads.

import { Application } from "./application.js";
import { actOrThrow, query } from "./dom.js";

/** @typedef {import("./application.js").Client} Client */

export const KEEPS = "Default pool";
export const RENEWS = "Evicting pool";
/** @param {Pick<Answer, "error">} answer */
export const isReadOnly = ({ error }) => error?.code === 1290 || error?.code === 1836;
/** For how long the cluster endpoint leads to the old writer during the lesson, in seconds. */
export const STALE = 8;
const VARIABLE = "borealis_stale_endpoint_seconds";

/**
 * @param {(client: string) => Client["ask"]} order
 * @returns {Client[]}
 */
export const pools = (order) => [
  { name: KEEPS, endpoint: "cluster", ask: order("default") },
  { name: RENEWS, endpoint: "cluster", ask: order("evicting"), leaves: isReadOnly },
];

/**
 * Has the cluster endpoint follow a failover as late as on Aurora, or as it did before.
 * @param {string[]} instances
 * @param {Map<string, string>} before what each instance had, to be given back
 */
export async function slowEndpoint(instances, before) {
  for (const name of instances) {
    if (!before.has(name)) before.set(name, (await query(name, `SELECT @@GLOBAL.${VARIABLE}`))[0]?.[0] ?? "0");
    await query(name, `SET GLOBAL ${VARIABLE} = ${STALE}`);
  }
}

/** @param {Map<string, string>} before */
export async function restoreEndpoint(before) {
  // An instance that cannot be reached is restarting, which resets the variable too.
  await Promise.allSettled([...before].map(([name, value]) => query(name, `SET GLOBAL ${VARIABLE} = ${value}`)));
}

export const handOver = () => actOrThrow("fail_over");

/**
 * How many of a pool's orders since then were refused because its server only reads, and how many were taken.
 * @param {Application} application
 * @param {string} pool
 * @param {number} since
 */
export function fate(application, pool, since) {
  const all = application.since(since).filter(({ client }) => client === pool);
  return {
    refused: all.filter(isReadOnly).length,
    taken: all.filter(({ error }) => !error).length,
  };
}
