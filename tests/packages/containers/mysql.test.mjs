// Tests as people write them for mysql:8.0 with Testcontainers; only the image's name is another one.

import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import { MySqlContainer } from "@testcontainers/mysql";
import mysql from "mysql2/promise";

const IMAGE = process.env.IMAGE;

test("a query is answered, through the port and inside", async () => {
  const container = await new MySqlContainer(IMAGE).withDatabase("shop").withUsername("app").start();
  try {
    const client = await mysql.createConnection(container.getConnectionUri());
    const [rows] = await client.execute("SELECT DATABASE() AS name, 1 + ? AS two", [1]);
    assert.deepEqual(rows, [{ name: "shop", two: 2 }]);
    await client.end();
    assert.match(await container.executeQuery("SELECT CURRENT_USER()", [], true), /root@/);
  } finally {
    await container.stop();
  }
});

// What mysql:8.0 has not: the writer dies, and the pool's next write finds another one behind the same port.
test("a pool writes on after a failover", async () => {
  const container = await new MySqlContainer(IMAGE).start();
  const pool = mysql.createPool(container.getConnectionUri());
  try {
    await pool.query("CREATE TABLE orders (id INT PRIMARY KEY)");
    const writer = async () => (await pool.query("SELECT @@aurora_server_id AS name"))[0][0].name;
    const old = await writer();
    const { exitCode } = await container.exec(["borealis-node", "playground", "kill", old]);
    assert.equal(exitCode, 0);
    await until(() => pool.query("INSERT IGNORE INTO orders VALUES (1)"));
    assert.notEqual(await writer(), old);
  } finally {
    await pool.end();
    await container.stop();
  }
});

/** Asks again for as long as it fails, up to 30 seconds. */
async function until(ask) {
  const end = Date.now() + 30_000;
  for (;;) {
    try {
      return await ask();
    } catch (error) {
      if (Date.now() > end) throw error;
      await pause(50);
    }
  }
}
