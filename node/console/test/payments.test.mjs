// A clerk and a customer who pays, against one node and the sandbox. SCREENSHOTS=1 keeps a picture of each new page.
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { after, before, describe, test } from "node:test";
import { picture } from "./pictures.mjs";
import { launch, monthsAgo, newPage, openNode, settled, skip, violations } from "./town.mjs";

const IBAN = "DE89370400440532013000";
const daysAgo = (days) => new Date(Date.now() - days * 86_400_000).toISOString().slice(0, 10);
const button = (page, name) => page.getByRole("button", { name, exact: true });
const row = (page, table, name) => page.getByRole("group", { name: table }).getByRole("row", { name });

const catalogue = (name, terms) => ({
  ...{ kind: "Catalogue", name, currency: "EUR", effective: monthsAgo(1), terms },
  meters: [{ id: "calls", service: "api", usage_type: "calls", scale: 0 }],
  skus: [{ id: "calls", match: { service: "api" }, unit: "calls", rate: "1" }],
});
const hierarchy = (customer, catalogue) => ({
  ...{ kind: "Hierarchy", customer, catalogue },
  ...{ accounts: [], cycles: { first: monthsAgo(1), close: "manual" } },
});
const DOCUMENTS = [
  catalogue("booked", [
    { name: "standard", retry: ["3d", "15d"], notice: "1d", steps: [{ id: "reminded", after: "4d" }] },
  ]),
  catalogue("plain"),
  ...["acme", "birch", "cedar"].map((own) => hierarchy(own, "booked")),
  hierarchy("dune", "plain"),
];

/** A statement with one entry, whose text names no bill. */
function statement(sum) {
  const amount = (own) => `<Amt Ccy="EUR">${own}</Amt><CdtDbtInd>CRDT</CdtDbtInd>`;
  const balance = (code, own) => `<Bal><Tp><CdOrPrtry><Cd>${code}</Cd></CdOrPrtry></Tp>${amount(own)}</Bal>`;
  const xml = `<Document><BkToCstmrStmt><Stmt><Id>1</Id><Acct><Id><IBAN>${IBAN}</IBAN></Id></Acct>
    ${balance("OPBD", 0)}${balance("CLBD", sum)}<Ntry>${amount(sum)}<Sts>BOOK</Sts>
    <BookgDt><Dt>${daysAgo(0)}</Dt></BookgDt><AcctSvcrRef>r1</AcctSvcrRef><NtryDtls><TxDtls>
    <RmtInf><Ustrd>with thanks</Ustrd></RmtInf></TxDtls></NtryDtls></Ntry></Stmt></BkToCstmrStmt></Document>`;
  return { name: "statement.xml", mimeType: "text/xml", buffer: Buffer.from(xml) };
}

