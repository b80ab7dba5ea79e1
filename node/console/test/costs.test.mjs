// The cost chart on the usage page, against one node.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { describe } from "node:test";
import { button, cells, checkLayout, useNode } from "./browser.mjs";
import { monthsAgo, skip } from "./town.mjs";

const LAST_MONTH = monthsAgo(1);
const DOCUMENTS = [
  {
    kind: "Catalogue",
    name: "llm",
    currency: "EUR",
    effective: LAST_MONTH,
    meters: [
      { id: "tokens", service: "llm", usage_type: "tokens", scale: 0, attributes: ["api_key"] },
      { id: "storage", service: "llm", usage_type: "storage" },
    ],
    skus: [
      { id: "tokens", match: { usage_type: "tokens" }, unit: "tokens", rate: "0.01" },
      { id: "storage", match: { usage_type: "storage" }, unit: "GB", rate: "0.50" },
    ],
  },
  { kind: "Hierarchy", customer: "acme", catalogue: "llm", cycles: { first: LAST_MONTH, close: "manual" } },
];
const USAGE = [
  ["tokens", "03", "1000", { api_key: "web" }],
  ["tokens", "04", "2000", { api_key: "web" }],
  ["tokens", "04", "500", { api_key: "<b>batch</b>" }],
  ["storage", "04", "8", {}],
];

describe("the cost chart", { skip }, () => {
  const { node, visit } = useNode(DOCUMENTS, () => {
    const rows = USAGE.map(([usage_type, day, quantity, attributes], index) => {
      const start = `${LAST_MONTH}-${day}T00:00:00Z`;
      return { id: `r${index}`, account: "acme", service: "llm", usage_type, quantity, start, attributes };
    });
    return node.call("/v1/usage", { body: { producer: "test", rows } });
  });

  visit("cost and usage are split by an attribute", async (page, go) => {
    await go("usage?customer=acme");
    await page.getByText("No usage in this billing cycle.").waitFor();
    await page.getByLabel("Billing cycle").selectOption(LAST_MONTH);
    await page.getByLabel("Split by").selectOption("attribute:api_key");
    assert.deepEqual(await cells(page, "Cost, EUR by api key"), [
      ["Total", "39.00"],
      ["web", "30.00"],
      ["<b>batch</b>", "5.00"],
      ["None", "4.00"],
    ]);
    await page.getByText("Daily totals", { exact: true }).click();
    assert.deepEqual(await cells(page, "Cost, EUR by day"), [
      [`${LAST_MONTH}-03`, "10.00"],
      [`${LAST_MONTH}-04`, "29.00"],
    ]);
    await checkLayout(page, "costs");

    await page.getByLabel("Show").selectOption("tokens");
    assert.deepEqual((await cells(page, "Quantity by api key"))[0], ["Total", "3 500"]);
    const [file] = await Promise.all([page.waitForEvent("download"), button(page, "Download CSV").click()]);
    assert.equal(file.suggestedFilename(), `costs-${LAST_MONTH}.csv`);
    assert.match(readFileSync(await file.path(), "utf8"), /-03,web,1000,10\.00,0\.00,10\.00/);
  });
});
