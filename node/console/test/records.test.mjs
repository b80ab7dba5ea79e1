// The records behind a bill line and in a cycle, in the console and on a customer's own page.
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { describe } from "node:test";
import { button, cells, checkLayout, field, useNode } from "./browser.mjs";
import { monthsAgo, settled, skip } from "./town.mjs";

const [LAST_MONTH, THIS_MONTH] = [1, 0].map(monthsAgo);
const MARKUP = "<img src=x><b>bob</b> & co, a=b";
const LONG_NUMBER = "12345678901234567890123";
const CATALOGUE = {
  kind: "Catalogue",
  name: "llm",
  currency: "EUR",
  effective: monthsAgo(2),
  meters: [{ id: "tokens", service: "llm", usage_type: "tokens", bucket: "day", attributes: ["model"] }],
  skus: [{ id: "tokens", match: { service: "llm" }, unit: "token", rate: "0.01" }],
};

describe("records", { skip }, () => {
  function use(account, month, records) {
    const shared = { account, service: "llm", usage_type: "tokens", attributes: { model: "m1" } };
    const line = ([id, quantity, properties, day = "01"]) =>
      JSON.stringify({ ...shared, id, quantity, properties, start: `${month}-${day}T00:00:00Z` });
    writeFileSync(`${node.folder}/usage.jsonl`, records.map(line).join("\n").replace(`"${LONG_NUMBER}"`, LONG_NUMBER));
    node.run("usage", "push", "-f", `${node.folder}/usage.jsonl`);
  }
  const { node, visit } = useNode([CATALOGUE], async () => {
    for (const customer of ["lumen", "nova"])
      await node.call("/v1/signups", { body: { customer, since: `${LAST_MONTH}-01`, close: "manual" } });
    use("nova", THIS_MONTH, [["early", "7"]]);
  });

  const link = (page, name) => page.getByRole("link", { name, exact: true });
  const says = (page, text) => page.getByRole("status").filter({ hasText: text }).waitFor();
  const ids = async (page) => (await settled(page), await cells(page, "Records")).map(([id]) => id);
  async function search(page, fields) {
    for (const [label, value] of Object.entries(fields)) await field(page, label).fill(value);
    await button(page, "Show records").click();
    await settled(page);
  }
  async function openLink(page, allow, address) {
    const { path } = await node.call("/v1/customers/lumen/sessions", { body: { allow } });
    await page.goto("about:blank");
    await page.goto(node.url + path);
    await settled(page);
    await page.goto(`${node.url}/c/#/${address}`);
    await settled(page);
  }

  visit("without an archive, an operator learns how to start one and a customer gets no link", async (page, go) => {
    await go("usage?customer=nova");
    await link(page, "Records of this cycle").click();
    await says(page, "archive set LOCATION");
    await openLink(page, ["records"], "usage");
    await button(page, "Download CSV").waitFor();
    assert.equal(await page.getByRole("link", { name: /records/i }).count(), 0);
  });

  visit("a bill line leads to its records, which can be grouped, filtered and opened", async (page, go) => {
    node.runWithSecret("archive", "set", `${node.folder}/archive`);
    use("lumen", LAST_MONTH, [
      ["a", "600", { user: "ann", request: { build: 40, trace: LONG_NUMBER } }],
      ["b", "900", { user: MARKUP }, "10"],
      ["c", "500", { user: "ann" }, "20"],
    ]);
    node.run("cycles", "close", "--customer", "lumen", "--cycle", LAST_MONTH);
    await go("bills/lumen/lumen-0001?line=1");
    await link(page, "records").click();
    await says(page, "3 records add up to 2000, as on the bill");
    assert.deepEqual(await ids(page), ["a", "b", "c"]);

    await button(page, "a").click();
    await page.reload();
    const fields = Object.fromEntries(await cells(page, "Fields"));
    assert.deepEqual([fields["properties.request.trace"], fields["attributes.model"]], [LONG_NUMBER, "m1"]);
    await checkLayout(page, "records");
    await link(page, "Group by properties.user").click();
    assert.deepEqual(await cells(page, "Groups"), [
      [MARKUP, "1", "900"],
      ["ann", "2", "1 100"], // 600 + 500
    ]);
    assert.equal(await page.locator("main img, main b").count(), 0);
    await link(page, "1").click();
    assert.deepEqual(await ids(page), ["b"]);

    await link(page, `Remove properties.user=${MARKUP}`).click();
    await settled(page);
    await search(page, { "Add a condition": "user=ann" });
    assert.deepEqual(await ids(page), ["a", "c"]);
    await search(page, { "Add a condition": "request.build=40" });
    assert.deepEqual(await ids(page), ["a"]);
    await page.goBack();
    await settled(page);
    await search(page, { From: `${LAST_MONTH}-05` });
    assert.deepEqual(await ids(page), ["c"]);
    await search(page, { From: "", "Record ID": "a" });
    assert.deepEqual(await ids(page), ["a"]);
    await search(page, { From: "yesterday" });
    await page.getByRole("alert").filter({ hasText: "`from`" }).waitFor();
  });

  visit("a cycle's records come in pages, with the difference to its counters", async (page, go) => {
    const all = Array.from({ length: 130 }, (_, at) => `r${at}`);
    use(
      "nova",
      THIS_MONTH,
      all.map((id) => [id, "2"]),
    );
    await go("usage?customer=nova");
    await link(page, "Records of this cycle").click();
    await says(page, "began after some of this usage was counted");
    const first = await ids(page);
    await link(page, "Next page ›").click();
    await page.reload();
    assert.deepEqual([...first, ...(await ids(page))], all);
    await says(page, "130 records add up to 260, but the counters have 267 from 131 records, a difference of 7");
    await search(page, { "Group by": "model" });
    assert.deepEqual(await cells(page, "Groups"), [["m1", "130", "260"]]);
  });

  visit("a customer sees its records only through a link that allows them", async (page, go) => {
    await go("customers/lumen");
    await button(page, "Customer link…").click();
    await field(page, "Show the usage archive's records").check();
    await button(page, "Create one-hour link").click();
    await page.goto(await page.getByRole("dialog").locator("pre").innerText());
    await link(page, "lumen-0001").first().click();
    await button(page, "tokens").click();
    await link(page, "records").click();
    await says(page, "3 records add up to 2000, as on the bill");
    await page.goto(`${node.url}/c/#/usage/records?customer=nova&cycle=${THIS_MONTH}`);
    await says(page, "No records match");

    await openLink(page, [], "bills/lumen/lumen-0001?line=1");
    await link(page, "usage by day").waitFor();
    assert.equal(await link(page, "records").count(), 0);
    await page.goto(`${node.url}/c/#/usage/records`);
    await says(page, "This link does not allow viewing usage records");
  });
});
