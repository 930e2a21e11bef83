// A playground with its console in a browser, for the tests.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import path from "node:path";
import { after } from "node:test";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { browse, confirm, learn, well } from "./steps.mjs";

const run = promisify(execFile);
const root = path.resolve(path.dirname(fileURLToPath(import.meta.url)), "../../../..");
const node = path.join(process.env.CARGO_TARGET_DIR ?? path.join(root, "target"), "debug/borealis-node");
const TIMEOUT_MS = 60_000;

export const playground = async (...words) => (await run(node, ["playground", ...words])).stdout;

const browser = await browse();
after(() => browser.close());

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
export class Cluster {
  async up(manifest, ...options) {
    this.directory = await mkdtemp(path.join(tmpdir(), "borealis-console."));
    // These tests do not use the example's archive, which would take CPU time from the timed lessons.
    const example = await readFile(path.join(root, "examples", manifest), "utf8");
    const copy = `${this.directory}.yaml`;
    await writeFile(copy, example.replace(/^ {2}backtrackWindow:.*\n/m, ""));
    await this.play("up", "-f", copy, "--port", "0", "--detach", ...options).finally(() => rm(copy));
    this.page = await this.open();
  }

  /** Opens the console in a new browser profile, or as another tab of `context`. */
  async open(options = {}, context = undefined) {
    // Without a GPU, animations take more CPU time than the cluster.
    const page = await (context ?? (await browser.newContext({ reducedMotion: "reduce", ...options }))).newPage();
    page.setDefaultTimeout(TIMEOUT_MS);
    this.errors ??= [];
    page.on("pageerror", (error) => this.errors.push(error.stack));
    await page.addInitScript(recordCanvasLabels);
    await page.goto((await this.status()).console);
    await well(page);
    return page;
  }

  play(...words) {
    return playground(...words, "--data-dir", this.directory);
  }

  async status() {
    return JSON.parse(await this.play("status", "-o", "json"));
  }

  async health() {
    return (await this.status()).health;
  }

  async instance(role) {
    return (await this.status()).instances.find((one) => one.role === role).name;
  }

  button(name) {
    return this.page.getByRole("button", { name, exact: true });
  }

  member(name) {
    return this.page.locator(`.member[data-key="${name}"]`);
  }

  /** Opens a member and presses one of its buttons. */
  async press(name, button, question) {
    await this.member(name).click();
    await this.page.getByRole("dialog").getByRole("button", { name: button, exact: true }).click();
    if (question) await confirm(this.page, question);
    await this.page.locator("#details [role=status] time").waitFor();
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
  sql(endpoint, sql, session = "test", last = true) {
    return this.post("v1/sql", { session, endpoint, sql, last });
  }

  async post(place, data) {
    return (await this.page.request.post(new URL(place, this.page.url()).href, { data })).json();
  }

  /** Starts a lesson and runs its first step. */
  async beginLesson(title, firstButton) {
    await this.page.getByRole("article").filter({ hasText: title }).getByRole("button").click();
    await this.button(firstButton).click();
    await this.page.locator(".steps > li").nth(1).waitFor();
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
