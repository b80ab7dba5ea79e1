// Every page at three widths in both colours, what each role sees, and some stories, against `reckoner demo --stay`.
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import { checkPictures, picture, writesPictures } from "./pictures.mjs";
import { launch, monthsAgo, newPage, openTown, settled, skip, violations } from "./town.mjs";

const CUSTOMERS = writesPictures ? 300 : 24;

/** Each width and each colour is checked by axe-core; SCREENSHOTS=1 keeps a picture of all six pairs. */
const LOOKS = [
  [1440, "light"],
  [360, "dark"],
  [3840, "light"],
  [1440, "dark"],
  [360, "light"],
  [3840, "dark"],
];
const PAGES = {
  bills: ["bills", /Total so far/],
  closed: [`bills?cycle=${monthsAgo(2)}&order=growth`, /Billed/],
  bill: ["bills/acme/acme-0001?q=transfer&line=8", /catalogue cloud, version 1/],
  estimate: [`estimates/acme/${monthsAgo(0)}`, /Estimated total/],
  "month-end": [`month-end?month=${monthsAgo(2)}`, /All balances reconcile/],
  prices: ["prices", /0\.09 up to 1\s024/],
  change: ["prices/change?catalogue=cloud", /Preview effect/],
  customers: ["customers?q=a", /acme/],
  customer: ["customers/acme", /acme-0003/],
  contract: ["customers/acme?tab=contract", /partner programme/],
  sales: [`customers/dbco?tab=sales&month=${monthsAgo(2)}`, /before commission/],
  usage: [`usage?customer=acme&meter=requests&from=${monthsAgo(1)}-01`, /acme-web/],
  events: ["events", /UNKNOWN_METER/],
  api: ["api?call=Bills.Estimate", /Send request/],
  cluster: ["cluster", /3 of 3/],
  jobs: ["jobs?job=prices", /register catalogue cloud/],
  access: ["access", /visitor/],
};

const button = (page, name) => page.getByRole("button", { name, exact: true });
const digits = (text) => text.replace(/[^\d.]/g, "");

test("the pictures show this console", checkPictures);

