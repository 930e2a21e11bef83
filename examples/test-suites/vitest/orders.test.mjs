// Run in this directory, after `npm ci`: borealis-node playground run --init ../schema.sql -- npm test
import mysql from "mysql2/promise";
import { afterAll, beforeEach, expect, test } from "vitest";

const database = `test_${process.env.VITEST_POOL_ID}`;

function createPool(address) {
  const url = new URL(address);
  url.pathname = database;
  return mysql.createPool(url.href);
}

const admin = await mysql.createConnection(process.env.DATABASE_URL);
await admin.query(`CREATE DATABASE IF NOT EXISTS ${database} FROM TEMPLATE app`);
const writer = createPool(process.env.DATABASE_URL);
const reader = createPool(process.env.DATABASE_READER_URL);

beforeEach(async () => {
  await admin.query(`RESET DATABASE ${database}`);
  await reader.query(`ALTER SYSTEM END STALE READS IN DATABASE ${database}`);
});
afterAll(() => Promise.all([admin.end(), writer.end(), reader.end()]));

async function countOrders(pool) {
  const [[{ count }]] = await pool.query("SELECT COUNT(*) AS count FROM orders");
  return count;
}

test("an order is stored", async () => {
  await writer.query("INSERT INTO orders (request_id) VALUES ('a')");
  expect(await countOrders(writer)).toBe(1);
});

test("a stale reader misses a new order", async () => {
  await reader.query(`ALTER SYSTEM SIMULATE STALE READS IN DATABASE ${database}`);
  await writer.query("INSERT INTO orders (request_id) VALUES ('a')");
  expect(await countOrders(reader)).toBe(0);
  await reader.query(`ALTER SYSTEM END STALE READS IN DATABASE ${database}`);
  expect(await countOrders(reader)).toBe(1);
});
