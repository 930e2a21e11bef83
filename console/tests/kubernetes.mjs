// kubernetes.mjs ADDRESS: the console of a single-master cluster on Kubernetes, in a real browser: the page shows the cluster,
// has its writer hand over, deletes its pod, and gives a lesson. e2e/run.sh runs it.
import assert from "node:assert/strict";
import { browse, learn, well } from "./steps.mjs";

const browser = await browse();
const page = await browser.newPage();
try {
  page.setDefaultTimeout(90_000);
  const errors = [];
  page.on("pageerror", (error) => errors.push(error.stack));
  await page.goto(process.argv[2]);
  await well(page);
  assert.equal(await page.locator("#past").isVisible(), false, "backtrack is offered on Kubernetes");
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
  console.log(`from ${writer} to ${next}, on to ${await leads()}, and through a lesson`);
} catch (error) {
  console.log(await page.locator("#timeline").innerText());
  throw error;
} finally {
  await browser.close();
}
