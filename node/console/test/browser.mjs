// Helpers for browser tests that run against one node. SCREENSHOTS=1 saves a picture of each checked page.
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { after, before, test } from "node:test";
import { launch, newPage, openNode, settled, violations } from "./town.mjs";

export const button = (page, name) => page.getByRole("button", { name, exact: true });
export const field = (page, label) => page.getByLabel(label);
export const daysAgo = (days) => new Date(Date.now() - days * 86_400_000).toISOString().slice(0, 10);

/** The text of each visible cell of a table's body, once the table exists. */
export async function cells(page, label) {
  const table = page.getByRole("group", { name: label, exact: true });
  await table.waitFor();
  return table
    .locator("tbody tr")
    .evaluateAll((rows) =>
      rows.map((row) =>
        [...row.cells]
          .filter((cell) => cell.checkVisibility())
          .map((cell) => cell.innerText.replace(/\s+/g, " ").trim()),
      ),
    );
}

/** Checks that the page fits a phone, and is accessible. SCREENSHOTS=1 also checks the phone's dark theme. */
export async function checkLayout(page, name) {
  await page.setViewportSize({ width: 360, height: 900 });
  if (process.env.SCREENSHOTS) {
    await page.emulateMedia({ colorScheme: "dark" });
    await settled(page);
    await page.screenshot({ path: `screenshots/${name}-360.png`, fullPage: true });
    assert.deepEqual(await violations(page), [], `${name}, 360 px`);
    await page.emulateMedia({ colorScheme: "light" });
  }
  assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), `${name} is too wide`);

  await page.setViewportSize({ width: 1440, height: 900 });
  assert.deepEqual(await violations(page), [], name);
  if (process.env.SCREENSHOTS) await page.screenshot({ path: `screenshots/${name}-1440.png`, fullPage: true });
}

/** Lets the node carry out the next matching request, but drops the response. */
export const loseResponse = (page, pattern) =>
  page.route(
    pattern,
    async (route) => {
      await route.fetch();
      await route.abort();
    },
    { times: 1 },
  );

/**
 * Starts a node with some documents for the enclosing suite. Returns the node, and `visit`, which declares a test on a
 * page that is signed in to the console. The tests share that page, because opening one takes longer than most tests.
 */
export function useNode(documents, prepare) {
  const node = {};
  let browser, page;
  node.apply = (all) => {
    writeFileSync(`${node.folder}/documents.yaml`, all.map((document) => JSON.stringify(document)).join("\n---\n"));
    node.run("apply", "-f", `${node.folder}/documents.yaml`);
  };
  before(async () => {
    [, browser] = await Promise.all([openNode().then((started) => Object.assign(node, started)), launch()]);
    node.apply(documents);
    await prepare();
    page = await newPage(browser, node);
    await page.goto(`${node.url}/#token=${node.token}`);
  });
  after(() => Promise.all([browser?.close(), node.close?.()]));

  const visit = (name, story) =>
    test(name, { timeout: 60_000 }, async () => {
      const go = (address) => page.goto(`${node.url}/#/${address}`);
      await go("jobs");
      await page.getByRole("heading", { name: "Jobs", level: 1 }).waitFor();
      try {
        await story(page, go);
        assert.deepEqual(page.faults.splice(0), []);
      } finally {
        await page.unrouteAll({ behavior: "ignoreErrors" });
      }
    });
  return { node, visit };
}
