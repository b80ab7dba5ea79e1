// The forms for prices, plans, subscriptions, credits and credit notes, against one node.
import assert from "node:assert/strict";
import { describe } from "node:test";
import { parse } from "yaml";
import { button, cells, checkLayout, field, loseResponse, useNode } from "./browser.mjs";
import { monthsAgo, skip } from "./town.mjs";

const [LAST_MONTH, THIS_MONTH, NEXT_MONTH] = [1, 0, -1].map(monthsAgo);

const meter = (id) => ({ id, service: "api", usage_type: id, scale: 0, bucket: "day" });
const sku = (id, price) => ({ id, match: { usage_type: id }, unit: id, ...price });
const DOCUMENTS = [
  {
    kind: "Catalogue",
    name: "api",
    currency: "EUR",
    effective: LAST_MONTH,
    issuer: { name: "Example AS", country: "NO" },
    terms: [{ name: "standard" }],
    meters: ["calls", "storage", "backup", "images", "packs"].map(meter),
    skus: [
      sku("calls", { rate: "0.10" }),
      sku("storage", { price: "disk" }),
      sku("backup", { price: "disk" }),
      sku("packs", { price: "packs" }),
    ],
    prices: [
      {
        id: "disk",
        model: "volume",
        free_units: "10",
        tiers: [{ up_to: "100", rate: "2", cap: "150" }, { rate: "1" }],
      },
      { id: "packs", model: "package", rate: "5", package: { size: "10" } },
    ],
  },
  {
    kind: "Plan",
    name: "team",
    catalogue: "api",
    effective: `${LAST_MONTH}-01`,
    fees: [
      { id: "base", amount: "100", period: "month", in: "advance", service: "platform" },
      { id: "seat", amount: "10", period: "month", in: "advance", per_seat: true, free_seats: "1" },
    ],
    discounts: [{ id: "usage", percent: "5", of: "usage" }],
  },
  ...["acme", "birch", "cedar"].map((customer) => ({
    kind: "Hierarchy",
    customer,
    catalogue: "api",
    cycles: { first: LAST_MONTH, close: "manual" },
  })),
  ...["acme", "birch"].map((customer) => ({
    kind: "Contract",
    customer,
    effective: LAST_MONTH,
    clauses: [{ id: "vat", mechanism: "tax", rates: [{ name: "VAT", percent: "20" }] }],
  })),
  {
    kind: "Contract",
    customer: "cedar",
    effective: LAST_MONTH,
    subscriptions: [{ id: "main", plan: "team", seats: "4", from: `${LAST_MONTH}-01`, at_once: false }],
  },
];

const USAGE = [
  ["acme", "calls", "1000", LAST_MONTH],
  ["acme", "storage", "60", LAST_MONTH],
  ["acme", "images", "3000", LAST_MONTH],
  ["acme", "calls", "500", THIS_MONTH],
];

