// The console in a real browser, on real clusters: what the page says is what the cluster says, and every lesson and fault
// works from its beginning to its end. `make console-test` runs it.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { after, before, describe, test } from "node:test";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { browse, learn, well } from "./steps.mjs";

const run = promisify(execFile);
const root = path.resolve(path.dirname(fileURLToPath(import.meta.url)), "../..");
const node = path.join(process.env.CARGO_TARGET_DIR ?? path.join(root, "target"), "debug/borealis-node");
const PATIENCE = 60_000;
// Each case is the text of a lock, the statement that takes the lock, and a statement that waits for it.
const NAMED_LOCK = ["Named lock deploy", "DO GET_LOCK('deploy', 60)", "DO GET_LOCK('deploy', 60)"];
const TABLE_LOCK = ["Table app.locked", "LOCK TABLES locked WRITE", "SELECT * FROM locked"];
const ROW_LOCK = ["Row app.locked, key 7", "BEGIN; SELECT * FROM locked WHERE id = 7 FOR SHARE", "DELETE FROM locked"];

let browser;
before(async () => {
  browser = await browse();
});
after(() => browser?.close());

/** Runs in the page. Stores the text and bounding box of every label on a canvas in `canvas.labels`. */
function recordCanvasLabels() {
  const { clearRect, fillText } = CanvasRenderingContext2D.prototype;
  Object.assign(CanvasRenderingContext2D.prototype, {
    clearRect(...area) {
      this.canvas.labels = [];
      clearRect.apply(this, area);
    },
    fillText(text, x, y) {
      const size = this.measureText(text);
      const [left, right] = [x - size.actualBoundingBoxLeft, x + size.actualBoundingBoxRight];
      this.canvas.labels.push({ text, left, right, top: y - size.actualBoundingBoxAscent, bottom: y });
      fillText.call(this, text, x, y);
    },
  });
}

/** A playground of its own, and its console in a page. */
class Cluster {
  async up(manifest, ...options) {
    this.directory = await mkdtemp(path.join(tmpdir(), "borealis-console."));
    // These tests do not use the example's archive, which would take CPU time from the timed lessons.
    const example = await readFile(path.join(root, "examples", manifest), "utf8");
    const copy = `${this.directory}.yaml`;
    await writeFile(copy, example.replace(/^ {2}backtrackWindow:.*\n/m, ""));
    await this.play("up", "-f", copy, "--port", "0", "--detach", ...options).finally(() => rm(copy));
    this.page = await this.open();
  }

  async open(options = {}) {
    const page = await browser.newPage(options);
    page.setDefaultTimeout(PATIENCE);
    this.errors ??= [];
    page.on("pageerror", (error) => this.errors.push(error.stack));
    await page.addInitScript(recordCanvasLabels);
    await page.goto((await this.status()).console);
    await well(page);
    return page;
  }

  async play(...words) {
    return (await run(node, ["playground", ...words, "--data-dir", this.directory])).stdout;
  }

  async status() {
    return JSON.parse(await this.play("status", "-o", "json"));
  }

  member(name) {
    return this.page.locator(`.member[data-key="${name}"]`);
  }

  /** Opens a member and presses one of its buttons. */
  async press(name, button) {
    await this.member(name).click();
    await this.page.getByRole("dialog").getByRole("button", { name: button, exact: true }).click();
    await this.page.locator(".said:not(:empty)").waitFor();
    await this.page.getByRole("dialog").getByRole("button", { name: "Close" }).click();
  }

