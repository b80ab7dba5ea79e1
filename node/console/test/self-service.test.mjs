// A customer's own page with its self-service forms, and the operator's forms for one customer, against one node.
import assert from "node:assert/strict";
import { describe } from "node:test";
import { button, cells, daysAgo, field, loseResponse, useNode } from "./browser.mjs";
import { monthsAgo, settled, skip, violations } from "./town.mjs";

const [FIRST_MONTH, LAST_MONTH] = [3, 1].map(monthsAgo);
const EVERYTHING = ["credits", "plans", "cancel", "offers", "address"];

const plan = (name, fee) => ({
  kind: "Plan",
  name,
  catalogue: "api",
  effective: `${FIRST_MONTH}-01`,
  anchor: "start",
  fees: [{ id: "base", period: "month", in: "advance", ...fee }],
});
const DOCUMENTS = [
  {
    kind: "Catalogue",
    name: "api",
    currency: "EUR",
    effective: FIRST_MONTH,
    issuer: { name: "Example AI", payment_days: 0 },
    terms: [{ name: "standard" }],
    services: [{ id: "db", name: "Vector Database", seller: "dbco" }],
    meters: [
      { id: "calls", service: "api", usage_type: "calls", bucket: "day", attributes: ["api_key"] },
      { id: "queries", service: "db", usage_type: "queries" },
    ],
    skus: [
      { id: "calls", match: { service: "api" }, unit: "call", price: "calls" },
      { id: "queries", match: { service: "db" }, unit: "query", rate: "0.02" },
    ],
    prices: [
      { id: "calls", model: "per_unit", rate: "0.10", changes: [{ from: `${monthsAgo(-1)}-15`, rate: "0.12" }] },
    ],
    sign_up: { prepaid_expires_after: "12 months" },
    self_service: {
      plans: ["starter", "team"],
      max_seats: 20,
      cancel: true,
      credits: ["10", "50"],
      offers: ["db"],
      address: true,
    },
  },
  plan("starter", { amount: "20" }),
  plan("team", { amount: "30", per_seat: true }),
  plan("staff", { amount: "1" }),
  { kind: "TaxRates", catalogue: "api", effective: FIRST_MONTH, rates: [{ name: "VAT", percent: "20" }] },
];