describe("the console's forms", { skip }, () => {
  const { node, visit } = useNode(DOCUMENTS, () => {
    const rows = USAGE.map(([account, usage_type, quantity, month], index) => {
      return { id: `r${index}`, account, service: "api", usage_type, quantity, start: `${month}-01T00:00:00Z` };
    });
    return node.call("/v1/usage", { body: { producer: "test", rows } });
  });
  const catalogue = async () => (await node.call("/v1/catalogues/api")).document;
  const versions = async () => (await node.call("/v1/catalogues")).versions.length;
  const group = (page, name) => page.getByRole("group", { name, exact: true });

  /** Returns each affected payer with its difference. */
  async function preview(page) {
    await button(page, "Preview effect").click();
    return (await cells(page, "Effect by payer")).map(([payer, , , difference]) => [payer, difference]);
  }

  async function apply(page) {
    await button(page, "Apply…").click();
    await button(page, "Apply").click();
    await page.getByText("The documents were applied").waitFor();
    await page.keyboard.press("Escape");
  }

  /** Confirms a dialog twice, because the first response is lost. */
  async function confirmWithRetry(page, pattern, label, answer) {
    await loseResponse(page, pattern);
    await button(page, label).click();
    await page.getByText("The node did not respond").waitFor();
    await button(page, label).click();
    await page.getByText(answer).waitFor();
    await page.keyboard.press("Escape");
  }

  visit("a subscription is started, changed and cancelled, each after its cost is shown", async (page, go) => {
    const phases = async () => (await node.call("/v1/customers/birch/subscriptions")).phases;
    await go("customers/birch");
    await button(page, "Subscribe…").click();
    await field(page, "Seats").fill("3");
    await field(page, "Date").fill(`${THIS_MONTH}-01`);
    await button(page, "Review").dblclick();
    // (100 + 2 paid seats × 10) × 1.2 VAT = 144.
    assert.deepEqual((await cells(page, "Effect"))[0].slice(1), ["EUR 0.00", "EUR 144.00"]);
    await page.getByText("Show request").click();
    assert.match(await page.locator("dialog pre").innerText(), /subscriptions\/main.*"seats":"3".*"expect":"144.00"/);
    await checkLayout(page, "subscription");
    await page.context().grantPermissions(["clipboard-write"]);
    await button(page, "Copy").click();
    await button(page, "Copied").waitFor();
    assert.deepEqual(await phases(), []);
    await confirmWithRetry(page, "**/subscriptions/main", "Start subscription", "has already been made");

    await button(page, "Change…").click();
    await field(page, "New number of seats").fill("8");
    await field(page, "Date").fill(`${THIS_MONTH}-11`);
    await checkLayout(page, "subscription-fields");
    await button(page, "Review").click();
    // 5 more seats × 10 = 50 for a whole month, less the first 10 days. The 20% VAT is rounded separately.
    const days = new Date(Date.parse(`${NEXT_MONTH}-01`) - 1).getUTCDate();
    const net = (50 * (days - 10)) / days;
    await page.getByText(`It adds EUR ${(net + Number((0.2 * net).toFixed(2))).toFixed(2)}`).waitFor();
    await button(page, "Change subscription").click();
    await page.getByText("The change was saved").waitFor();
    await page.keyboard.press("Escape");

    await button(page, "Cancel…").click();
    await field(page, "Date").fill(`${THIS_MONTH}-20`);
    await button(page, "Review").click();
    await page.getByText("No fee or credit is due").waitFor();
    await button(page, "Cancel subscription").click();
    await page.getByText("The change was saved").waitFor();
    assert.deepEqual(
      (await phases()).map(({ seats, from, to }) => [seats, from, to]),
      [
        ["3", `${THIS_MONTH}-01`, `${THIS_MONTH}-11`],
        ["8", `${THIS_MONTH}-11`, `${NEXT_MONTH}-01`],
      ],
    );
  });

  visit("a credit is granted once, and changes the estimate as its preview said", async (page, go) => {
    await go("customers/acme");
    await button(page, "Grant credit…").click();
    await field(page, "Amount").fill("20,00");
    await field(page, "Description").fill("<b>Outage</b>");
    await button(page, "Review").click();
    await page.getByText("'20,00' is not a valid amount").waitFor();
    await field(page, "Amount").fill("20");
    await button(page, "Review").click();
    // 500 calls × 0.10 × 1.2 VAT = 60, and (50 − 20) × 1.2 = 36.
    assert.deepEqual((await cells(page, "Effect"))[0].slice(1), ["EUR 60.00", "EUR 36.00"]);
    await page.getByText("“<b>Outage</b>”").waitFor();
    await checkLayout(page, "credit");
    await confirmWithRetry(page, "**/credits", "Grant credit", "The credit was granted");
    const { bills } = await node.call(`/v1/customers/acme/estimate?cycle=${THIS_MONTH}`);
    assert.equal(bills[0].detail.payable, "36.00");
  });

  visit("a price change keeps the rest of the catalogue, and is applied once", async (page, go) => {
    const before = await catalogue();
    await go("prices");
    await page.getByRole("link", { name: "Change the price of calls" }).click();
    await field(page, "Charge model").selectOption("graduated");
    await button(page, "Add tier").click();
    for (const [tier, upTo, rate] of [
      ["Tier 1", "400", "0.10"],
      ["Tier 2", "300", "0.05"],
      ["Tier 3", "", "0.01"],
    ]) {
      if (upTo) await field(group(page, tier), "Up to").fill(upTo);
      await field(group(page, tier), "Rate").fill(rate);
    }
    await button(page, "Preview effect").click();
    await page.getByText("The upper bound of tier 2 must be above 400").waitFor();
    await field(group(page, "Tier 2"), "Up to").fill("900");
    // 1,000 calls cost 100. In tiers they cost 400 × 0.10 + 500 × 0.05 + 100 × 0.01 = 66. −34 × 1.2 VAT = −40.80.
    assert.deepEqual(await preview(page), [["acme", "−40.80"]]);
    await page.getByText("Show document").click();
    assert.equal(parse(await page.locator("details pre").innerText()).skus[0].price, "calls");
    await checkLayout(page, "price");
    assert.equal(await versions(), 1);

    await button(page, "Apply…").click();
    await confirmWithRetry(page, /\/v1\/documents\?/, "Apply", "The documents were applied");
    const { rate: _, ...calls } = before.skus[0];
    const tiers = [{ up_to: "400", rate: "0.10" }, { up_to: "900", rate: "0.05" }, { rate: "0.01" }];
    assert.deepEqual(await catalogue(), {
      ...before,
      effective: NEXT_MONTH,
      skus: before.skus.with(0, { ...calls, price: "calls" }),
      prices: [...before.prices, { id: "calls", model: "graduated", tiers }],
    });
    assert.equal(await versions(), 2);
  });

  visit("a shared price changes for one SKU, and a stale preview is not applied", async (page, go) => {
    await go("prices/price?catalogue=api&sku=packs");
    await page.getByRole("link", { name: "Edit it as YAML" }).waitFor();
    await go("prices/price?catalogue=api&sku=storage");
    await field(group(page, "Tier 1"), "Rate").fill("2.5");
    // (60 − 10 free) × 0.5 more × 1.2 VAT = 30, on top of the −40.80 for calls.
    assert.deepEqual(await preview(page), [["acme", "−10.80"]]);

    node.apply([{ ...(await catalogue()), source: ["a colleague's change"] }]);
    await button(page, "Apply…").click();
    await button(page, "Apply").click();
    await page.getByText("has changed since this preview").waitFor();
    await page.keyboard.press("Escape");
    await preview(page);
    await apply(page);

    const { source, skus, prices } = await catalogue();
    assert.deepEqual([source, skus[1].price, skus[2].price], [["a colleague's change"], "storage", "disk"]);
    assert.deepEqual(prices.at(-1), {
      ...DOCUMENTS[0].prices[0],
      id: "storage",
      tiers: [{ up_to: "100", rate: "2.5", cap: "150" }, { rate: "1" }],
    });
    assert.equal(prices[0].tiers[0].rate, "2");
  });

  visit("a SKU is added for an existing meter and for a new one", async (page, go) => {
    await go("prices/price?catalogue=api");
    await field(page, "SKU ID").fill("images");
    await field(page, /^Meter(?!ed)/).selectOption("images");
    await field(page, /^Priced unit/).fill("1000 images");
    await field(page, "Metered units").fill("1000");
    await field(page, "Rate in EUR").fill("4");
    // 3,000 images / 1,000 × 4 × 1.2 VAT = 14.40, on top of the earlier −10.80.
    assert.deepEqual(await preview(page), [["acme", "+3.60"]]);
    await apply(page);

    await field(page, "SKU ID").fill("video");
    assert.equal(await button(page, "Apply…").count(), 0);
    await field(page, /^Meter(?!ed)/).selectOption("new meter");
    await field(page, "Service").fill("media");
    await field(page, "Usage type").fill("seconds");
    await preview(page);
    await checkLayout(page, "sku");
    await apply(page);
    const { meters, skus } = await catalogue();
    assert.deepEqual(
      [meters.at(-1).usage_type, skus.at(-1).match.service, skus.at(-2).id],
      ["seconds", "media", "images"],
    );
  });

  visit("a plan gets a new version that keeps its other fields, and a new plan is created", async (page, go) => {
    const before = await catalogue();
    await go("prices");
    await page.getByRole("link", { name: "Change plan team" }).click();
    await field(page, "Applies to").selectOption("all");
    await field(group(page, "Fee 2"), "Amount").fill("12.5");
    await button(page, "Add allowance").click();
    await field(group(page, "Allowance 1"), "SKU").selectOption("calls");
    await field(group(page, "Allowance 1"), "Included units").fill("500");
    // cedar has 3 paid seats, at 2.50 more each. Ten seats cost 100 + 9 × 10 = 190, and then 100 + 9 × 12.5 = 212.50.
    assert.deepEqual((await preview(page))[0], ["cedar", "+7.50"]);
    assert.deepEqual(await cells(page, "Fee totals"), [
      ["Monthly", "1", "EUR 100.00", "EUR 100.00"],
      ["Monthly", "10", "EUR 190.00", "EUR 212.50"],
    ]);
    await checkLayout(page, "plan");
    await apply(page);
    const [old, added] = (await catalogue()).plans;
    assert.deepEqual(old, before.plans[0]);
    assert.deepEqual(
      [added.effective.slice(0, 10), added.for, added.fees, added.discounts],
      [`${NEXT_MONTH}-01`, "all", old.fees.with(1, { ...old.fees[1], amount: "12.5" }), old.discounts],
    );

    await go("prices/plan?catalogue=api");
    await field(page, "Plan name").fill("team");
    await field(page, "Amount").fill("900");
    await field(page, /^Period/).selectOption("year");
    await field(page, "Free trial").fill("14");
    await button(page, "Preview effect").click();
    await page.getByText("The plan team already exists").waitFor();
    await field(page, "Plan name").fill("annual");
    await button(page, "Preview effect").click();
    assert.deepEqual(await cells(page, "Fee totals"), [["Yearly", "EUR 900.00"]]);
    await apply(page);
    const { plans, ...rest } = await catalogue();
    assert.deepEqual([plans[0].name, plans[0].trial_days, plans[0].fees[0].period], ["annual", 14, "year"]);
    assert.deepEqual({ ...rest, plans: before.plans }, before);
  });

  visit("a credit note shows what remains of its bill, and is issued once", async (page, go) => {
    node.run("cycles", "close", "--customer", "cedar", "--cycle", LAST_MONTH);
    await go("bills/cedar/cedar-0001");
    await button(page, "Credit note…").click();
    await field(page, "Amount").fill("30.005");
    await field(page, "Reason").fill("goodwill");
    await button(page, "Review").click();
    await page.getByText("at most 2 decimal places").waitFor();
    await field(page, "Amount").fill("30");
    await button(page, "Review").click();
    // The bill is 100 + 3 paid seats × 10 = 130.
    assert.deepEqual(await cells(page, "Effect"), [
      ["Bill total less credit notes", "EUR 130.00", "EUR 100.00"],
      ["Unpaid", "EUR 130.00", "EUR 100.00"],
    ]);
    await checkLayout(page, "credit-note");
    await confirmWithRetry(page, "**/refunds", "Issue credit note", "was issued for EUR 30.00");
    const { bills } = await node.call("/v1/customers/cedar/bills");
    assert.deepEqual(bills.map((bill) => bill.payable).sort(), ["-30.00", "130.00"]);
  });

  visit("a price changes from a day, and the editor does not undo that", async (page, go) => {
    await go("prices/price?catalogue=api&sku=images");
    await field(page, "Rate in EUR").fill("3");
    await field(page, "Or from a day").fill(`${NEXT_MONTH}-16`);
    await preview(page);
    await apply(page);
    const { rate, changes } = (await catalogue()).prices.find(({ id }) => id === "images");
    assert.deepEqual([rate, changes], ["4", [{ from: `${NEXT_MONTH}-16T00:00:00Z`, rate: "3" }]]);

    await go("prices/change?catalogue=api");
    await preview(page);
    await node.call("/v1/catalogues/api/price-changes", {
      body: { sku: "images", from: `${NEXT_MONTH}-20`, rate: "2" },
    });
    await button(page, "Apply…").click();
    await button(page, "Apply").click();
    await page.getByText("has changed since this preview").waitFor();
    await page.keyboard.press("Escape");
    await button(page, "Preview effect").click();
    await page.getByText("has changed since you opened the editor").waitFor();
  });
});