  /** Runs a lesson and returns its text. */
  async learn(title, inspect, beforeStep) {
    const text = (await learn(this.page, title, inspect, beforeStep)).join("\n");
    assert.doesNotMatch(text, /\b1 (requests|orders|errors)\b|undefined|NaN|[{}`]/);
    return text;
  }

  /** The titles of the visible sections. The navigation bar must link to exactly these sections. */
  async sections() {
    const ids = await this.page.locator("main > section:visible").evaluateAll((all) => all.map(({ id }) => `#${id}`));
    const links = this.page.locator('nav a[href^="#"]:visible');
    assert.deepEqual(await links.evaluateAll((all) => all.map(({ hash }) => hash)), ids);
    return this.page.locator("main h2:visible").allTextContents();
  }

  /** Checks that a lesson is disabled, and that the page says how to start the mode that it needs. */
  async offersOtherMode(title, mode) {
    const card = this.page.getByRole("article").filter({ hasText: title });
    assert.ok(await card.getByRole("button").isDisabled());
    assert.match(await card.textContent(), new RegExp(`Requires a ${mode} cluster`));
    const command = await this.page.locator("#other-mode .command code").textContent();
    assert.match(command, new RegExp(`^borealis-node playground up -f examples/${mode}.yaml .*--data-dir `));
  }

  /** Runs the stale-read lesson, which must show stale reads first and none with strong consistency. */
  async showsStaleReads() {
    const text = await this.learn("Stale reads on another instance", async () => {
      assert.ok(await this.page.locator(".requests .stale").count());
      const variable = "SELECT @@GLOBAL.borealis_replica_lag_milliseconds";
      for (const { name } of (await this.status()).instances) {
        assert.deepEqual((await this.sql(name, variable)).rows, [["0"]], `${name} is still delayed`);
      }
    });
    assert.match(text, /\b[1-9]\d* of \d+ reads returned a stale value.*\b0 of 3 reads returned a stale value/s);
  }

  /** Waits until the lock table inside `scope` shows a lock with these holders and waiters. */
  async showsLock(scope, lock, holders, waiters) {
    const table = this.page.locator(`${scope} .locks`);
    await table.scrollIntoViewIfNeeded();
    const cell = (column, hasText) => ({ has: this.page.locator(`td:nth-of-type(${column})`, { hasText }) });
    await table.locator("tr", { hasText: lock }).filter(cell(1, holders)).filter(cell(2, waiters)).waitFor();
  }

  /** Checks that the page shows each kind of lock with its holder on one instance and its waiter on another. */
  async showsHoldersAndWaiters(holder, waiter, cases) {
    await this.sql(holder, "CREATE TABLE locked (id INT PRIMARY KEY) SELECT 7 AS id");
    for (const [lock, take, request] of cases) {
      assert.equal((await this.sql(holder, take, "holder", false)).error, null);
      const waiting = this.sql(waiter, request, "waiter");
      await this.showsLock(
        "#locks",
        lock,
        new RegExp(`^${holder} conn[^)]*\\)$`),
        new RegExp(`^${waiter} conn[^)]*\\)$`),
      );
      await this.sql(holder, "DO 0", "holder");
      assert.equal((await waiting).error, null);
    }
    await this.page.locator("#locks").getByText("No session holds a lock.").waitFor();
  }

  /** Runs a statement through the console's API. By default, the connection is closed afterwards. */
  async sql(endpoint, sql, session = "test", last = true) {
    const data = { session, endpoint, sql, last };
    return (await this.page.request.post(new URL("v1/sql", this.page.url()).href, { data })).json();
  }

  well() {
    return well(this.page);
  }

  async down() {
    await this.page?.close();
    await this.play("down");
    await rm(this.directory, { recursive: true, force: true });
    assert.deepEqual(this.errors, [], "errors in the page");
  }
}

describe("single-master", () => {
  const cluster = new Cluster();
  before(() => cluster.up("single-master.yaml", "--partitionable"));
  after(() => cluster.down());

  test("the page says what the cluster says", async () => {
    const status = await cluster.status();
    for (const { name, role } of status.instances) {
      assert.match(await cluster.member(name).textContent(), role === "writer" ? /writer/ : /replica/);
    }
    assert.equal(await cluster.page.locator(".member.node").count(), status.storage.length);
    assert.match(await cluster.page.locator(".endpoint").first().textContent(), new RegExp(`:${status.cluster.port}`));
  });

  test("the cluster comes first, and sections for the other mode are hidden", async () => {
    await cluster.page.locator("#past").waitFor();
    const titles = [
      "Cluster",
      "Lessons",
      "Your application",
      "Write path",
      "Locks",
      "Failovers",
      "Backtrack and snapshots",
      "Metrics",
    ];
    assert.deepEqual(await cluster.sections(), titles);
    const first = await cluster.page.locator(".member.node").first().boundingBox();
    assert.ok(first.y + first.height < cluster.page.viewportSize().height, "the cluster is below the fold");
    await cluster.offersOtherMode("Two writers update the same row", "multi-master");
  });

  test("fault rules, a user's errors and the realism settings are shown", async () => {
    const section = cluster.page.locator("#faults");
    const sql = (text) => cluster.page.evaluate(async (one) => (await import("./dom.js")).query("cluster", one), text);
    await sql("CREATE TABLE aimed (id INT); ALTER SYSTEM SIMULATE ERROR 1213 BEFORE WRITE ON aimed");
    await assert.rejects(sql("INSERT INTO aimed VALUES (1)"), /Deadlock/);
    await sql("INSERT INTO aimed VALUES (1)");
    await section.scrollIntoViewIfNeeded();
    await section.getByRole("row", { name: "ERROR 1213 BEFORE WRITE ON `app`.`aimed` 1 fired" }).waitFor();
    await section.getByRole("row", { name: /admin .*1213 \(1\) [\d.]+\sm?s/ }).waitFor();
    await section.getByRole("button", { name: "Apply the settings" }).click();
    await section.getByText("active settings").waitFor();
    assert.deepEqual(await sql("SELECT @@borealis_stale_endpoint_seconds"), [["20"]]);
    await section.getByRole("button", { name: "Turn off" }).click();
    await section.getByText("off: no simulated").waitFor();
  });

  test("the page links to no other site and offers a mysql command without the password", async () => {
    const { page } = cluster;
    assert.equal(await page.locator('a[href^="https:"]').count(), 0);
    await page.context().grantPermissions(["clipboard-read", "clipboard-write"]);
    await page.locator("#connect").getByRole("button", { name: "Copy" }).click();
    await page.locator("#connect").getByRole("button", { name: "Copied" }).waitFor();
    const { port } = (await cluster.status()).cluster;
    const copied = await page.evaluate(() => navigator.clipboard.readText());
    assert.equal(copied, `mysql -h 127.0.0.1 -P ${port} -u admin -p app`);
    const account = await page.evaluate(async () => (await fetch("v1/account")).json());
    assert.deepEqual(account, { user: "admin", database: "app" });
  });

  test("counts use the singular for one", async () => {
    const texts = await cluster.page.evaluate(async () => {
      const { counted } = await import("./dom.js");
      return [0, 1, 2].map((number) => counted(number, "request"));
    });
    assert.deepEqual(texts, ["0 requests", "1 request", "2 requests"]);
  });

  test("`last` closes a session after its first statement", async () => {
    await cluster.sql("cluster", "SET @kept = 1");
    assert.deepEqual((await cluster.sql("cluster", "SELECT @kept")).rows, [[null]]);
  });

  test("the page shows who holds and who waits for each kind of lock", async () => {
    const { name } = (await cluster.status()).instances.find((one) => one.role === "writer");
    await cluster.showsHoldersAndWaiters(name, name, [NAMED_LOCK, TABLE_LOCK, ROW_LOCK]);
  });

  test("every fault is seen at once, and mended", async () => {
    const replica = (await cluster.status()).instances.find((one) => one.role === "reader").name;
    const faults = [
      ["Kill", "dead", "Start"],
      ["Stop", "stopped", "Start"],
      ["Pause", "paused", "Resume"],
      ["Partition", "cut", "Heal partition"],
    ];
    for (const name of [replica, "shop-storage-1"]) {
      for (const [fault, state, remedy] of faults) {
        await cluster.press(name, fault);
        await cluster.page.locator(`.member[data-key="${name}"][data-state="${state}"]`).waitFor();
        await cluster.press(name, remedy);
        await cluster.well();
      }
    }
    await cluster.press("shop-storage-2", "Erase disk");
    await cluster.well();
  });

  test("a failover is told step by step", async () => {
    await cluster.page.getByRole("button", { name: "Kill the writer" }).click();
    const failover = cluster.page.locator(".failover").first();
    await failover.getByText("Replica promoted", { exact: true }).waitFor();
    await failover
      .filter({ hasText: "shop-0" })
      .or(failover.filter({ hasText: "shop-1" }))
      .first()
      .waitFor();
    await cluster.page.getByRole("button", { name: "Recover all nodes" }).click();
    await cluster.well();
    const writer = (await cluster.status()).instances.find((one) => one.role === "writer").name;
    await cluster.page.getByRole("button", { name: "Start a planned failover" }).click();
    await cluster.page
      .locator(".failover")
      .first()
      .filter({ hasText: `${writer} →` })
      .filter({ hasText: `Planned failover: the writer ${writer} stepped down` })
      .waitFor();
    assert.doesNotMatch(await failover.textContent(), /failed/);
    await cluster.page
      .locator("#marks")
      .getByRole("button", { name: /^Planned failover/ })
      .waitFor();
    await cluster.well();
  });

  test("a write is followed on its way", async () => {
    await cluster.well();
    await cluster.page.getByRole("button", { name: "Insert a row and trace it" }).click();
    const steps = cluster.page.locator("#way li");
    await steps.filter({ hasText: "the quorum (4 of 6) is reached" }).waitFor();
    await steps.filter({ hasText: "acknowledges the commit" }).waitFor();
    assert.equal(await steps.filter({ hasText: "reads on this instance now see it" }).count(), 2);
  });

  test("lesson: the writer fails, and the failed request stays in view", async () => {
    const text = await cluster.learn("The writer fails", async () => {
      const log = cluster.page.locator(".requests");
      await log
        .locator("li:last-child:not(.failed) .repeats")
        .filter({ hasText: /\d\d requests/ })
        .waitFor();
      const [outer, row] = [await log.boundingBox(), await log.locator(".failed").last().boundingBox()];
      assert.ok(row.y >= outer.y && row.y + row.height <= outer.y + outer.height);
    });
    assert.match(text, /after the kill/);
  });

  test("lesson: a connection pool keeps using the old writer", async () => {
    const text = await cluster.learn("A connection pool keeps using the old writer", async () => {
      assert.deepEqual(await cluster.page.locator(".apart h5").allTextContents(), ["Default pool", "Evicting pool"]);
      const width = await cluster.page
        .locator(".requests code")
        .first()
        .evaluate((code) => code.clientWidth);
      assert.ok(width > 400, `the SQL is ${width} pixels wide`);
    });
    assert.match(text, /The default pool has inserted 0 orders and received [1-9]/);
  });

  test("lesson: stale reads", () => cluster.showsStaleReads());

  test("lesson: storage nodes and zones fail", async () => {
    assert.match(await cluster.learn("Storage nodes and zones fail"), /committed 0 orders since the third node failed/);
  });

  test("charts have a time axis, and their labels do not overlap after many faults", async () => {
    const canvas = cluster.page.locator("#plot-writes canvas");
    await canvas.scrollIntoViewIfNeeded();
    await cluster.page.waitForFunction(() =>
      document.querySelector("#plot-writes canvas").labels?.some(({ text }) => text === "now"),
    );
    await cluster.page.locator("#chart-events").filter({ hasText: "shop-storage-4 exited" }).waitFor();
    const labels = await canvas.evaluate((element) => element.labels);
    assert.ok(labels.some(({ text }) => text === "−60 s"));
    for (const [index, a] of labels.entries()) {
      for (const b of labels.slice(index + 1)) {
        const apart = a.right < b.left || b.right < a.left || a.bottom < b.top || b.bottom < a.top;
        assert.ok(apart, `"${a.text}" overlaps "${b.text}"`);
      }
    }
  });

  test("lesson: recover a dropped table", async () => {
    assert.match(await cluster.learn("Recover a dropped table"), /The table is back with [1-9]\d* order/);
  });

  test("one keeps, clones and goes back on the line of time, with the keyboard", async () => {
    const line = cluster.page.getByRole("region", { name: "Backtrack and snapshots" });
    const press = (name) => line.getByRole("button", { name }).press("Enter");
    const said = (text) => line.getByRole("status").filter({ hasText: text }).waitFor();
    await press("Create a snapshot");
    await said("Created snapshot");
    const moment = line.getByRole("slider", { name: "Target time" });
    await moment.press("ArrowLeft");
    const chosen = await moment.getAttribute("aria-valuetext");
    await press(`Clone from ${chosen}`);
    await said("The clone is running on its own ports");
    const clone = await browser.newPage();
    await clone.goto(await line.getByRole("link").getAttribute("href"));
    await well(clone);
    await clone.close();
    await run(node, ["playground", "down", "--data-dir", path.join(cluster.directory, "clones/1")]);
    await press(/^Snapshot snapshot-1,/);
    await press("Restore snapshot snapshot-1");
    await said("Restored the cluster to snapshot-1");
    await cluster.well();
  });

  test("it paints its picture", { skip: !process.env.PICTURE }, async () => {
    const page = await cluster.open({ viewport: { width: 1180, height: 1240 } });
    await learn(page, "The writer fails", async () => {
      const { y, height } = await page.locator("#orders").boundingBox();
      const clip = { x: 0, y: 0, width: 1180, height: y + height + 16 + (await page.evaluate(() => scrollY)) };
      await page.evaluate(() => scrollTo(0, 0));
      await page.screenshot({ path: process.env.PICTURE, fullPage: true, clip });
    });
    await page.close();
  });

  test("it fits a phone, in the dark", async () => {
    const page = await cluster.open({ viewport: { width: 360, height: 740 }, colorScheme: "dark" });
    assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), 360);
    const ground = await page.evaluate(() => getComputedStyle(document.body).backgroundColor);
    assert.equal(ground, "rgb(14, 23, 29)");
    await page.close();
  });

  test("strangers get nothing", async () => {
    const { origin } = new URL((await cluster.status()).console);
    for (const [place, options] of [
      ["/", {}],
      ["/v1/cluster", {}],
      ["/v1/account", {}],
      ["/v1/locks", {}],
      ["/?key=wrong", {}],
      ["/v1/actions", { method: "POST", body: "{}" }],
    ]) {
      assert.equal((await fetch(origin + place, options)).status, 401, place);
    }
  });
});

