// The console in a real browser, on real clusters: what the page says is what the cluster says, and every lesson and fault
// works from its beginning to its end. `make console-test` runs it.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdtemp, rm } from "node:fs/promises";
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

let browser;
before(async () => {
  browser = await browse();
});
after(() => browser?.close());

/** A playground of its own, and its console in a page. */
class Cluster {
  async up(manifest, ...options) {
    this.directory = await mkdtemp(path.join(tmpdir(), "borealis-console."));
    await this.play("up", "-f", path.join(root, "examples", manifest), "--port", "0", "--detach", ...options);
    this.page = await this.open();
  }

  async open(options = {}) {
    const page = await browser.newPage(options);
    page.setDefaultTimeout(PATIENCE);
    this.errors ??= [];
    page.on("pageerror", (error) => this.errors.push(error.stack));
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

  learn(title) {
    return learn(this.page, title);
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
  before(() => cluster.up("single-master.yaml", "--cuttable"));
  after(() => cluster.down());

  test("the page says what the cluster says", async () => {
    const status = await cluster.status();
    for (const { name, role } of status.instances) {
      assert.match(await cluster.member(name).textContent(), role === "writer" ? /writer/ : /replica/);
    }
    assert.equal(await cluster.page.locator(".member.node").count(), status.storage.length);
    assert.match(await cluster.page.locator(".endpoint").first().textContent(), new RegExp(`:${status.cluster.port}`));
  });

  test("every fault is seen at once, and mended", async () => {
    const replica = (await cluster.status()).instances.find((one) => one.role === "reader").name;
    const faults = [
      ["Kill", "dead", "Start"],
      ["Stop", "stopped", "Start"],
      ["Freeze", "paused", "Unfreeze"],
      ["Cut off", "cut", "Connect again"],
    ];
    for (const name of [replica, "shop-storage-1"]) {
      for (const [fault, state, remedy] of faults) {
        await cluster.press(name, fault);
        await cluster.page.locator(`.member[data-key="${name}"][data-state="${state}"]`).waitFor();
        await cluster.press(name, remedy);
        await cluster.well();
      }
    }
    await cluster.press("shop-storage-2", "Lose its disk");
    await cluster.well();
  });

  test("a failover is told step by step", async () => {
    await cluster.page.getByRole("button", { name: "Kill the writer" }).click();
    const failover = cluster.page.locator(".failover").first();
    await failover.getByText("New writer", { exact: true }).waitFor();
    await failover
      .filter({ hasText: "shop-0" })
      .or(failover.filter({ hasText: "shop-1" }))
      .first()
      .waitFor();
    await cluster.page.getByRole("button", { name: "Mend everything" }).click();
    await cluster.well();
    const writer = (await cluster.status()).instances.find((one) => one.role === "writer").name;
    await cluster.page.getByRole("button", { name: "Have the writer hand over" }).click();
    await cluster.page
      .locator(".failover")
      .first()
      .filter({ hasText: `${writer} →` })
      .filter({ hasText: "handed over" })
      .waitFor();
    await cluster.well();
  });

  test("a write is followed on its way", async () => {
    await cluster.well();
    await cluster.page.getByRole("button", { name: "Write something, and follow it" }).click();
    const steps = cluster.page.locator("#way li");
    await steps.filter({ hasText: "That is 4 of 6: a quorum" }).waitFor();
    await steps.filter({ hasText: "confirms the COMMIT" }).waitFor();
    assert.equal(await steps.filter({ hasText: "reads here see it" }).count(), 2);
  });

  for (const [title, expected] of [
    ["The writer fails", /after the kill/],
    ["Your pool still writes to the old writer", /The one that keeps it has written 0, and was refused [1-9]/],
    ["Written here, read there", /0 old numbers/],
    ["Disks and zones are lost", /since then 0 orders/],
    ["Somebody dropped the table", /The table is back, with [1-9]\d* orders/],
  ]) {
    test(`lesson: ${title}`, async () => {
      assert.match((await cluster.learn(title)).join("\n"), expected);
    });
  }

  test("one keeps, clones and goes back on the line of time, with the keyboard", async () => {
    const line = cluster.page.getByRole("region", { name: "Back in time" });
    const press = (name) => line.getByRole("button", { name }).press("Enter");
    const said = (text) => line.getByRole("status").filter({ hasText: text }).waitFor();
    await press("Keep a snapshot");
    await said("Created snapshot");
    const moment = line.getByRole("slider", { name: "Moment" });
    await moment.press("ArrowLeft");
    const chosen = await moment.getAttribute("aria-valuetext");
    await press(`Clone ${chosen}`);
    await said("The clone is running on its own ports");
    const clone = await browser.newPage();
    await clone.goto(await line.getByRole("link").getAttribute("href"));
    await well(clone);
    await clone.close();
    await run(node, ["playground", "down", "--data-dir", path.join(cluster.directory, "clones/1")]);
    await press(/^Snapshot snapshot-1,/);
    await press("Go back to the snapshot snapshot-1");
    await said("Restored the cluster to snapshot-1");
    await cluster.well();
  });

  test("it paints its picture", { skip: !process.env.PICTURE }, async () => {
    const page = await cluster.open({ viewport: { width: 1180, height: 1240 } });
    await page.getByRole("button", { name: "Write something, and follow it" }).click();
    await page.locator("#way li").last().waitFor();
    await page
      .locator("#way")
      .evaluate((way) => Promise.all(way.getAnimations({ subtree: true }).map((one) => one.finished)));
    await page.screenshot({ path: process.env.PICTURE });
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

  for (const [title, expected] of [
    ["One of several writers fails", /slowest request/],
    ["Who wins", /error 1213/],
    ["Written here, read there", /0 old numbers/],
  ]) {
    test(`lesson: ${title}`, async () => {
      assert.match((await cluster.learn(title)).join("\n"), expected);
    });
  }

  test("a conflict is told with its row, its winner and what the other application got", async () => {
    const told = cluster.page.locator("#conflict-list li").filter({ hasText: "lesson_stock" }).first();
    assert.match(
      await told.textContent(),
      /orders-\d had changed \w+\.lesson_stock, id = 1, before orders-\d\. Its application got error 1213/,
    );
  });
});
