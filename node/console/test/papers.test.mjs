// Printed bills and exports of the demo's town, read by programs of others where these are installed.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { after, before, test } from "node:test";
import { picture } from "./pictures.mjs";
import { BROWSER, installed, launch, missingTool, monthsAgo, newPage, openTown, skip, violations } from "./town.mjs";

const [cycle, folder] = [monthsAgo(2), mkdtempSync(`${tmpdir()}/papers-`)];
const run = (program, ...words) => execFileSync(program, words, { encoding: "utf8", stdio: "pipe" });
const lacks = (program) => !installed(program) && missingTool(`there is no ${program} on the path`);
const manifest = (out) => JSON.parse(readFileSync(`${out}/manifest.json`, "utf8"));

let town,
  exports = 0;
before(async () => (town = await openTown(12)));
after(() => (rmSync(folder, { recursive: true }), town?.close()));

function exported(...words) {
  const out = `${folder}/${++exports}`;
  town.run("export", ...words, "--cycle", cycle, "--out", out);
  return out;
}

/** What the cycle's bills come to, as the list of each customer has them. */
async function payable() {
  const { customers } = await town.call("/v1/customers");
  const lists = await Promise.all(
    customers.map((own) => town.call(`/v1/customers/${own.customer}/bills?cycle=${cycle}`)),
  );
  return (
    lists.flatMap((own) => own.bills).reduce((sum, bill) => sum + Math.round(100 * bill.payable), 0) / 100
  ).toFixed(2);
}

const printed = async (number) =>
  (await town.fetch(`/v1/customers/acme/bills/${number}`, { headers: { accept: "text/html" } })).text();

test("a printed bill is one file with both parties, whose sums add up", { skip }, async () => {
  writeFileSync(`${folder}/bill.html`, await printed("acme-0001"));
  const browser = await launch();
  try {
    const [page, requests] = [
      await newPage(browser, town, { offline: true, viewport: { width: 794, height: 760 } }),
      [],
    ];
    page.on("request", (own) => requests.push(own.url()));
    await page.goto(`file://${folder}/bill.html`);
    assert.equal(requests.length, 1);
    assert.match(
      await page.locator(".parties").innerText(),
      /Example Cloud Ltd[^]*IE1234567T[^]*Acme SARL[^]*FR\d{9}[^]*acme-0001/,
    );
    const cents = async (rows) =>
      (await page.locator(`table >> nth=0 >> ${rows} td`).allInnerTexts()).reduce(
        (sum, own) => sum + Number(own.replace(/[^\d-]/g, "")),
        0,
      );
    const { detail } = (await town.call("/v1/customers/acme/bills/acme-0001")).bills[0];
    assert.deepEqual(
      [await cents("tr:not([class])"), await cents("tr.total")],
      Array(2).fill(Math.round(100 * detail.payable)),
    );
    assert.deepEqual(await violations(page), []);
    await picture(page, "printed");
  } finally {
    await browser.close();
  }
});

test(
  "its PDF from a browser has the number, the count of pages and the head of the table",
  { skip: skip || lacks("pdftotext") },
  () => {
    town.run(
      "bills",
      "print",
      "--customer",
      "acme",
      "--bill",
      "acme-0001",
      "--out",
      `${folder}/bill.pdf`,
      "--browser",
      BROWSER,
    );
    const pages = run("pdftotext", "-layout", `${folder}/bill.pdf`, "-").split("\f").slice(0, -1);
    assert.ok(pages.length > 1);
    pages.forEach((page, at) =>
      assert.match(page, new RegExp(`acme-0001 · [0-9a-f]{16} +${at + 1} ?/ ?${pages.length}`)),
    );
    pages.slice(1).forEach((page) => assert.match(page, /Account +Description +Quantity/));
  },
);

