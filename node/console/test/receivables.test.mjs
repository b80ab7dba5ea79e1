// The receivables and revenue pages, the payment status of bills, card checkout and failed emails, against one node.
import assert from "node:assert/strict";
import { describe } from "node:test";
import { button, cells, checkLayout, daysAgo, field, useNode } from "./browser.mjs";
import { monthsAgo, skip } from "./town.mjs";

const [FIRST_MONTH, LAST_MONTH] = [2, 1].map(monthsAgo);
const IBAN = "CH9300762011623852957";

const catalogue = (name, currency, terms) => ({
  kind: "Catalogue",
  name,
  currency,
  effective: FIRST_MONTH,
  terms,
  meters: [{ id: "calls", service: "api", usage_type: "calls", scale: 0 }],
  skus: [{ id: "calls", match: { service: "api" }, unit: "calls", rate: "1" }],
});
const hierarchy = (customer, catalogue) => ({
  kind: "Hierarchy",
  customer,
  catalogue,
  cycles: { first: FIRST_MONTH, close: "manual" },
});
const DOCUMENTS = [
  catalogue("tracked", "EUR", [{ name: "standard", collect: false }]),
  catalogue("no-policy", "USD"),
  {
    kind: "Plan",
    name: "team",
    catalogue: "tracked",
    effective: `${FIRST_MONTH}-01`,
    fees: [{ id: "base", service: "platform", amount: "100", period: "month", in: "advance" }],
  },
  hierarchy("acme", "tracked"),
  hierarchy("birch", "tracked"),
  hierarchy("dune", "no-policy"),
  {
    kind: "Contract",
    customer: "birch",
    effective: FIRST_MONTH,
    bill_to: [{ name: "Birch <b>AG</b>", payment_days: 14 }],
    subscriptions: [{ id: "main", plan: "team", from: `${FIRST_MONTH}-01`, at_once: false }],
  },
];

const dayText = (day) => new Date(day).toLocaleDateString("en-GB", { dateStyle: "medium", timeZone: "UTC" });

/** A camt.053 statement with one credit of 1.00 from an unknown sender. */
function statement(index, declared) {
  const amount = (sum) => `<Amt Ccy="EUR">${sum}</Amt><CdtDbtInd>CRDT</CdtDbtInd>`;
  const balance = (code, sum) => `<Bal><Tp><CdOrPrtry><Cd>${code}</Cd></CdOrPrtry></Tp>${amount(sum)}</Bal>`;
  return `<?xml version="1.0" encoding="${declared}"?><Document><BkToCstmrStmt><Stmt><Id>${index}</Id>
    <Acct><Id><IBAN>${IBAN}</IBAN></Id></Acct>${balance("OPBD", index)}${balance("CLBD", index + 1)}
    <Ntry>${amount(1)}<Sts>BOOK</Sts><BookgDt><Dt>${daysAgo(0)}</Dt></BookgDt><AcctSvcrRef>r${index}</AcctSvcrRef>
    <NtryDtls><TxDtls><RmtInf><Ustrd>Grüße ${index}</Ustrd></RmtInf></TxDtls></NtryDtls></Ntry>
    </Stmt></BkToCstmrStmt></Document>`;
}