describe("the console", { skip }, () => {
  let town, browser;
  before(async () => ([town, browser] = await Promise.all([openTown(CUSTOMERS), launch()])));
  after(() => Promise.all([browser?.close(), town?.close()]));

  /** A test on a page that is signed in. */
  const visit = (name, story, token) =>
    test(name, async () => {
      const page = await newPage(browser, town);
      await page.goto(`${town.url}/#token=${(await token?.()) ?? town.token}`);
      await page.getByRole("navigation").waitFor();
      const go = async (address) => (await page.goto(`${town.url}/#/${address}`), settled(page));
      try {
        await story(page, go);
        assert.deepEqual(page.faults, []);
      } finally {
        await page.context().close();
      }
    });

  async function look(page, name) {
    const found = [];
    for (const [at, [width, colorScheme]] of LOOKS.slice(0, process.env.SCREENSHOTS ? 6 : 3).entries()) {
      await Promise.all([
        page.setViewportSize({ width, height: width > 2000 ? 2160 : 900 }),
        page.emulateMedia({ colorScheme }),
      ]);
      await settled(page);
      if (at < 2) found.push(...(await violations(page)).map((own) => `${name}, ${width} px, ${colorScheme}: ${own}`));
      else assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth));
      if (process.env.SCREENSHOTS) await page.screenshot({ path: `screenshots/${name}-${width}-${colorScheme}.png` });
    }
    await Promise.all([
      page.setViewportSize({ width: 1440, height: 900 }),
      page.emulateMedia({ colorScheme: "light" }),
    ]);
    return found;
  }

  visit("every page loads, fits its window and is accessible", async (page, go) => {
    const found = [];
    for (const [name, [address, text]] of Object.entries(PAGES)) {
      await go(address);
      await page.locator("main", { hasText: text }).waitFor();
      assert.deepEqual(await page.getByRole("alert").allTextContents(), [], name);
      if (["bills", "bill", "usage"].includes(name)) await picture(page, name);
      found.push(...(await look(page, name)));
    }
    assert.deepEqual(found, []);
  });

  // Other files test these pages. Their pictures need the demo's data.
  if (writesPictures) {
    visit("the pictures of receivables, revenue and the price form", async (page, go) => {
      for (const name of ["receivables", "revenue"]) {
        await go(name);
        await picture(page, name);
        assert.deepEqual(await look(page, name), []);
      }
      await go("prices/price?catalogue=cloud&sku=transfer");
      await page.getByLabel("Rate in USD").first().fill("0.10");
      await button(page, "Preview effect").click();
      await button(page, "Apply…").waitFor({ timeout: 120_000 });
      await picture(page, "effect");
    });
  }

  visit("a line opens into why it is so, and leads to its price and its counter", async (page, go) => {
    await page.keyboard.press("/");
    await page.keyboard.type("acme-0002");
    await page.getByRole("link", { name: "acme-0002" }).waitFor();
    await page.keyboard.press("Enter");
    await page.getByRole("button", { name: "transfer, tier 1" }).first().click();
    await page.getByText(/GB of transfer at 0\.09 each/).waitFor();

    // The address holds the open line, also for a new tab.
    const other = await page.context().newPage();
    await other.goto(page.url());
    await other.getByRole("link", { name: "catalogue cloud, version 1" }).click();
    await other.getByText("above that (graduated)").waitFor();

    const counted = /quantity: (\d+)/.exec(await page.locator(".sources").innerText())[1];
    await page.getByRole("link", { name: "usage by day" }).click();
    assert.equal(digits(await page.getByRole("group", { name: "Totals" }).locator("td.number").innerText()), counted);
    await go("bills/acme/acme-9999");
    assert.match(await page.getByRole("alert").innerText(), /has no bill acme-9999/);
  });

  visit("a price change shows its effect before it can be applied", async (page, go) => {
    await go("prices/change?catalogue=cloud");
    const [editor, cycle] = [page.getByLabel("Documents (YAML or JSON)"), monthsAgo(1)];
    const text = await editor.inputValue();
    await editor.fill(text.replace('rate: "0.042"', "rate: cheap"));
    await button(page, "Preview effect").click();
    assert.match(await page.getByRole("alert").innerText(), /Line \d+.*cheap/);
    assert.equal(await button(page, "Apply…").count(), 0);

    // acme pays 90 percent of the list for compute, and 20 percent tax on that.
    await editor.fill(text.replace('rate: "0.042"', 'rate: "0.052"'));
    await button(page, "Preview effect").click();
    const { lines } = (await town.call(`/v1/customers/acme/estimate?cycle=${cycle}`)).bills[0].detail;
    const hours = lines
      .filter((own) => own.sku === "compute" && own.rate === "0.042")
      .reduce((sum, own) => sum + Number(own.quantity), 0);
    const shown = await page
      .getByRole("row", { name: /^acme / })
      .locator(".strong")
      .innerText();
    assert.ok(
      hours > 0 && Math.abs(Number(digits(shown)) - hours * 0.01 * 0.9 * 1.2) <= 0.011,
      `${shown} for ${hours} hours`,
    );
    assert.deepEqual(await look(page, "effect"), []);

    // One version of each of the two catalogues.
    assert.equal((await town.call("/v1/catalogues")).versions.length, 2);
    await button(page, "Apply…").click();
    await button(page, "Apply").click();
    await page.getByText(/The documents (were|are being) applied/).waitFor();
    await go("prices");
    await page.getByRole("row", { name: "skus[compute].rate 0.042 0.052" }).waitFor();
  });

  visit("with more customers than a page reads, the totals of all come from the shards", async (page, go) => {
    const cycle = monthsAgo(2);
    const { rows } = await town.call(`/v1/cycles/${cycle}?page_size=500`);
    const cents = rows.filter((own) => own.currency === "USD").map((own) => Math.round(100 * own.billed));
    const hasMore = (route) => route.fulfill({ json: { rows: [], next_page_token: "z" } });
    await page.route(/\/v1\/(cycles\/[\d-]+|documents\/effect)\?/, hasMore);

    await go(`bills?cycle=${cycle}`);
    const shown = await page.locator(".card .figures .value", { hasText: "USD" }).innerText();
    assert.equal(digits(shown), (cents.reduce((sum, own) => sum + own) / 100).toFixed(2));
    assert.deepEqual(await look(page, "all customers"), []);

    await go("prices/change?catalogue=cloud");
    const editor = page.getByLabel("Documents (YAML or JSON)");
    await editor.fill((await editor.inputValue()).replace(/rate: "0.0[45]2"/, 'rate: "9"'));
    await button(page, "Preview effect").click();
    await page
      .getByText(/^[1-9]\d* paying more, 0 paying less/)
      .first()
      .waitFor();
  });

  test("a later version of a plan shows what it costs the subscribers whom it is for", async () => {
    const fee = {
      id: "base",
      name: "Business plan",
      service: "platform",
      amount: "500",
      period: "month",
      in: "advance",
    };
    const plan = { kind: "Plan", name: "business", catalogue: "cloud", effective: `${monthsAgo(-2)}-01`, fees: [fee] };
    const effect = async (audience) => {
      const body = { ...plan, for: audience, allowances: [{ id: "compute", units: "10000" }] };
      const { rows } = await town.call(`/v1/documents/effect?cycle=${monthsAgo(1)}`, { body });
      assert.ok(rows.length > 0 && rows.every((own) => !own.problem), JSON.stringify(rows));
      const causes = rows.flatMap((own) => own.because).filter((own) => own.what === "subscription main/1");
      return [...new Set(causes.map((own) => Number(own.difference)))];
    };

    // The fee was 490.
    assert.deepEqual([await effect("all"), await effect("renewal"), await effect("new")], [[10], [10], []]);
  });

  visit("a contract's draft is applied as it stands, and outlives a look at another page", async (page, go) => {
    await go("prices/change?customer=acme");
    const editor = page.getByLabel("Documents (YAML or JSON)");

    // The page is left before the browser has drawn the change, as on a busy machine.
    await editor.evaluate((field) => {
      field.value = field.value.replace('percent: "10"', 'percent: "15"');
      field.dispatchEvent(new Event("input"));
      location.hash = "#/customers";
      dispatchEvent(new Event("hashchange"));
    });
    await editor.waitFor({ state: "detached" });
    await page.goBack();
    assert.match(await editor.inputValue(), /percent: "15"/);
    await button(page, "Preview effect").click();
    await page.getByRole("row", { name: "clauses[programme].percent 10 15" }).waitFor();
    await button(page, "Apply…").click();
    await button(page, "Apply").click();
    await page.getByText("The documents were applied").waitFor();
  });

  visit("a refund is checked, shown before it is issued, and then stands on its bill", async (page, go) => {
    await go("bills/birch-foods/birch-foods-0003");
    await button(page, "Credit note…").click();
    await page.getByLabel(/^Amount/).fill("1000000");
    await page.getByLabel(/^Reason/).fill("outage");
    await button(page, "Review").click();
    assert.match(await page.getByRole("alert").innerText(), /You can credit at most .* on this bill/);
    await page.getByLabel(/^Amount/).fill("11.90");
    await button(page, "Review").click();
    await button(page, "Issue credit note").click();
    await page.getByText("was issued for USD 11.90").waitFor();
    await page.keyboard.press("Escape");
    await page.getByText("credited USD 11.90: outage").waitFor();
    const printed = await (await town.fetch("/v1/customers/birch-foods/bills/birch-foods-0004/print")).text();
    assert.match(printed, /Credit note.*birch-foods-0003.*19 % of -10\.00<.*>-1\.90</s);
  });

  visit("what is refused is listed, by whichever way it came", async (page, go) => {
    const row = {
      id: "row",
      account: "nobody",
      service: "s",
      usage_type: "u",
      quantity: "1",
      start: new Date().toISOString(),
    };
    await town.fetch("/v1/usage", { body: { producer: "by-hand", rows: [row] } });
    await go("events");
    await button(page, "Send usage event…").click();
    await page.getByRole("textbox", { name: "Account" }).fill("acme-web");
    await page.getByRole("textbox", { name: "Meter" }).fill("computee");
    await button(page, "Send").click();
    await page.getByRole("alert").waitFor();
    await page.keyboard.press("Escape");
    await page.getByRole("row", { name: /console .*UNKNOWN_METER/ }).waitFor();
    await page.getByRole("row", { name: /by-hand .*UNKNOWN_ACCOUNT/ }).waitFor();
  });

  visit("a month is closed, and comes to what it was estimated at", async (page, go) => {
    await go(`bills?cycle=${monthsAgo(1)}`);
    const estimated = digits(await page.locator(".value").first().innerText());
    await page.getByRole("button", { name: /^Close / }).click();
    assert.deepEqual(await violations(page), []);
    await button(page, "Issue bills").click();
    await page.getByText(`Closed ${CUSTOMERS + 1} of ${CUSTOMERS + 1} customers`).waitFor();
    await page.keyboard.press("Escape");
    await page.getByText("Billed", { exact: true }).waitFor();
    assert.equal(digits(await page.locator(".value").first().innerText()), estimated);

    await button(page, "Export…").click();
    const [file] = await Promise.all([page.waitForEvent("download"), button(page, "Download").click()]);
    assert.equal(file.suggestedFilename(), `${monthsAgo(1)}-bills.csv`);
    const [header, ...rows] = (await (await file.createReadStream()).toArray())
      .join("")
      .trim()
      .split("\n")
      .map((own) => own.split(","));
    const cents = rows.reduce((sum, row) => sum + Math.round(100 * row[header.indexOf("payable")]), 0);
    assert.equal((cents / 100).toFixed(2), estimated);
  });

  visit("a seller's link shows its statements, its payouts and the sales behind them", async (page) => {
    await page.goto(town.url + (await town.call("/v1/customers/dbco/links", { body: {} })).path);
    await page
      .getByRole("row", { name: /Payout .*paid/ })
      .first()
      .waitFor();
    const { bills } = await town.call(`/v1/customers/dbco/bills?cycle=${monthsAgo(2)}`);
    await page.getByRole("link", { name: "Sales", exact: true }).click();
    await page.getByLabel("Month").selectOption(monthsAgo(2));
    const collected = digits(await page.locator(".figures .value").innerText());
    // The commission is 20%, and its tax 23%.
    assert.ok(collected > 0 && Math.abs(collected * (1 - 0.2 * 1.23) + Number(bills[0].payable)) < 0.011, collected);
    assert.equal(await page.getByRole("group", { name: "Sales" }).getByRole("link").count(), 0);
    assert.deepEqual(await look(page, "seller"), []);
  });

  visit("a customer's link opens its own page and no other, until it is revoked", async (page, go) => {
    await go("customers/acme");
    await button(page, "Customer link…").click();
    await button(page, "Create link").click();
    const link = await page.locator("dialog pre").innerText();
    const [token, own] = [link.split("#")[1], await newPage(browser, town)];
    await own.goto(link);
    await own.getByRole("heading", { name: "Acme SARL" }).waitFor();
    await own.getByRole("link", { name: "View estimate" }).first().waitFor();
    assert.ok(!own.url().includes(token));
    assert.deepEqual(await look(own, "own"), []);
    await picture(own, "customer", { clip: { x: 0, y: 0, width: 1440, height: 680 } });

    const [printed] = await Promise.all([own.waitForEvent("popup"), button(own, "Print").first().click()]);
    await printed.getByText("Amount due").waitFor();
    const [pdf] = await Promise.all([own.waitForEvent("download"), button(own, "PDF").first().click()]);
    assert.match(pdf.suggestedFilename(), /^acme-\d+\.pdf$/);
    await own.getByRole("link", { name: "acme-0001" }).first().click();
    await own.getByRole("button", { name: "transfer, tier 1" }).first().click();
    await own.getByRole("link", { name: "usage by day" }).click();
    await own.getByRole("group", { name: "Totals" }).waitFor();
    assert.deepEqual([own.faults, await own.getByRole("alert").count()], [[], 0]);

    // Every call that names a customer or reads several.
    const { paths } = await town.call("/v1/openapi.json");
    const values = {
      customer: "birch-foods",
      number: "birch-foods-0001",
      cycle: monthsAgo(2),
      line: 1,
      dataset: "bills",
      name: "cloud",
      account: "birch-foods",
      job: "prices",
    };
    for (const [path, { get }] of Object.entries(paths).filter(
      ([path, own]) => own.get && !/me$|authority|changes|collection$|availability$/.test(path),
    )) {
      const filled =
        path.replace(/{(\w+)}/g, (_, name) => values[name]) + (path.endsWith("/usage") ? "?meter=compute" : "");
      assert.equal((await town.fetch(filled, { token })).status, get["x-roles"].includes("customer") ? 404 : 403, path);
      await new Promise((wake) => setTimeout(wake, 40));
    }

    town.run("token", "revoke", (await town.call("/v1/me", { token })).token.name);
    const status = async () => (await town.fetch("/v1/customers/acme/bills", { token })).status;
    for (let tries = 0; tries < 300 && (await status()) !== 401; tries++) await own.waitForTimeout(200);
    assert.equal(await status(), 401);
    await own.getByText("This link is no longer valid").waitFor();
    const audit = JSON.stringify(await town.call("/v1/audit?page_size=10000"));
    assert.ok(
      audit.includes("Access.CreateLink") &&
        ![audit, town.log, town.output].some((own) => own.includes(token.slice(-30))),
    );
    await own.context().close();
  });

  const ROLES = {
    reader: "Bills Receivables Revenue Month-end Prices Customers Usage Exceptions Events API",
    operator: "Events API Cluster Jobs",
    producer: "Events API",
  };
  for (const [role, sections] of Object.entries(ROLES)) {
    const token = async () => (await town.call("/v1/tokens", { body: { name: role, grant: { roles: [role] } } })).text;
    visit(
      `the role ${role} sees what it may do, and nothing else`,
      async (page, go) => {
        assert.deepEqual(await page.getByRole("navigation").getByRole("link").allTextContents(), sections.split(" "));
        for (const address of [
          ...sections.toLowerCase().replace("exceptions", "work").split(" "),
          "customers/acme",
          "bills/acme/acme-0001",
          "access",
        ]) {
          await go(address);
          const offered = await page
            .locator("main")
            .getByRole("button", { name: /Credit note|Refund|Close |link…|New |Grant|Subscribe|Cancel|Retry|Lock/ })
            .count();
          assert.deepEqual([await page.getByRole("alert").allTextContents(), offered], [[], 0], address);
        }
      },
      token,
    );
  }

  visit("slots move after their plan was seen, and a killed node is told", async (page, go) => {
    await go("cluster");
    await button(page, "Split or merge…").click();
    await button(page, "Preview plan").click();
    await page.getByText("512 slots will move. New shards: 5.").waitFor();
    assert.deepEqual(await violations(page), []);
    assert.equal((await town.call("/v1/cluster")).shards.length, 4);
    await button(page, "Apply plan").click();
    await page.getByText("The change has started").waitFor();
    await page.keyboard.press("Escape");
    await page
      .getByRole("group", { name: "Shards" })
      .getByRole("row", { name: /^5 .* 512 / })
      .waitFor({ timeout: 90_000 });

    await button(page, "Kill node 3").click();
    await page.getByText("degraded").waitFor();
    await page.waitForFunction(
      () => [...document.querySelectorAll(".badge.good")].filter((own) => own.textContent === "leader").length === 5,
    );
    await picture(page, "cluster");
    assert.deepEqual(await look(page, "degraded"), []);
    await button(page, "Start node 3").click();
    await page.getByText("healthy").waitFor({ timeout: 90_000 });
  });

  visit("a customer signs up with a plan, is found without accents, and gets a new address", async (page, go) => {
    await go("customers?q=zoe");
    await button(page, "New customer…").click();
    await page.getByLabel("Customer ID").fill("cus_1");
    await page.getByLabel("Legal name").fill("Zoë <b>GmbH");
    await page.getByLabel("Tax ID").fill("DE123456789");
    await page.getByLabel("Plan").selectOption({ index: 1 });
    assert.deepEqual(await look(page, "sign-up"), []);
    await button(page, "Create customer").click();
    await page.getByText("was created").waitFor();
    await button(page, "Dismiss").click();
    await page.getByRole("cell", { name: "Zoë <b>GmbH" }).waitFor();

    await go("customers/cus_1?tab=profile");
    await button(page, "Edit…").click();
    await page.getByLabel("Postal address").fill("Kai 1\nHamburg");
    await page.getByLabel("Postal code").fill("02457");
    await page.getByLabel("City").fill("Hamburg");
    await page.getByLabel("State or province").fill("HH");
    await page.getByLabel("Country code").fill("DE");
    await page.getByLabel("Tax ID").fill("");
    await button(page, "Save profile").click();
    await page.getByText("The profile was saved").waitFor();
    const { name, address, tax_id, postal_code, city, state } = await town.call("/v1/customers/cus_1/profile");
    assert.deepEqual([name, address, tax_id], ["Zoë <b>GmbH", ["Kai 1", "Hamburg"], ""]);
    assert.deepEqual([postal_code, city, state], ["02457", "Hamburg", "HH"]);
    assert.equal((await town.call("/v1/customers/cus_1/subscriptions")).phases[0].id, "main");
  });

  test("a wrong token is told, and a right one leads to the page that was asked for", async () => {
    const page = await newPage(browser, town);
    await page.goto(`${town.url}/#/customers/acme`);
    await page.getByLabel("Token").fill("rk_wrong");
    await button(page, "Sign in").click();
    await page.getByRole("alert").waitFor();
    assert.deepEqual(await look(page, "sign-in"), []);
    await page.getByLabel("Token").fill(town.token);
    await button(page, "Sign in").click();
    await page.getByRole("heading", { name: "acme" }).waitFor();
    assert.deepEqual(page.faults, []);
  });
});