test("the Python package gets the same PDF and e-invoices as any HTTP client", async () => {
  const script = `
import sys, pathlib
sys.path.insert(0, "../../client/python/src")
from reckoner import Reckoner
acme, folder = Reckoner(*sys.argv[1:3]).customer("acme"), pathlib.Path(sys.argv[3])
(folder / "pdf").write_bytes(acme.invoice_pdf("acme-0001"))
(folder / "factur-x").write_bytes(acme.invoice_pdf("acme-0001", factur_x=True))
(folder / "ubl").write_bytes(acme.invoice_xml("acme-0001"))
(folder / "cii").write_bytes(acme.invoice_xml("acme-0001", "cii"))`;
  run("python3", "-B", "-c", script, town.url, town.token, folder);
  const marks = { pdf: "%PDF", "factur-x": "factur-x.xml", ubl: "<Invoice", cii: "<rsm:CrossIndustryInvoice" };
  for (const [format, mark] of Object.entries(marks)) {
    const answer = await town.fetch(`/v1/customers/acme/bills/acme-0001/print?format=${format}`);
    const bytes = Buffer.from(await answer.arrayBuffer());
    assert.ok(bytes.includes(mark) && bytes.equals(readFileSync(`${folder}/${format}`)), format);
  }
});

test("a move of house changes no bill that is issued", async () => {
  const before = await printed("acme-0003");
  const contract = (await town.call("/v1/customers/acme/documents")).contracts[0].document;
  const moved = {
    ...contract,
    effective: monthsAgo(1),
    starts: contract.effective,
    bill_to: [{ name: "Acme <b>SAS</b>", payment_days: 0 }],
  };
  moved.clauses.find((own) => own.id === "programme").starts = contract.effective;
  await town.call("/v1/customers/acme/profile", { method: "PATCH", body: { name: "Acme <b>SAS</b>" } });
  await town.call("/v1/customers/acme/contract", { method: "PUT", body: moved });
  await town.call(`/v1/customers/acme/cycles/${monthsAgo(1)}/close`, { body: {} });
  assert.equal(await printed("acme-0003"), before);
  assert.match(await printed("acme-0004"), /Acme &lt;b&gt;SAS.*<dt>Date<\/dt><dd>([\d-]+)<.*<dt>Due<\/dt><dd>\1</);
});

test("the same cycle gives the same bytes, from the command line and from a node", async () => {
  for (const format of ["csv", "parquet"]) {
    const [one, other] = [1, 2].map(() => manifest(exported("focus", "--format", format)));
    assert.deepEqual([one, one.payable.USD, one.files.length], [other, await payable(), 4]);
  }
  for (const out of ["focus", "usage", "bills", "lines"].map((own) => exported(own))) {
    for (const name of readdirSync(out).filter((own) => own.endsWith(".csv"))) {
      const answer = await town.fetch(`/v1/exports/${cycle}/${name.slice(0, -4).replaceAll("_", "-")}`);
      assert.equal(await answer.text(), readFileSync(`${out}/${name}`, "utf8"));
    }
  }
});

test("the FOCUS toolkit finds no error", { skip: lacks("focus-toolkit") }, () => {
  const out = exported("focus");
  run("focus-toolkit", "validate-bundle", "--directory", out);
  for (const { name } of manifest(out).files)
    run("focus-toolkit", "validate", "--dataset", name.slice(0, -4).replaceAll("_", "-"), `${out}/${name}`);
});

test("DuckDB sums Parquet and CSV to what is payable", { skip: lacks("duckdb") }, async () => {
  const sum = (table) => run("duckdb", "-csv", "-noheader", "-c", `select sum(BilledCost) from ${table}`).trim();
  const csv = `read_csv('${exported("focus")}/cost_and_usage.csv', types = {'BilledCost': 'DECIMAL(38,12)'})`;
  assert.deepEqual(
    [sum(`'${exported("focus", "--format", "parquet")}/*.parquet'`), sum(csv)],
    Array(2).fill(`${await payable()}0000000000`),
  );
});

test("hledger reads its journal", { skip: lacks("hledger") }, async () => {
  const journal = `${exported("hledger")}/bills.journal`;
  run("hledger", "-f", journal, "check", "accounts");
  assert.match(run("hledger", "-f", journal, "balance", "Receivable"), new RegExp(` ${await payable()} USD +Assets`));
});

test("beancount reads two journals in one file", { skip: lacks("bean-check") }, () => {
  const month = readFileSync(`${exported("beancount")}/bills.beancount`, "utf8");
  writeFileSync(`${folder}/year.beancount`, month + month);
  run("bean-check", `${folder}/year.beancount`);
});
