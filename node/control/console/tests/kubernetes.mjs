// kubernetes.mjs ADDRESS PLUGIN: the console of a single-master cluster on Kubernetes, in a real browser. The page starts
// each kind of fault, fails over, deletes the writer's pod and gives a lesson. `make e2e` runs it.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { browse, learn, showsEachFault, well } from "./steps.mjs";

const [address, plugin] = process.argv.slice(2);
const [, namespace, name] = new URL(address).pathname.split("/");

async function status() {
  // The exit code is 2 while the cluster is not ready.
  const run = promisify(execFile)(plugin, ["status", name, "-n", namespace, "-o", "json"]);
  return JSON.parse((await run.catch((error) => error)).stdout)[0];
}

const browser = await browse();
const page = await browser.newPage();
try {
  page.setDefaultTimeout(90_000);
  const errors = [];
  page.on("pageerror", (error) => errors.push(error.stack));
  await page.goto(address);
  await well(page);
  assert.equal(await page.locator("#past").isVisible(), false, "backtrack is offered on Kubernetes");
  const freeze = { action: "break", kind: "freeze", name: "writer", for: "5s" };
  const headers = { "Content-Type": "application/json" };
  const stranger = await fetch(new URL("v1/actions", address), {
    method: "POST",
    headers,
    body: JSON.stringify(freeze),
  });
  assert.equal(stranger.status, 401);
  const replica = (await status()).status.instances.find(({ role }) => role === "reader").name;
  await showsEachFault(page, async () => (await status()).health, [
    [replica, "keep-down", "kept down", /^Degraded.*\(phase Degraded\).* is kept down/],
    [replica, "freeze", "frozen", /^Degraded.*\(phase Degraded\).* is frozen/],
    [`${name}-storage-1`, "isolate", "isolated", /^Degraded.*\(phase Degraded\).* is isolated/],
  ]);
  const failover = page.locator(".failover").first();
  const leads = async () =>
    (await page.evaluate(async () => (await fetch("v1/cluster")).json())).endpoints[0].leads_to[0];
  const writer = await leads();
  await page.getByRole("button", { name: "Start a planned failover" }).click();
  await failover
    .filter({ hasText: `${writer} →` })
    .filter({ hasText: "Planned failover" })
    .waitFor();
  await well(page);
  const next = await leads();
  await page.getByRole("button", { name: "Force-delete the writer's pod" }).click();
  await failover.filter({ hasText: `${next} →` }).waitFor();
  await well(page);
  assert.match((await learn(page, "The writer fails")).join("\n"), /after the deletion/);
  assert.deepEqual(errors, []);
  console.log(`through three faults, from ${writer} to ${next}, on to ${await leads()}, and through a lesson`);
} catch (error) {
  console.log(await page.locator("#timeline").innerText());
  throw error;
} finally {
  await browser.close();
}