describe("multi-master", () => {
  const cluster = new Cluster();
  before(() => cluster.up("multi-master.yaml"));
  after(() => cluster.down());

  test("the page shows conflicts and does not offer failovers", async () => {
    await cluster.page.locator("#past").waitFor();
    const titles = [
      "Cluster",
      "Lessons",
      "Your application",
      "Write path",
      "Conflicts",
      "Locks",
      "Backtrack and snapshots",
      "Metrics",
    ];
    assert.deepEqual(await cluster.sections(), titles);
    assert.equal(await cluster.page.getByRole("button", { name: /Kill the writer|planned failover/ }).count(), 0);
    await cluster.offersOtherMode("The writer fails", "single-master");
  });

  test("lesson: a client moves to another writer", async () => {
    const text = await cluster.learn("One of several writers fails", async () => {
      const rows = cluster.page.locator(".requests li:not(.failed) b").filter({ hasText: "Client 1" });
      assert.deepEqual(await rows.allTextContents(), ["Client 1 → orders-0", "Client 1 → orders-1"]);
    });
    assert.match(text, /Client 1 lost its connection and moved to orders-1.*For client 2, no request failed/);
  });

  test("lesson: two writers conflict, and the feed names the instance whose application got 1213", async () => {
    const text = await cluster.learn("Two writers update the same row");
    assert.match(text, /committed on orders-\d.*The quantity is now 9/);
    const [, winner] = text.match(/committed on (orders-\d)/);
    const [, loser] = text.match(/received error 1213 from (orders-\d)/);
    const entry = await cluster.page.locator("#conflict-list li").filter({ hasText: "1213" }).first().textContent();
    assert.equal(
      entry.slice(entry.indexOf("A transaction")),
      `A transaction on ${loser} was rolled back because ${winner} changed the same row first ` +
        `(app.lesson_inventory, id = 1). The application connected to ${loser} received error 1213 ` +
        "and must retry its transaction.",
    );
  });

  test("the page shows a lock's holder and its waiter on another instance", () =>
    cluster.showsHoldersAndWaiters("orders-2", "orders-0", [NAMED_LOCK, TABLE_LOCK]));

  test("lesson: a job queue runs each job once only with cluster-wide row locks", async () => {
    const job = "app.lesson_jobs, key 1";
    const text = await cluster.learn("A job queue on several writers", undefined, async (step) => {
      if (step === 2) await cluster.showsLock("#lesson", job, /orders-0.*orders-1.*orders-2/, /^$/);
      if (step === 4) await cluster.showsLock("#lesson", job, /^orders-0[^)]*\)$/, /^orders-1/);
    });
    assert.match(
      text,
      /ran 6 jobs 18 times, and 12 transactions failed.*ran 6 jobs 6 times, and 0 transactions failed/s,
    );
    await cluster.page.locator(".card button:enabled").first().waitFor();
    assert.deepEqual((await cluster.sql("orders-1", "SELECT @@GLOBAL.borealis_row_locks")).rows, [["INSTANCE"]]);
  });

  test("lesson: stale reads", () => cluster.showsStaleReads());
});
