// What the tests of the console do in its page.
import assert from "node:assert/strict";
import { setTimeout } from "node:timers/promises";
import { chromium } from "playwright-core";

export const browse = () =>
  chromium.launch({ executablePath: process.env.CHROMIUM ?? "/usr/bin/chromium", args: ["--no-sandbox"] });

export const well = (page) =>
  page
    .getByRole("status")
    .filter({ hasText: /^Healthy: / })
    .waitFor();

/** Repeats `check` until it no longer throws, and throws its last error after the timeout. */
export async function eventually(check, timeoutMs = 60_000) {
  const deadline = Date.now() + timeoutMs;
  for (;;) {
    try {
      return await check();
    } catch (error) {
      if (Date.now() > deadline) throw error;
      await setTimeout(200);
    }
  }
}

/** Agrees to the confirmation dialog, whose question must match. Returns the question. */
export async function confirm(page, question) {
  const dialog = page.getByRole("alertdialog");
  const text = await dialog.getByRole("heading").textContent();
  assert.match(text, question);
  await dialog.getByRole("button").last().click();
  return text;
}

/** Waits until the page's health is the one that `readHealth` gets from `status`, and matches `expected`. */
export const showsHealth = (page, readHealth, expected) =>
  eventually(async () => {
    const { state, summary } = await readHealth();
    const line = `${state[0].toUpperCase()}${state.slice(1)}: ${summary}`;
    assert.equal(await page.locator("#health").textContent(), line);
    assert.match(line, expected);
  });

/** Waits for the result of an action below the topology, which must have succeeded. */
async function succeeds(page) {
  await page.locator("#outcome time, #outcome.failed").waitFor();
  assert.doesNotMatch(await page.locator("#outcome").textContent(), /failed/);
}

export async function recoverAll(page) {
  await page.getByRole("button", { name: "Recover all nodes" }).click();
  await succeeds(page);
}

/** Starts each fault on the page, compares the page with `status`, and ends the fault on the page. */
export async function showsEachFault(page, readHealth, faults) {
  for (const [target, kind, state, health] of faults) {
    const form = page.locator("#controls");
    await form.getByLabel("Fault").selectOption(kind);
    await form.getByLabel("Target").selectOption(target);
    await form.getByLabel("Duration").selectOption("5m");
    await form.getByRole("button", { name: "Start the fault" }).click();
    await succeeds(page);
    await showsHealth(page, readHealth, health);
    const broken = page.locator(`.member[data-state="${kind}"]`).first();
    assert.equal(await broken.locator(".state").textContent(), state);
    assert.match(await broken.locator(".remaining").textContent(), /^[345] min \d+ s left, until /);
    await recoverAll(page);
    await showsHealth(page, readHealth, /^Healthy/);
  }
}

export async function endLesson(page) {
  await page.getByRole("button", { name: "End lesson" }).click();
  await page.locator("#lesson-outcome time, #lesson-outcome.failed").waitFor();
  assert.match(await page.locator("#lesson-outcome").textContent(), /The lesson has ended/);
  await well(page);
}

/**
 * Follows a lesson: presses the button of each step until there is none. What it said.
 * `inspect` runs after the last step, while the lesson is still open. `beforeStep` runs before each button is pressed.
 */
export async function learn(page, title, inspect, beforeStep) {
  const card = page.getByRole("article").filter({ hasText: title });
  await card.getByRole("button", { name: "Start lesson" }).click();
  const steps = page.locator("#lesson:visible .steps > li");
  for (let number = 1; ; number++) {
    await steps.nth(number - 1).waitFor();
    const button = steps.nth(number - 1).locator(":scope > button");
    if (!(await button.count())) break;
    await beforeStep?.(number);
    const isBacktrack = (await button.textContent()).startsWith("Backtrack");
    await button.click();
    if (isBacktrack) await confirm(page, /^Backtrack .* to \d{4}-.*Z\?$/);
    await Promise.race([
      steps.nth(number).waitFor(),
      page
        .locator(".steps [role=alert]")
        .waitFor()
        .then(async () => {
          assert.fail(await page.locator(".steps [role=alert]").textContent());
        }),
    ]);
  }
  const told = await steps.allInnerTexts();
  await inspect?.();
  await endLesson(page);
  return told;
}
