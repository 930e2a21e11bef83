// Run in this directory, after `npm ci`: borealis-node playground run -- npm test
import mysql from "mysql2/promise";
import { afterAll, expect, test } from "vitest";
import { alterSystem } from "./isolation.mjs";

const writer = mysql.createPool(process.env.DATABASE_URL);
const reader = mysql.createPool(process.env.DATABASE_READER_URL);
afterAll(() => Promise.all([writer.end(), reader.end()]));

// The column request_id is unique, so a test would fail on another test's order.
const insertOrder = "INSERT INTO orders (request_id) VALUES ('a')";

/**
 * @param {mysql.Pool} pool
 * @returns {Promise<number>}
 */
async function countOrders(pool) {
  const [[{ count }]] = await pool.query("SELECT COUNT(*) AS count FROM orders");
  return count;
}

test("an order is stored", async () => {
  await writer.query(insertOrder);
  expect(await countOrders(writer)).toBe(1);
});

test("the stale reader misses a new order", async () => {
  await writer.query(insertOrder);
  expect(await countOrders(reader)).toBe(0);
  await alterSystem("SYNC READER");
  expect(await countOrders(reader)).toBe(1);
});
