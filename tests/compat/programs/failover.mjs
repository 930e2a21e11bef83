// The same through AWS's wrapper for Node.js.
import fs from "node:fs";
import { AwsMySQLClient } from "aws-advanced-nodejs-wrapper/mysql";

const [, , host, port, user, password, database, authority, domain] = process.argv;
const out = (name, value) => console.log(name, value);
const ask = async () =>
  Object.values((await db.query("SELECT @@innodb_read_only, @@aurora_server_id"))[0][0]).join(" ");
let ended = false;
process.stdin.on("data", () => {
  ended = true;
});
const db = new AwsMySQLClient({
  host,
  port: +port,
  user,
  password,
  database,
  ssl: { ca: fs.readFileSync(authority), rejectUnauthorized: true, verifyIdentity: true },
  plugins: "auroraConnectionTracker,readWriteSplitting,failover2,efm2",
  clusterInstanceHostPattern: `?.${domain}`,
  failureDetectionTime: 2000,
  failureDetectionInterval: 500,
  failureDetectionCount: 3,
  wrapperConnectTimeout: 3000,
  wrapperQueryTimeout: 3000,
  monitoring_wrapperConnectTimeout: 1000,
  monitoring_wrapperQueryTimeout: 1000,
});
await db.connect();
await db.query("CREATE TABLE node (n INT PRIMARY KEY)");
const sure = [];
let failed = false,
  last = performance.now();
for (let n = 1; !ended; n++) {
  try {
    await db.query({ sql: "INSERT INTO node VALUES (?)", values: [n] });
    sure.push(n);
    if (failed || n === 1) {
      out("written", Math.round(performance.now() - last));
      await db.setReadOnly(true);
      out("reader", await ask());
      await db.setReadOnly(false);
      out("writer", await ask());
    }
    failed = false;
    last = performance.now();
  } catch (error) {
    failed = true;
    out("exception", error.message);
  }
  await new Promise((done) => {
    setTimeout(done, 20);
  });
}
const there = new Set((await db.query("SELECT n FROM node"))[0].map((row) => row.n));
out("acknowledged", sure.length);
out("lost", sure.filter((n) => !there.has(n)).length);
process.exit(0);
