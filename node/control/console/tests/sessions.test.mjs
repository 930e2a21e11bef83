// The console across an idle minute and a restart. This file runs beside page.test.mjs, because it mostly waits.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { Cluster } from "./cluster.mjs";
import { endLesson, eventually } from "./steps.mjs";

const cluster = new Cluster();
before(() => cluster.up("multi-master.yaml"));
after(() => cluster.down());

test("an idle session of the API expires with an error, while a lesson keeps its transactions", async () => {
  await cluster.beginLesson("Two writers update the same row", "Begin both transactions");
  const idle = await cluster.sql("orders-0", "SELECT CONNECTION_ID()", "idle", false);
  const count = `SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE ID = ${idle.rows[0][0]}`;
  const isOpen = async () => (await cluster.sql("orders-0", count, "observer", false)).rows[0][0] === "1";
  assert.ok(await isOpen());
  await eventually(async () => assert.ok(!(await isOpen())), 120_000);
  const commit = { session: "idle", endpoint: "orders-0", sql: "COMMIT" };
  const lost = await cluster.post("v1/sql", { ...commit, connection: idle.connection });
  assert.match(lost.error.text, /connection has closed/);
  const reopened = await cluster.post("v1/sql", commit);
  assert.equal(reopened.error, null);
  assert.notEqual(reopened.connection, idle.connection);

  await cluster.button("Commit both transactions").click();
  await cluster.page.locator(".steps > li", { hasText: /received error 1213.*The quantity is now 9/ }).waitFor();
  await endLesson(cluster.page);
});

test("after a restart, the ports are the same and the page asks for a login", async () => {
  const { page } = cluster;
  const ports = ({ instances, console }) => [new URL(console).port, ...instances.map(({ port }) => port)];
  const first = await cluster.status();
  await cluster.play("down", "--keep-data");
  await page.getByText("The connection to the console was lost").waitFor();
  await cluster.play("up", "--detach");
  assert.deepEqual(ports(await cluster.status()), ports(first));

  await page.getByLabel("Password").fill("wrong");
  await cluster.button("Log in").click();
  await page.getByText("Incorrect user name or password").waitFor();
  await page.reload();
  await page.getByLabel("Password").fill(first.credentials.password);
  await cluster.button("Log in").click();
  await cluster.well();
});