describe("receivables in the console", { skip }, () => {
  const ledger = (customer) => `/v1/customers/${customer}/payers/${customer}`;

  // acme owes 120 and 80 from another system. birch has bills of 100 + 20 and 100 + 50, and has paid 120 + 30.
  // dune owes 7 USD.
  const { node, visit } = useNode(DOCUMENTS, async () => {
    for (const [name, amount, days] of [
      ["old-a", "120.00", 20],
      ["old-b", "80.00", 100],
    ]) {
      await node.call(`${ledger("acme")}/openings/${name}`, { method: "PUT", body: { amount, due: daysAgo(days) } });
    }
    const usage = [
      ["birch", "20", FIRST_MONTH],
      ["birch", "50", LAST_MONTH],
      ["dune", "7", FIRST_MONTH],
    ];
    const rows = usage.map(([account, quantity, month], index) => {
      return {
        id: `r${index}`,
        account,
        service: "api",
        usage_type: "calls",
        quantity,
        start: `${month}-02T00:00:00Z`,
      };
    });
    await node.call("/v1/usage", { body: { producer: "test", rows } });
    for (const [customer, , month] of usage) {
      await node.call(`/v1/customers/${customer}/cycles/${month}/close`, { body: {} });
    }
    const receipt = { amount: "150.00", currency: "EUR", reference: "cash", items: ["birch-0001", "birch-0002"] };
    await node.call(`${ledger("birch")}/receipts`, { body: receipt });
  });
  const figures = async (page) =>
    (await page.locator(".figures > div").allInnerTexts()).map((own) => own.replace(/\s+/g, " "));
  const link = (page, name) => page.getByRole("link", { name, exact: true });

  visit("the ageing report leads to the overdue invoices, which can be filtered and paged", async (page) => {
    await link(page, "Receivables").click();
    assert.deepEqual(
      (await cells(page, "Ageing in EUR")).map((row) => row.slice(0, 3)),
      [
        ["Not overdue", "1", "120.00"],
        ["1–30 days", "1", "120.00"],
        ["31–60 days", "0", "0.00"],
        ["61–90 days", "0", "0.00"],
        ["Over 90 days", "1", "80.00"],
      ],
    );
    assert.deepEqual((await figures(page)).slice(0, 2), [
      "Open EUR 320.00 3 invoices",
      "Overdue EUR 200.00 2 invoices",
    ]);
    const debtors = (await cells(page, "Largest debtors in EUR")).map((row) => row.slice(-2));
    assert.deepEqual(debtors, [
      ["200.00", "200.00"],
      ["–", "120.00"],
    ]);
    await checkLayout(page, "ageing");

    await link(page, "2 invoices").click();
    await page.getByText("2 of 2 invoices").waitFor();
    await field(page, "Past due").selectOption("Over 90 days");
    await page.getByText("1 of 1 invoice").waitFor();
    assert.deepEqual((await cells(page, "Open invoices"))[0].slice(3), [
      dayText(daysAgo(100)),
      "100",
      "overdue",
      "EUR 80.00",
      "EUR 80.00",
    ]);

    const twoAtOnce = (route) => route.continue({ url: route.request().url().replace("page_size=50", "page_size=2") });
    await page.route("**/v1/receivables/invoices?*", twoAtOnce);
    await link(page, "Open invoices").click();
    await page.getByText("2 of 4 invoices").waitFor();
    await link(page, "Next page ›").click();
    await link(page, "dune-0001").waitFor();
    await checkLayout(page, "open-invoices");
    await link(page, "birch-0002").click();
    await page.getByText("EUR 120.00 unpaid").waitFor();
    assert.deepEqual((await figures(page)).slice(-2), [
      `Due ${dayText(daysAgo(-14))}`,
      "Payment open EUR 120.00 unpaid",
    ]);
  });

  visit("revenue is shown by month and service, with the recurring part", async (page) => {
    await link(page, "Revenue").click();
    const amounts = async (label) => (await cells(page, label)).map((row) => row.slice(1));
    // The columns are revenue, recurring revenue, and the services platform and api.
    assert.deepEqual(await amounts("Revenue by service in EUR"), [
      ["150.00", "100.00", "100.00", "50.00"],
      ["120.00", "100.00", "100.00", "20.00"],
    ]);
    // From 120 to 150 is +25%.
    assert.match((await figures(page))[0], /EUR 150.00 \+25.0 %/);
    await checkLayout(page, "revenue");
    await page.getByRole("combobox", { name: "By service" }).selectOption("recurring");
    assert.deepEqual((await amounts("Monthly recurring revenue by service in EUR"))[0], ["150.00", "100.00", "100.00"]);
  });

  visit("lists of bills show the due date and the payment status", async (page, go) => {
    const due = dayText(daysAgo(-14));
    await go("customers/birch");
    assert.deepEqual(
      (await cells(page, "Bills")).map((row) => [row[0], ...row.slice(3, 6)]),
      [
        ["birch-0002", due, "open", "EUR 150.00 EUR 120.00 unpaid"],
        ["birch-0001", due, "paid", "EUR 120.00"],
      ],
    );
    await go(`bills?cycle=${FIRST_MONTH}`);
    await page.getByRole("row", { name: new RegExp(`^birch .* paid due ${due}`) }).waitFor();
    await page.getByRole("row", { name: /^dune .* open due/ }).waitFor();
  });

  visit("a mandate takes the account holder's address", async (page, go) => {
    await go("customers/acme?tab=payments");
    await button(page, "Add method…").click();
    await page.locator("dialog [name=kind]").selectOption("debit");
    const values = { name: "giro", iban: IBAN, holder: "Acme", mandate: "M-1", signed: daysAgo(1), town: "Zürich" };
    for (const [name, value] of Object.entries(values)) await page.locator(`dialog [name=${name}]`).fill(value);
    await button(page, "Review").click();
    await page.getByText("An address needs at least a town and a country code").waitFor();
    await field(page, "Country code").fill("ch");
    await checkLayout(page, "mandate");
    await button(page, "Review").click();
    await button(page, "Add payment method").click();
    await page.getByText("The payment method was added").waitFor();
    await page.keyboard.press("Escape");
    await page.getByRole("row", { name: /^giro .*Zürich.*CH · M-1/ }).waitFor();
  });

  visit("failed emails are retried and dismissed", async (page, go) => {
    const failure = { customer: "acme", invoice_numbers: [], reason: "550 no such <mailbox>", attempts: 3 };
    const mail = (event, text) => ({ ...failure, event, text });
    let failures = [mail("evt_1", "Bill acme-0001 was issued."), mail("evt_2", "A payment was declined.")];
    const calls = [];
    await page.route(/\/v1\/mail\/failures/, (route) => {
      const [method, url] = [route.request().method(), new URL(route.request().url())];
      if (method === "GET") {
        // The first page is empty, as the API allows.
        const isFirst = !url.searchParams.has("page_token");
        const json = isFirst ? { failures: [], next_page_token: "2" } : { failures, next_page_token: "" };
        return route.fulfill({ json: { ...json, server_problem: "the password was rejected" } });
      }
      const event = url.pathname.split("/").at(-1);
      calls.push(`${method} ${event}`);
      failures = failures.filter((failure) => failure.event !== event);
      return route.fulfill({ json: { verdict: "changed" } });
    });
    await go("work");
    await page.getByText("The password was rejected").waitFor();
    await checkLayout(page, "failed-mail");
    for (const [text, opener, confirm, answer] of [
      [/was issued/, "Retry…", "Retry", "was queued"],
      [/was declined/, "Dismiss…", "Dismiss email", "was dismissed"],
    ]) {
      await button(page.getByRole("row", { name: text }), opener).click();
      await button(page, confirm).click();
      await page.getByText(answer).waitFor();
      await page.keyboard.press("Escape");
      await page.getByRole("row", { name: text }).waitFor({ state: "detached" });
    }
    assert.deepEqual(calls, ["PUT evt_1", "DELETE evt_2"]);
  });

  visit("a bank statement is decoded by its byte-order mark or its declaration", async (page, go) => {
    await go("work");
    const utf16 = (text) => Buffer.from(text, "utf16le");
    for (const [buffer, expected] of [
      [Buffer.from(statement(0, "ISO-8859-1"), "latin1"), "Grüße 0"],
      [utf16(`\ufeff${statement(1, "UTF-16")}`), "Grüße 1"],
      [utf16(statement(2, "UTF-16")).swap16(), "Grüße 2"],
      [Buffer.from(statement(3, "UTF-8"), "latin1"), "is not valid UTF-8"],
    ]) {
      await button(page, "Import statement…").click();
      await field(page, "Statement file").setInputFiles({ name: "bank.xml", mimeType: "text/xml", buffer });
      await button(page, "Review").click();
      await button(page, "Import statement").click();
      await page.getByRole("dialog").getByText(expected).waitFor();
      await page.keyboard.press("Escape");
    }
  });

  visit("a customer pays on the provider's page, and is still signed in on return", async (page) => {
    const { path } = await node.call("/v1/customers/birch/links", { body: {} });
    await page.goto(node.url + path);
    assert.equal((await cells(page, "Bills"))[0][4], "open");
    assert.equal(await button(page, "Save a card").count(), 0);

    // The sandbox has no hosted page, so the test stands in for the provider and for the checkout calls.
    const requests = [];
    let [url, state] = ["javascript:alert(1)", "open"];
    await page.route("**/v1/collection", (route) => route.fulfill({ json: { cards: true, checkout: true } }));
    await page.route("**/checkouts", (route) => {
      requests.push(route.request().postDataJSON());
      return route.fulfill({ json: { id: `cs_${requests.length}`, url, state: "open" } });
    });
    await page.route("**/hosted", (route) =>
      route.fulfill({ contentType: "text/html", body: `<a href="${requests.at(-1).return_url}">Return</a>` }),
    );
    await page.route("**/checkouts/cs_*", async (route) => {
      assert.deepEqual([route.request().method(), route.request().url().at(-1)], ["PUT", String(requests.length)]);
      const receipt = { amount: "120.00", currency: "EUR", reference: "card" };
      if (state === "complete") await node.call(`${ledger("birch")}/receipts`, { body: receipt });
      await route.fulfill({ json: { state } });
    });
    const decline = { direction: "in", state: "refused", code: "authentication_required", covers: ["birch-0002"] };
    await page.route("**/payers", async (route) => {
      const json = await (await route.fetch()).json();
      const [{ payments }] = json.payers;
      if (state === "open") payments.push({ ...payments[0], ...decline });
      await route.fulfill({ json });
    });
    await page.reload();
    await page.getByText("Your bank asked you to confirm").waitFor();
    await button(page, "Save a card").click();
    await page.getByText("returned an invalid address").waitFor();
    await page.keyboard.press("Escape");

    url = `${node.url}/hosted`;
    await button(page, "Save a card").click();
    await link(page, "Return").click();
    await page.getByText("The checkout was not completed").waitFor();
    await checkLayout(page, "checkout");

    state = "complete";
    await button(page, "Pay by card").click();
    await link(page, "Return").click();
    await page.getByText("Your payment was submitted").waitFor();
    await page.getByText("No open bills").waitFor();
    await page.getByRole("row", { name: /^birch-0002 .* paid/ }).waitFor();
    assert.equal(await button(page, "Pay by card").count(), 0);
    assert.deepEqual(requests.slice(1), [
      { purpose: "save", return_url: `${node.url}/c/` },
      { purpose: "pay", currency: "EUR", return_url: `${node.url}/c/` },
    ]);
  });
});
