// The demo's town as a process, and pages of a headless Chromium that are watched for errors and foreign requests.
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { basename, delimiter, join } from "node:path";
import { chromium } from "playwright-core";

const BINARY = process.env.RECKONER_BINARY ?? "../../target/debug/reckoner";
const AXE = readFileSync(createRequire(import.meta.url).resolve("axe-core/axe.min.js"), "utf8");
const WCAG = ["wcag2a", "wcag2aa", "wcag21a", "wcag21aa", "wcag22aa", "best-practice"];

/** The path of a program, if it is installed. */
export const installed = (...names) =>
  names.flatMap((name) => process.env.PATH.split(delimiter).map((folder) => join(folder, name))).find(existsSync);

/** Reports a missing tool, and returns the reason for a test's `skip` option. Throws if tools are required. */
export function missingTool(why) {
  if (process.env.RECKONER_REQUIRE_TOOLS !== undefined) throw new Error(`RECKONER_REQUIRE_TOOLS is set, but ${why}`);
  console.error(`SKIPPED ${basename(process.argv[1])}: ${why}`);
  return why;
}

export const BROWSER = process.env.RECKONER_BROWSER ?? installed("chromium", "chromium-browser", "google-chrome");
export const skip = !BROWSER && missingTool("there is no Chromium on the path, nor in RECKONER_BROWSER");

/** `2026-11` for one month ago. */
export function monthsAgo(months) {
  const now = new Date();
  return new Date(Date.UTC(now.getUTCFullYear(), now.getUTCMonth() - months)).toISOString().slice(0, 7);
}

export async function openTown(customers) {
  const env = { ...process.env, RECKONER_LOG: "reckoner=debug" };
  const child = spawn(BINARY, ["demo", "--stay", "--customers", String(customers)], { env });
  process.on("exit", () => child.kill());
  const town = { output: "", log: "" };
  child.stderr.on("data", (text) => (town.log += text));
  [, town.url, town.token] = await new Promise((resolve, reject) => {
    child.on("error", reject).on("exit", () => reject(new Error(`the demo ended: ${town.log.slice(-2000)}`)));
    child.stdout.on("data", (text) => {
      const found = /(http:\S+)\/#token=(\S+)\n/.exec((town.output += text));
      if (found) resolve(found);
    });
  });
  return connect(town, child);
}

/** Gives a town with `url` and `token` its calls. */
function connect(town, child) {
  town.fetch = (path, { token = town.token, body, method = body ? "POST" : "GET", headers } = {}) =>
    fetch(town.url + path, {
      method,
      body: body && JSON.stringify(body),
      headers: { authorization: `Bearer ${token}`, "content-type": "application/json", ...headers },
    });
  town.call = async (path, options) => {
    const response = await town.fetch(path, options);
    assert.ok(response.ok, `${path}: ${await response.clone().text()}`);
    return response.json();
  };
  town.run = (...words) => {
    const env = { ...process.env, RECKONER_ENDPOINT: new URL(town.url).host, RECKONER_TOKEN: town.token };
    return execFileSync(BINARY, words, { env, encoding: "utf8", stdio: "pipe" });
  };
  town.close = async () => (child.kill(), once(child, "exit"));
  return town;
}

/** One empty node, with the sandbox as its payment provider. It starts far sooner than the demo. */
export async function openNode(settings = {}) {
  const folder = mkdtempSync(join(tmpdir(), "console-"));
  const env = { ...process.env, ...settings, RECKONER_SECRET_FILE: join(folder, "secret") };
  const run = (...words) => execFileSync(BINARY, words, { env, encoding: "utf8", stdio: "pipe" });
  const start = (words, ready) =>
    new Promise((resolve, reject) => {
      const child = spawn(BINARY, [...words, "--listen", "127.0.0.1:0"], { env });
      let output = "";
      const read = (text) => ready.test((output += text)) && resolve([child, ready.exec(output)[1]]);
      process.on("exit", () => child.kill());
      child.on("error", reject).on("exit", () => reject(new Error(`${words[0]} ended: ${output.slice(-2000)}`)));
      [child.stdout, child.stderr].forEach((own) => own.on("data", read));
    });

  writeFileSync(env.RECKONER_SECRET_FILE, run("secret"), { mode: 0o600 });
  const [sandbox, provider] = await start(["sandbox", "--book", join(folder, "book")], /listens at (\S+),/);
  Object.assign(env, { RECKONER_NODE_PAYMENT_PROVIDER: provider, RECKONER_NODE_WEBHOOK_NETWORKS: "127.0.0.0/8" });
  const [node, address] = await start(
    ["serve", "--data-dir", join(folder, "data"), "--shards", "2"],
    /ready on (\S+)\n/,
  );
  const [, url, token] = /(http:\S+)\/#token=(\S+)/.exec(run("console", "--endpoint", address));

  const town = connect({ url, token, folder }, node);
  town.runWithSecret = (...words) => run(...words, "--endpoint", address);
  const closeNode = town.close;
  town.close = async () => (await closeNode(), sandbox.kill(), rmSync(folder, { recursive: true }));
  return town;
}

export const launch = () =>
  chromium.launch({ executablePath: BROWSER, args: ["--disable-gpu", "--disable-background-networking"] });

/** A page of its own. `page.faults` gets what it logs as an error, and every request that goes to another host. */
export async function newPage(browser, town, options) {
  const context = await browser.newContext({ viewport: { width: 1440, height: 900 }, timezoneId: "UTC", ...options });
  context.setDefaultTimeout(30_000);
  const faults = [];
  context.on("weberror", (error) => faults.push(String(error.error())));
  // The browser logs every status of 400 and above, also one that the page has asked for.
  context.on(
    "console",
    (own) => own.type() === "error" && !/^Failed to load resource/.test(own.text()) && faults.push(own.text()),
  );
  context.on(
    "request",
    (own) => /^(blob:)?https?:/.test(own.url()) && !own.url().includes(town.url) && faults.push(own.url()),
  );

  // The small loop: the files of dist in place of those that the binary was built with.
  if (process.env.CONSOLE_FROM_DIST) {
    for (const name of readdirSync("dist")) {
      const path = { "console.html": "/", "customer.html": "/c/" }[name] ?? `/${name}`;
      await context.route(town.url + path, (route) => route.fulfill({ path: `dist/${name}` }));
    }
  }
  return Object.assign(await context.newPage(), { faults });
}

/** Waits until all parts of the page are there. */
export async function settled(page) {
  await page.waitForFunction(() => {
    const isBusy = !document.querySelector("h1") || document.querySelector("p[aria-busy]");
    window.calmSince = isBusy ? undefined : (window.calmSince ?? performance.now());
    return performance.now() - window.calmSince > 150 && !(window.calmSince = undefined);
  });
}

/** What axe-core finds, and whether the page is wider than its window. */
export async function violations(page) {
  await page.evaluate(`window.axe || (() => { ${AXE} })(); 0`);
  return page.evaluate(async (values) => {
    const { violations } = await axe.run({ runOnly: { type: "tag", values }, resultTypes: ["violations"] });
    const found = violations.map(
      (own) => `${own.id}: ${own.nodes[0].html.slice(0, 160)} ${own.nodes[0].failureSummary}`,
    );
    return document.documentElement.scrollWidth > innerWidth ? [...found, "the page scrolls sideways"] : found;
  }, WCAG);
}