describe("payments in the console", { skip }, () => {
  let town, browser;
  const books = (customer) => `/v1/customers/${customer}/payers/${customer}`;
  const payer = async (customer) => (await town.call(books(customer))).payers[0];
  const put = (customer, path, body) => town.call(`${books(customer)}/${path}`, { method: "PUT", body });

  before(async () => {
    [town, browser] = await Promise.all([openNode(), launch()]);
    writeFileSync(`${town.folder}/all.yaml`, DOCUMENTS.map((own) => JSON.stringify(own)).join("\n---\n"));
    town.run("apply", "-f", `${town.folder}/all.yaml`);
    await put("acme", "openings/old-a", { amount: "120.00", due: daysAgo(20) });
    await put("acme", "openings/old-b", { amount: "80.00", due: daysAgo(2) });
    const usage = { id: "1", account: "birch", service: "api", usage_type: "calls", quantity: "50" };
    await town.call("/v1/usage", {
      body: { producer: "p", rows: [{ ...usage, start: `${monthsAgo(1)}-02T00:00:00Z` }] },
    });
    town.run("cycles", "close", "--customer", "birch", "--cycle", monthsAgo(1));
  });
  after(() => Promise.all([browser?.close(), town?.close()]));

  /** A test on a page that has opened an address. */
  const visit = (name, start, story) =>
    test(name, { timeout: 60_000 }, async () => {
      const page = await newPage(browser, town);
      await page.goto(town.url + (await start()));
      await page.getByRole("navigation").waitFor();
      try {
        await story(page, (address) => page.goto(`${town.url}/#/${address}`));
        assert.deepEqual(page.faults, []);
      } finally {
        await page.context().close();
      }
    });
  const clerk = () => `/#token=${town.token}`;
  const linkOf = async (customer) => (await town.call(`/v1/customers/${customer}/links`, { body: {} })).path;

  async function look(page, name) {
    for (const [width, colorScheme] of [
      [360, "dark"],
      [1440, "light"],
    ]) {
      await Promise.all([page.setViewportSize({ width, height: 900 }), page.emulateMedia({ colorScheme })]);
      await settled(page);
      assert.deepEqual(await violations(page), [], `${name}, ${width} px`);
      if (process.env.SCREENSHOTS) await page.screenshot({ path: `screenshots/${name}-${width}.png`, fullPage: true });
    }
  }

  /** Opens a form, fills and reviews it if it has fields, confirms, and waits for the answer. */
  async function submit(opener, fields, confirm, answer) {
    const dialog = opener.page().getByRole("dialog");
    await opener.click();
    for (const [name, value] of Object.entries(fields ?? {})) await dialog.locator(`[name=${name}]`).fill(value);
    if (fields) await button(dialog, "Review").click();
    await button(dialog, confirm).click();
    await dialog.getByText(answer).waitFor();
    await dialog.press("Escape");
  }

  visit(
    "a clerk books cash once although an answer is lost, holds, writes off and collects",
    clerk,
    async (page, go) => {
      await go("customers/acme?tab=payments");
      await button(page, "Record payment…").click();
      await page.getByLabel("Amount").fill("30");
      await button(page, "Review").click();
      assert.deepEqual((await payer("acme")).payments, []);
      await page.route("**/receipts", async (route) => (await route.fetch(), route.abort()), { times: 1 });
      await button(page, "Record payment").click();
      await page.getByText("The node did not respond").waitFor();
      await button(page, "Record payment").click();
      await page.getByText("The payment was recorded").waitFor();
      await page.keyboard.press("Escape");
      assert.equal((await payer("acme")).balances[0].balance, "170.00");

      await submit(button(page, "Place hold…"), { reason: "they have called" }, "Place hold", "was placed");
      await submit(button(page, "Add method…"), { name: "visa", token: "tok_visa" }, "Add payment method", "was added");
      await row(page, "Payment methods of acme", /visa/).waitFor();
      await look(page, "payments");
      await picture(page, "payments");

      await submit(button(row(page, "Open items", /old-b/), "Write off…"), null, "Write off", "old-b was written off");
      await row(page, "Open items", /old-b/).waitFor({ state: "detached" });
      await submit(button(page, "Release…"), null, "Release", "was released");
      while ((await payer("acme")).balances[0].balance !== "0.00") await page.waitForTimeout(50);
      await go("events?tab=feed&type=payment.*");
      await row(page, "Event feed", /90.00 EUR is received/).waitFor();
      await look(page, "feed");

      await go("customers/dune?tab=payments");
      await page.getByText("To collect them, add a collection policy to the catalogue").waitFor();
    },
  );

  visit("a clerk places money of a statement, and sends it back in a file", clerk, async (page, go) => {
    await put("cedar", "instruments/giro", { kind: "transfer", iban: IBAN, holder: "Cedar" });
    await go("work");
    await page.getByText("No exceptions need attention").waitFor();
    await button(page, "Import statement…").click();
    await page.getByLabel("Statement file (camt.053)").setInputFiles(statement("45.00"));
    await button(page, "Review").click();
    await button(page, "Import statement").click();
    await page.getByText("1 unmatched, now in the exception queue").waitFor();
    await page.keyboard.press("Escape");
    await button(page, "Match…").waitFor();
    await look(page, "work");
    await submit(button(page, "Match…"), { customer: "cedar" }, "Match entry", "was matched");

    await go("customers/cedar?tab=payments");
    await submit(button(page, "Refund cash…"), {}, "Refund cash", "was scheduled");
    await go("work");
    await button(page, "Create file…").click();
    await page.getByLabel("Account holder").fill("Reckoner");
    await page.getByLabel("IBAN").fill("DE02120300000000202051");
    await button(page, "Review").click();
    await button(page, "Create file").click();
    assert.match(
      await page.getByRole("dialog").locator(".notice").innerText(),
      /contains 1 payment totalling EUR\s45\.00/,
    );
    const [file] = await Promise.all([page.waitForEvent("download"), button(page, "Download").click()]);
    assert.match((await (await file.createReadStream()).toArray()).join(""), new RegExp(`45\\.00.*${IBAN}`, "s"));

    await go("events?tab=endpoints");
    await submit(button(page, "New endpoint…"), { name: "erp", url: "http://127.0.0.1:9/" }, "Add endpoint", /^whsec_/);
    await row(page, "Webhook endpoints", /erp/).waitFor();
    assert.doesNotMatch(await page.content(), /whsec_/);
    await look(page, "endpoints");
    await submit(button(page, "Remove…"), null, "Remove", "was removed");
  });

  const reader = async () =>
    `/#token=${(await town.call("/v1/tokens", { body: { name: "reader", grant: { roles: ["reader"] } } })).text}`;
  visit("a reader sees the books and can change nothing", reader, async (page, go) => {
    await go("customers/birch?tab=payments");
    await row(page, "Open items", /birch-0001/).waitFor();
    await settled(page);
    assert.deepEqual(await page.locator("main").getByRole("button").allTextContents(), ["Statement…"]);
  });

  visit(
    "a customer pays its bill, with its second card",
    () => linkOf("birch"),
    async (page) => {
      await row(page, "Open bills", /birch-0001/).waitFor();
      assert.equal(await button(page, "Pay now…").count(), 0);
      await put("birch", "instruments/old", { kind: "card", token: "tok_no_funds" });
      await page.reload();
      await submit(button(page, "Pay now…"), null, "Pay EUR 50.00", "was declined");
      await town.call(`${books("birch")}/instruments/old`, { method: "DELETE" });
      await put("birch", "instruments/new", { kind: "card", token: "tok_good" });
      await row(page, "Statement", /declined/).waitFor();
      await look(page, "own-books");
      await submit(button(page, "Pay now…"), null, "Pay EUR 50.00", "was received");
      await page.getByText("No open bills").waitFor();
      const rows = await row(page, "Statement", /birch-0001/).allInnerTexts();
      assert.deepEqual(
        rows.map((own) => /settled|declined|received/.exec(own)[0]),
        ["settled", "declined", "received"],
      );

      await page.goto("about:blank");
      await page.goto(town.url + (await linkOf("dune")));
      await settled(page);
      assert.doesNotMatch(await page.locator("main").innerText(), /Balance|Open bills|Statement/);
    },
  );
});