describe("self-service", { skip }, () => {
  const of = (customer, path) => `/v1/customers/${customer}/${path}`;
  const addCard = (customer, name, token) =>
    node.call(of(customer, `payers/${customer}/instruments/${name}`), { method: "PUT", body: { kind: "card", token } });
  const signUp = (customer, fields) =>
    node.call("/v1/signups", { body: { customer, name: `${customer} Ltd`, close: "manual", ...fields } });
  const use = (account, quantity, start) =>
    node.call("/v1/usage", {
      body: {
        producer: "test",
        rows: [
          { id: account, account, service: "api", usage_type: "calls", quantity, start, attributes: { api_key: "k1" } },
        ],
      },
    });

  const { node, visit } = useNode(DOCUMENTS, async () => {
    await signUp("acme", { plan: "starter", at_once: true, address: ["1 Old Road", "Berlin"], country: "DE" });
    await addCard("acme", "visa-4242", "tok_visa");
    await signUp("birch", { since: `${LAST_MONTH}-01` });
    await use("birch", "1000", `${LAST_MONTH}-02T00:00:00Z`);
    node.run("cycles", "close", "--customer", "birch", "--cycle", LAST_MONTH);
    const overdue = { amount: "75.00", currency: "EUR", due: daysAgo(40) };
    await node.call(of("birch", "payers/birch/openings/old-invoice"), { method: "PUT", body: overdue });
    await signUp("cedar");
    await addCard("cedar", "visa", "tok_stolen");
  });

  async function open(page, customer, allow = EVERYTHING) {
    const { path } = await node.call(of(customer, "sessions"), { body: { allow } });
    await page.goto("about:blank");
    await page.goto(node.url + path);
    await settled(page);
  }
  const figure = (page, name) => page.locator(".figures > div", { has: page.getByText(name, { exact: true }) });
  const shows = (page, name, text) => figure(page, name).filter({ hasText: text }).waitFor();
  async function finish(page, name, answer) {
    await button(page.getByRole("dialog"), name).click();
    await page.getByRole("dialog").getByText(answer).waitFor();
    await page.keyboard.press("Escape");
  }

  /** No table may hide a column, and with it a button, behind a scroll bar. */
  async function look(page, name) {
    for (const width of [375, 1280]) {
      await page.setViewportSize({ width, height: 900 });
      await settled(page);
      if (process.env.SCREENSHOTS) await page.screenshot({ path: `screenshots/${name}-${width}.png`, fullPage: true });
      assert.deepEqual(await violations(page), [], `${name}, ${width} px`);
      const clipped = await page
        .locator(".scroll")
        .evaluateAll((all) => all.filter((box) => box.scrollWidth > box.clientWidth).map((box) => box.ariaLabel));
      assert.deepEqual(clipped, [], `${name}, ${width} px`);
    }
  }

  visit("the page leads with the plan, the next payment and the credit, and sells credit once", async (page) => {
    await open(page, "acme");
    await figure(page, "Amount due").waitFor({ state: "detached" });
    assert.deepEqual((await page.locator(".figures dt").allInnerTexts()).slice(0, 3), [
      "Plan",
      "Next payment",
      "Credit left",
    ]);
    await shows(page, "Plan", "starter");
    await shows(page, "Next payment", /EUR\s20.00renewal on .*before tax/);
    await shows(page, "Credit left", /EUR\s0.00/);
    await page.getByText("visa-4242").waitFor();

    await button(page, "Buy credit…").click();
    await page.getByRole("radio", { name: /50.00/ }).check();
    await loseResponse(page, "**/self-service/credits");
    await button(page, "Pay and add credit").click();
    await page.getByText("The node did not respond").waitFor();
    await finish(page, "Pay and add credit", /EUR\s50.00 was added to your credit/);
    await use("acme", "75", new Date().toISOString());
    await shows(page, "Credit left", /EUR\s42.50/); // 50 - 75 * 0.10
    await page.getByText(/42.50 EUR expire on \d+ \w+ 20\d\d/).waitFor();
    await look(page, "own-page");
  });

  visit("a customer upgrades after a preview, edits its address and accepts an offer", async (page) => {
    await open(page, "acme");
    await button(page, "Change plan…").click();
    assert.equal(await page.getByRole("radio").count(), 2);
    await page.getByRole("radio", { name: /team/ }).check();
    await field(page.getByRole("dialog"), "Seats").fill("21");
    await page.getByText("must be from 1 to 20").waitFor();
    await field(page.getByRole("dialog"), "Seats").fill("3");
    // On the first day: (3 * 30 - 20) * 1.2. The credit pays only for usage.
    await page.getByText(/You pay EUR\s84.00 now/).waitFor();
    await look(page, "own-plan");
    await finish(page, "Confirm", /charged EUR\s84.00/);
    await shows(page, "Plan", /team3 seats/);

    await button(page, "Edit address…").click();
    await field(page, "Address, in up to 8 lines").fill("2 <b>New</b> Street\nHamburg");
    await field(page, "Postal code").fill("20457");
    await field(page, "City").fill("Hamburg");
    await finish(page, "Save address", "was saved");
    await page.getByText("20457 Hamburg").waitFor();
    await page.getByText("2 <b>New</b> Street").waitFor();

    await button(page, "Subscribe…").click();
    assert.deepEqual(await cells(page, "Prices"), [["queries", "EUR 0.02 / query"]]);
    await finish(page, "Subscribe", "You have subscribed");
    await page.getByRole("row", { name: "Vector Database subscribed" }).waitFor();
  });

  visit("a customer cancels its plan, and then keeps it", async (page) => {
    await signUp("dune", { plan: "starter", since: daysAgo(3) });
    await open(page, "dune", ["cancel"]);
    assert.equal(await page.getByRole("button", { name: /Buy|Change plan|Edit|Subscribe/ }).count(), 0);
    await button(page, "Cancel plan…").click();
    await page.getByText(/will end on .* There is nothing to pay now/).waitFor();
    await finish(page, "Cancel plan", "was cancelled");
    await shows(page, "Plan", "ends on");
    await button(page, "Keep plan…").click();
    await page.getByText("will continue").waitFor();
    await finish(page, "Keep plan", "continues");
    await shows(page, "Next payment", "renewal on");
  });

  visit("a declined card buys nothing", async (page) => {
    await open(page, "cedar");
    await button(page, "Choose a plan…").click();
    await page.getByText(/You pay EUR\s24.00 now/).waitFor();
    await finish(page, "Confirm", "Your card was declined");
    await page.getByText("can no longer be used").waitFor();
    await page.getByText("No subscriptions").waitFor();
    await button(page, "Buy credit…").click();
    await page.getByText("Add a card under").waitFor();
  });

  visit("an overdue customer sees what it owes and how to pay, and a plain link changes nothing else", async (page) => {
    await open(page, "birch", []);
    await shows(page, "Amount due", /EUR\s195.00.*overdue/); // 75 + 1000 * 0.10 * 1.2
    await button(page, "Pay by card").or(page.getByText("has the payment instructions")).waitFor();
    assert.equal(await page.getByRole("button", { name: /Buy|plan|Edit|Subscribe/ }).count(), 0);
    await look(page, "own-overdue");
  });

  visit("an operator tops up, grants a coupon, invoices and ends a customer", async (page, go) => {
    await signUp("elm");
    await go("customers/elm");
    const submit = async (opener, values, name, answer) => {
      await button(page, opener).click();
      for (const [label, value] of Object.entries(values)) await field(page.getByRole("dialog"), label).fill(value);
      await button(page, "Review").click();
      await finish(page, name, answer);
    };
    await submit("Top up…", { Amount: "25" }, "Top up", "was added");
    await page.getByRole("row", { name: /^Prepaid credit 25.00 EUR expire on/ }).waitFor();
    await submit("Grant coupon…", { Discount: "10", Description: "launch" }, "Grant coupon", "was granted");
    const { clauses } = (await node.call(of("elm", "documents"))).contracts.at(-1).document;
    assert.deepEqual([clauses.at(-1).percent, clauses.at(-1).until], ["10", monthsAgo(-1)]);
    const line = { Description: "Workshop", Quantity: "2", "Unit price": "100" };
    await submit("New invoice…", line, "Issue invoice", "Issued: elm-");
    await page.getByRole("row", { name: /one-off invoice.*240.00/ }).waitFor(); // 2 * 100 * 1.2
    await look(page, "customer");
    await submit("End customer…", { "First day": daysAgo(-40) }, "End customer", "will end on");

    await button(page, "Customer link…").click();
    await field(page, "Buy credit").check();
    await button(page, "Create one-hour link").click();
    const token = (await page.locator("dialog pre").innerText()).split("#")[1];
    assert.deepEqual((await node.call("/v1/me", { token })).token.allow, ["credits"]);
  });

  visit("a bill names its attributes, and is sent again and voided", async (page, go) => {
    // The node has no mail server, so the test stands in for those two calls.
    let resent;
    await page.route("**/v1/collection", (route) => route.fulfill({ json: { mail: true } }));
    await page.route("**/mail/failures/*", (route) => {
      resent = route.request().url().split("/").at(-1);
      return route.fulfill({ json: { verdict: "changed" } });
    });
    await go("bills/birch/birch-0001");
    await page.getByText("api_key: k1").first().waitFor();
    await button(page, "Resend…").click();
    await finish(page, "Send email", "was queued");
    const { events } = await node.call(of("birch", "feed"));
    assert.equal(resent, events.find(({ type }) => type === "bill.issued").id);

    await button(page, "Void…").click();
    await field(page, "Reason").fill("wrong address");
    await button(page, "Review").click();
    assert.deepEqual(await cells(page, "Documents"), [
      ["voiding credit note", "birch", "EUR −120.00"],
      ["reissued bill", "birch", "EUR 120.00"],
    ]);
    await finish(page, "Void bill", "Issued: birch-0002 birch-0003");
    await page.getByText(/voided EUR 120.00: wrong address/).waitFor();
    assert.equal(await button(page, "Void…").count(), 0);
  });

  visit("a dated price is shown in words, and opens in the form", async (page, go) => {
    await go("prices");
    assert.match((await cells(page, "SKUs"))[0].join(" "), /0.10 from 15 \w+ \d+: 0.12/);
    await page.getByRole("link", { name: "Change the price of calls" }).click();
    assert.equal(await field(page, "Rate in EUR").inputValue(), "0.12");
  });
});
