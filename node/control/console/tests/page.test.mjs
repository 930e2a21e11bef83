// The console in a real browser, on real clusters: what the page says is what the cluster says, and every lesson and fault
// works from its beginning to its end. `make suites SUITE=console` runs it.
import assert from "node:assert/strict";
import path from "node:path";
import { after, before, describe, test } from "node:test";
import { Cluster, playground } from "./cluster.mjs";
import { confirm, endLesson, eventually, learn, recoverAll, showsEachFault, showsHealth, well } from "./steps.mjs";

// Each case is the text of a lock, the statement that takes the lock, and a statement that waits for it.
const NAMED_LOCK = ["Named lock deploy", "DO GET_LOCK('deploy', 60)", "DO GET_LOCK('deploy', 60)"];
const TABLE_LOCK = ["Table app.locked", "LOCK TABLES locked WRITE", "SELECT * FROM locked"];
const ROW_LOCK = ["Row app.locked, key 7", "BEGIN; SELECT * FROM locked WHERE id = 7 FOR SHARE", "DELETE FROM locked"];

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
    const sql = (text) => cluster.page.evaluate(async (one) => (await import("./api.js")).query("cluster", one), text);
    await sql("CREATE TABLE aimed (id INT); ALTER SYSTEM SIMULATE ERROR 1213 BEFORE WRITE ON aimed");
    await assert.rejects(sql("INSERT INTO aimed VALUES (1)"), /Deadlock/);
    await sql("INSERT INTO aimed VALUES (1)");
    await section.scrollIntoViewIfNeeded();
    await section.getByRole("row", { name: "ERROR 1213 BEFORE WRITE ON `app`.`aimed` 1 fired" }).waitFor();
    await section.getByRole("row", { name: /admin .*1213 \(1\) [\d.]+\sm?s/ }).waitFor();
    await section.getByRole("button", { name: "Apply the settings" }).click();
    await section.getByText("active settings").waitFor();
    assert.deepEqual(await sql("SELECT @@borealis_stale_endpoint_seconds"), [["20"]]);
    await cluster.page.reload();
    await cluster.page.locator("#active-realism", { hasText: "staleEndpointSeconds=20" }).waitFor();
    await section.getByRole("button", { name: "Turn off" }).click();
    await section.getByText("off: no simulated").waitFor();
    await cluster.page.locator("#active-realism").waitFor({ state: "hidden" });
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

  const health = () => cluster.health();

  test("the page starts and ends each fault of `break`, and shows the health of `status`", async () => {
    const replica = await cluster.instance("reader");
    await showsEachFault(cluster.page, health, [
      [replica, "keep-down", "kept down", /^Degraded.* 2 of 3 instances .* is kept down/],
      [replica, "freeze", "frozen", /^Degraded.* 2 of 3 instances .* is frozen/],
      [replica, "isolate", "isolated", /^Degraded.* is isolated/],
      ["shop-storage-1", "isolate-inbound", "isolated (inbound)", /^Degraded.*shop-storage-1 is isolated \(inbound/],
      ["zone-3", "isolate-outbound", "isolated (outbound)", /^Degraded.*shop-storage-5 is isolated \(outbound/],
    ]);
  });

  test("a fault of a command marks only its node, and the page recovers that node", async () => {
    for (const name of [await cluster.instance("reader"), "shop-storage-1"]) {
      for (const [command, state] of [
        ["kill", "dead"],
        ["stop", "stopped"],
        ["pause", "paused"],
        ["partition", "partitioned"],
      ]) {
        await cluster.play(command, name);
        await showsHealth(cluster.page, health, /^Degraded/);
        assert.equal(await cluster.member(name).locator(".state").textContent(), state);
        assert.equal(await cluster.page.locator('.member:not([data-state="ready"])').count(), 1);
        assert.equal(await cluster.page.locator(".failover").count(), 0);
        await cluster.press(name, "Recover");
        await showsHealth(cluster.page, health, /^Healthy/);
      }
    }
    await cluster.press("shop-storage-2", "Erase disk", /^Erase the disk of shop-storage-2\?$/);
    await cluster.well();
  });

  test("partitions that leave no write quorum are an outage, and a zone is recovered as a whole", async () => {
    const inZone = (await cluster.status()).storage.filter(({ zone }) => zone === "zone-3").map(({ name }) => name);
    await cluster.play("kill", inZone[0]);
    for (const name of [inZone[1], "shop-storage-0"]) await cluster.play("partition", name);
    await showsHealth(cluster.page, health, /^Unavailable/);
    await cluster.post("v1/actions", { action: "recover", name: "zone-3" });
    await showsHealth(cluster.page, health, /^Degraded.* 6 of 6 storage nodes/);
    assert.equal(await cluster.page.locator('.member:not([data-state="ready"])').count(), 1);
    await recoverAll(cluster.page);
  });

  test("one recovery ends every kind of fault, including fault rules", async () => {
    await cluster.sql("cluster", "ALTER SYSTEM SIMULATE ERROR 1213 BEFORE WRITE ON aimed");
    await cluster.play("break", "isolate", "shop-storage-0", "--for", "120s");
    await cluster.play("break", "freeze", "shop-storage-1", "--for", "24h");
    const end = /^2[34] h \d+ min left, until \d{4}-\d\d-\d\d \d\d:\d\d:\d\d\sUTC$/;
    await cluster.member("shop-storage-1").getByText(end).waitFor();
    await cluster.play("partition", "shop-0", "shop-storage-5", "--one-way");
    await cluster.page.getByText("A network partition blocks shop-0 → shop-storage-5.").waitFor();
    await cluster.play("pause", "shop-storage-0");
    await cluster.play("kill", "shop-storage-2");
    await showsHealth(cluster.page, health, /^Unavailable: writes fail because 3 of 6/);
    await recoverAll(cluster.page);
    assert.equal((await health()).state, "healthy");
    assert.equal((await cluster.sql("cluster", "INSERT INTO aimed VALUES (2)")).error, null);
  });

  test("the action `heal` ends an isolation", async () => {
    await cluster.play("break", "isolate", "shop-storage-0", "--for", "120s");
    assert.match((await cluster.post("v1/actions", { action: "heal" })).done, /no longer isolated/);
    await showsHealth(cluster.page, health, /^Healthy/);
  });

  test("the failover of an isolated writer is timed from the start of the fault", async () => {
    const writer = await cluster.instance("writer");
    await cluster.play("break", "isolate", "writer", "--for", "120s");
    const failover = cluster.page.locator(".failover", { hasText: `the writer ${writer} became unreachable at` });
    // The replicas wait for more than a second of silence.
    await failover.locator(".noticed .after", { hasText: /after (\d+\.\d\d\ss|[5-9]\d\d\sms)/ }).waitFor();
    await showsHealth(cluster.page, health, new RegExp(`^Degraded.* ${writer} is isolated`));
    await recoverAll(cluster.page);
  });

  test("a double click kills one writer, even if its second click comes after the failover", async () => {
    const [{ page }, writer] = [cluster, await cluster.instance("writer")];
    const sent = [];
    const record = (request) => request.url().endsWith("v1/actions") && sent.push(request.postDataJSON());
    page.on("request", record);
    await cluster.button("Kill the writer").click();
    await showsHealth(page, health, /^Degraded/);
    await page.locator("#controls:not([aria-disabled]) #kill-writer:enabled").hover();
    await page.mouse.down({ clickCount: 2 });
    await page.mouse.up({ clickCount: 2 });
    await recoverAll(page);
    page.off("request", record);
    assert.deepEqual(sent, [{ action: "kill", name: writer }, { action: "recover" }]);
  });

  test("a second press of Enter does not kill the new writer", async (t) => {
    // The page's clock stands still between the presses, however slow the host is.
    const page = await cluster.open();
    t.after(() => page.close());
    await page.getByRole("button", { name: "Kill the writer" }).focus();
    const response = page.waitForResponse("**/v1/actions");
    await page.clock.install();
    await page.clock.pauseAt(Date.now() + 1000);
    await page.keyboard.press("Enter");
    await response;
    await showsHealth(page, health, /^Degraded/);
    await page.keyboard.press("Enter");
    await page.clock.resume();
    await page.locator("#outcome time").waitFor();
    assert.equal((await cluster.status()).instances.filter(({ state }) => state === "dead").length, 1);
    await recoverAll(page);
  });

  test("a failed request is reported in the user's terms, and frees its controls", async () => {
    const { page } = cluster;
    await page.route("**/v1/actions", (route) => route.abort(), { times: 2 });
    for (const [button, output] of [
      ["Create a snapshot", "#past-outcome"],
      ["Kill the writer", "#outcome"],
    ]) {
      await cluster.button(button).click();
      await page.locator(output, { hasText: "The action failed: the console did not respond" }).waitFor();
    }
    assert.equal(await page.locator("[aria-disabled]").count(), 0);
    assert.ok(await cluster.button("Clone the current state").isEnabled());
    for (const [action, reason] of [
      [{ action: "kill" }, /^invalid request: missing field `name`/],
      [{ action: "break", kind: "freeze", name: "shop-0", for: "25h" }, /must be a duration from 1s to 24h/],
      [{ action: "break", kind: "freeze", name: "shop-9", for: "5s" }, /^unknown process "shop-9"/],
      [{ action: "recover", name: "shop-9" }, /^unknown process "shop-9"/],
    ]) {
      assert.match((await cluster.post("v1/actions", action)).refused, reason);
    }
  });

  test("a sixth tab loads, and the first one can still act", async (t) => {
    for (let number = 2; number <= 6; number++) {
      const tab = await cluster.page.context().newPage();
      t.after(() => tab.close());
      // Drawing a whole page takes most of the CPU time.
      await tab.setViewportSize({ width: 320, height: 200 });
      await tab.goto((await cluster.status()).console, { timeout: 60_000 });
      await tab.locator("#health[data-state=healthy]").waitFor({ timeout: 60_000 });
      assert.doesNotMatch(tab.url(), /key=/);
    }
    await recoverAll(cluster.page);
  });

  test("a failover is told step by step", async () => {
    const killed = await cluster.instance("writer");
    await cluster.page.getByRole("button", { name: "Kill the writer" }).click();
    const failover = cluster.page.locator(".failover").first();
    await failover.getByText("Replica promoted", { exact: true }).waitFor();
    await failover.filter({ hasText: new RegExp(`^${killed} → shop-\\d: promoted`) }).waitFor();
    await recoverAll(cluster.page);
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
      assert.doesNotMatch(await log.textContent(), /rustls|Error \{|https?:/);
    });
    assert.match(text, /after the kill.*The table has all \d+ acknowledged orders/);
  });

  test("lesson: a connection pool keeps using the old writer", async () => {
    const inspect = async () => {
      assert.deepEqual(await cluster.page.locator(".apart h5").allTextContents(), ["Default pool", "Evicting pool"]);
      const width = await cluster.page
        .locator(".requests code")
        .first()
        .evaluate((code) => code.clientWidth);
      assert.ok(width > 400, `the SQL is ${width} pixels wide`);
    };
    // The user is slow: the evicting pool has written many orders before the click.
    const waitForOrders = async (step) => {
      if (step !== 3) return;
      const row = cluster.page.locator(".apart > :last-child li.failed ~ li:not(.failed) .repeats");
      await row.filter({ hasText: /^(1[5-9]|[2-9]\d) requests/ }).waitFor();
    };
    const text = await cluster.learn("A connection pool keeps using the old writer", inspect, waitForOrders);
    assert.ok(Number(text.match(/the evicting pool has inserted (\d+) orders/)[1]) >= 15, text);
    assert.match(text, /The default pool has inserted 0 orders and received [1-9]/);
  });

  test("a reload restores the settings of a lesson", async () => {
    const delay = async () => (await cluster.sql("shop-1", "SELECT @@borealis_stale_endpoint_seconds")).rows[0][0];
    await cluster.beginLesson("A connection pool keeps using the old writer", "Start both pools");
    assert.equal(await delay(), "8");
    await cluster.page.reload();
    await eventually(async () => assert.equal(await delay(), "0"));
  });

  test("a lesson keeps the user's later setting, and restores its own once SET GLOBAL is allowed again", async () => {
    const delay = async () => (await cluster.sql("shop-1", "SELECT @@borealis_stale_endpoint_seconds")).rows[0][0];
    await cluster.beginLesson("A connection pool keeps using the old writer", "Start both pools");
    await cluster.play("realism", "staleEndpointSeconds=20");
    await endLesson(cluster.page);
    assert.equal(await delay(), "20");
    await cluster.play("realism", "off");

    await cluster.beginLesson("A connection pool keeps using the old writer", "Start both pools");
    await cluster.play("realism", "auroraDefaults=true");
    await cluster.button("End lesson").click();
    await cluster.page.locator("#lesson-outcome.failed", { hasText: /still has a setting.*Access denied/ }).waitFor();
    await cluster.play("realism", "off");
    await eventually(async () => assert.equal(await delay(), "0"));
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
    assert.ok(await cluster.page.locator("#selection").isHidden());
  });

  test("snapshots are listed, and a restore asks first and names its snapshot", async () => {
    const { page } = cluster;
    const said = (text) => page.locator("#past-outcome", { hasText: text }).waitFor();
    await cluster.sql("cluster", "CREATE TABLE versions (number INT) SELECT 1 AS number");
    await cluster.button("Create a snapshot").dblclick();
    await said("Created snapshot snapshot-1");
    await cluster.sql("cluster", "UPDATE versions SET number = 2");
    await cluster.button("Create a snapshot").press("Enter");
    await said("Created snapshot snapshot-2");
    const version = async () => (await cluster.sql("cluster", "SELECT number FROM versions")).rows[0][0];
    await cluster.button("Restore snapshot-1").click();
    await cluster.button("Cancel").click();
    assert.equal(await version(), "2");
    await cluster.button("Restore snapshot-1").press("Enter");
    await confirm(page, /^Restore shop to the snapshot snapshot-1 of /);
    await said("Restored the cluster to snapshot-1");
    await cluster.well();
    assert.equal(await version(), "1");
  });

  test("a clone has its own title, and a backtrack goes to the point that it has named", async () => {
    const line = cluster.page.getByRole("region", { name: "Backtrack and snapshots" });
    const press = (name) => line.getByRole("button", { name }).press("Enter");
    const said = (text) => line.getByRole("status").filter({ hasText: text }).waitFor();
    await line.getByRole("slider", { name: "Target time" }).press("ArrowLeft");
    await press("Clone from the selected time");
    await said("The clone is running on its own ports");
    const clone = await cluster.page.context().newPage();
    await clone.goto(await line.getByRole("link").getAttribute("href"));
    await well(clone);
    assert.match(await clone.title(), /^shop \(copy at 127\.0\.0\.1:\d+\)/);
    await clone.close();
    await playground("down", "--data-dir", path.join(cluster.directory, "clones/1"));
    await press("Backtrack to the selected time");
    const question = await confirm(cluster.page, /^Backtrack shop to \d{4}-.*\.\d{3}Z\?$/);
    await said("Restored the cluster to");
    const [asked, restored] = [question, await line.getByRole("status").textContent()].map((text) =>
      Date.parse(text.match(/ to (\d{4}-\S+Z)/)[1]),
    );
    assert.equal(restored, asked);
    await cluster.well();
  });

  test("it paints its picture", { skip: !process.env.PICTURE }, async () => {
    const page = await cluster.open({ viewport: { width: 1180, height: 1240 } });
    await cluster.play("break", "isolate", "writer", "--for", "5m");
    await showsHealth(page, health, /^Degraded.* 2 of 3 instances/);
    const { y, height } = await page.locator("#controls").boundingBox();
    await page.screenshot({ path: process.env.PICTURE, clip: { x: 0, y: 0, width: 1180, height: y + height + 12 } });
    await recoverAll(page);
    await page.close();
  });

  test("it fits a phone, in the dark", async () => {
    const page = await cluster.open({ viewport: { width: 360, height: 740 }, colorScheme: "dark" });
    assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), 360);
    const ground = await page.evaluate(() => getComputedStyle(document.body).backgroundColor);
    assert.equal(ground, "rgb(14, 23, 29)");
    await page.close();
  });

  test("the header does not cover the title of a section", async () => {
    const page = await cluster.open({ viewport: { width: 790, height: 700 } });
    await page.getByRole("link", { name: "Locks" }).click();
    const [header, title] = await Promise.all(["header", "#locks-title"].map((one) => page.locator(one).boundingBox()));
    assert.ok(title.y >= header.y + header.height, `the title is at ${title.y}`);
    await page.close();
  });

  test("strangers get nothing", async () => {
    const { origin } = new URL((await cluster.status()).console);
    for (const [place, options] of [
      ["/", {}],
      ["/v1/cluster", {}],
      ["/v1/account", {}],
      ["/v1/locks", {}],
      ["/v1/restore-point", {}],
      ["/lesson/begin", { method: "POST", body: "{}" }],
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

  test("a default playground can isolate a node", () =>
    showsEachFault(cluster.page, () => cluster.health(), [["orders-2", "isolate", "isolated", /^Degraded/]]));

  test("a reload rolls back the transactions of a lesson, and a lost session fails its step", async () => {
    await cluster.beginLesson("Two writers update the same row", "Begin both transactions");
    await cluster.page.reload();
    const locks = async () => (await cluster.page.request.get(new URL("v1/locks", cluster.page.url()).href)).json();
    await eventually(async () => assert.deepEqual((await locks()).locks, []), 20_000);
    await cluster.beginLesson("Two writers update the same row", "Begin both transactions");
    await cluster.play("kill", "orders-1");
    await cluster.play("start", "orders-1");
    await cluster.well();
    await cluster.button("Commit both transactions").click();
    assert.match(await cluster.page.getByRole("alert").textContent(), /Customer B: the connection .* was lost/);
    assert.doesNotMatch(await cluster.page.locator(".steps").textContent(), /no update was lost/);
    await cluster.play("break", "isolate", "orders-2", "--for", "120s");
    await endLesson(cluster.page);
    assert.equal((await cluster.health()).state, "healthy");
  });

  test("a lesson on another page ends this page's lesson", async () => {
    await cluster.beginLesson("Two writers update the same row", "Begin both transactions");
    const other = await cluster.open();
    assert.match((await learn(other, "Two writers update the same row")).join("\n"), /The quantity is now 9/);
    await other.close();
    assert.match(await cluster.page.getByRole("alert").textContent(), /This lesson has ended/);
    await cluster.button("End lesson").click();
  });

  test("lesson: a client moves to another writer", async () => {
    const text = await cluster.learn("One of several writers fails", async () => {
      const rows = cluster.page.locator(".requests li:not(.failed) b").filter({ hasText: "Client 1" });
      assert.deepEqual(await rows.allTextContents(), ["Client 1 → orders-0", "Client 1 → orders-1"]);
    });
    assert.match(text, /Client 1 lost its connection and moved to orders-1.*For client 2, no request failed/);
  });

  test("lesson: two writers conflict, and the feed names the instance whose application got 1213", async () => {
    const feed = () => cluster.page.locator("#conflict-list li").filter({ hasText: "1213" }).allTextContents();
    const earlier = await feed();
    const text = await cluster.learn("Two writers update the same row");
    assert.match(text, /committed on orders-\d.*The quantity is now 9/);
    const [, winner] = text.match(/committed on (orders-\d)/);
    const [, loser] = text.match(/received error 1213 from (orders-\d)/);
    // The console polls the instances, so the entry can arrive after the lesson has ended.
    const entry = await eventually(async () => {
      const [newest] = (await feed()).filter((one) => !earlier.includes(one));
      assert.ok(newest, "the feed has no new conflict");
      return newest;
    });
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

  test("a statement that waits for a lock does not run after its lesson has ended", async () => {
    await cluster.beginLesson("A job queue on several writers", "Let each worker claim a job");
    await cluster.button("Run all jobs").click();
    await cluster.button("Claim jobs with cluster-wide row locks").click();
    await cluster.button("Run all jobs").waitFor();
    await endLesson(cluster.page);
    // The locking read waits for any statement that is still running.
    assert.equal((await cluster.sql("orders-1", "SELECT id FROM lesson_jobs FOR UPDATE")).rows.length, 6);
  });

  test("lesson: stale reads", () => cluster.showsStaleReads());
});
