// What the tests of the console do in its page.
import assert from "node:assert/strict";
import { chromium } from "playwright-core";

export const browse = () =>
  chromium.launch({ executablePath: process.env.CHROMIUM ?? "/usr/bin/chromium", args: ["--no-sandbox"] });

export const well = (page) =>
  page
    .getByRole("status")
    .filter({ hasText: /^Healthy: / })
    .waitFor();

/**
 * Follows a lesson: presses the button of each step until there is none. What it said.
 * `inspect` runs after the last step, while the lesson is still open. `beforeStep` runs before each button is pressed.
 */
export async function learn(page, title, inspect, beforeStep) {
  const card = page.getByRole("article").filter({ hasText: title });
  await card.getByRole("button", { name: "Start lesson" }).click();
  const steps = page.locator(".steps > li");
  for (let number = 1; ; number++) {
    await steps.nth(number - 1).waitFor();
    const button = steps.nth(number - 1).locator(":scope > button");
    if (!(await button.count())) break;
    await beforeStep?.(number);
    await button.click();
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
  await page.getByRole("button", { name: "End lesson" }).click();
  await well(page);
  return told;
}
