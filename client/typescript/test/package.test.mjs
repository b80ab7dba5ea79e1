// Installs the tarball of `npm pack` in an empty project, and uses it against a real node on loopback.

import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { copyFileSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { test } from "node:test";
import { fileURLToPath, pathToFileURL } from "node:url";
import { promisify } from "node:util";

import { fakeNode, until } from "./fake.mjs";

const PACKAGE = fileURLToPath(new URL("..", import.meta.url));
const BINARY = resolve(process.env.RECKONER ?? join(PACKAGE, "../../target/debug/reckoner"));
const TIMEOUT_MS = 120_000;

// RECKONER_TESTS_TOLD stays, because it gives the node the same fixed date as this process.
for (const name of Object.keys(process.env).filter((key) => /^RECKONER(?!_TESTS_TOLD)/.test(key))) {
  delete process.env[name];
}

async function run(cwd, command, ...words) {
  const done = promisify(execFile)(command, words, { cwd, timeout: TIMEOUT_MS });
  const { stdout } = await done.catch((error) => assert.fail(`${error.message}\n${error.stdout}`));
  return stdout.trim();
}

async function install(folder) {
  writeFileSync(join(folder, "package.json"), '{"private": true, "type": "module"}');
  const tarball = await run(PACKAGE, "npm", "pack", "--silent", "--pack-destination", folder);
  await run(folder, "npm", "install", "--offline", "--no-audit", "--no-fund", `./${tarball}`);
  // The project has no @types/node, so this also shows that the declarations need nothing else.
  copyFileSync(join(PACKAGE, "test/application.ts"), join(folder, "application.ts"));
  const flags = ["--strict", "--module", "node20", "--lib", "es2023", "--skipDefaultLibCheck"];
  await run(folder, join(PACKAGE, "node_modules/.bin/tsc"), ...flags, "application.ts");
  return import(pathToFileURL(join(folder, "application.js")));
}

test("the packed package bills a customer on a real node", { timeout: TIMEOUT_MS }, async (t) => {
  const folder = mkdtempSync(join(tmpdir(), "reckoner-"));
  process.env.RECKONER_SECRET_FILE = join(folder, "secret");
  writeFileSync(process.env.RECKONER_SECRET_FILE, await run(folder, BINARY, "secret"), { mode: 0o600 });
  const flags = ["--data-dir", join(folder, "data"), "--shards", "1", "--listen", "127.0.0.1:0"];
  const node = spawn(BINARY, ["serve", ...flags], { timeout: TIMEOUT_MS, killSignal: "SIGKILL" });
  const ended = once(node, "exit");
  t.after(async () => {
    node.kill("SIGKILL");
    await ended;
    rmSync(folder, { recursive: true });
  });
  let output = "";
  for (const stream of [node.stdout, node.stderr]) stream.on("data", (text) => (output += text));

  const application = await install(folder);
  assert.deepEqual(readdirSync(join(folder, "node_modules")).sort(), [".package-lock.json", "reckoner"]);
  await until(() => /ready on \S+\n/.test(output) || node.exitCode !== null);
  const [, address] = /ready on (\S+)\n/.exec(output) ?? assert.fail(output);
  const create = ["token", "create", "shop", "--role", "producer,reader,billing", "--endpoint", address];
  const token = await run(folder, BINARY, ...create);

  await t.test("over TLS, with only the token, after the first address fails", async (own) => {
    const broken = await fakeNode(own, "cut");
    Object.assign(process.env, { RECKONER_URL: `${broken.url},https://${address}`, RECKONER_TOKEN: token });
    assert.deepEqual(await application.bill(), {
      usage: { large: "7", small: "120" },
      payable: "13.50", // (120 + 7 - 100) × 0.5
      granted: ["100"],
      bills: [],
      refusals: [["cals", "UNKNOWN_METER"]],
      unknown: "UNKNOWN_CUSTOMER",
    });
    assert.equal(broken.requests.length, 1);
  });

  await t.test("the README's example and the named methods", async () => {
    process.env.RECKONER_URL = address;
    await run(folder, BINARY, "apply", "-f", join(PACKAGE, "../../examples/saas"), "--endpoint", address);
    const [, example] = /```ts\n(.*?)```/s.exec(readFileSync(join(PACKAGE, "README.md"), "utf8"));
    writeFileSync(join(folder, "example.js"), example.replaceAll("hooli", "piper"));
    assert.equal(await run(folder, process.execPath, "example.js"), "37.00\npiper-0001 37.00");
    assert.match(readFileSync(join(folder, "invoice.pdf"), "latin1"), /^%PDF-.*%%EOF\s*$/s);

    assert.deepEqual(await application.manage(), {
      address: [],
      metadata: { tier: "a" },
      found: ["c-17"],
      payable: "75.00", // (3 × 40 - 20) × 0.75
      verdicts: ["changed", "changed", "changed", "changed", "deleted", "ended", "erased"],
      erasedName: "",
    });
  });

  await t.test("a node is trusted only by the token's fingerprint or by RECKONER_CA", async () => {
    process.env.RECKONER_URL = address;
    const body = [...token.split("_").slice(0, 3), "c".repeat(32)].join("_");
    const foreign = `${body}_${createHash("sha256").update(body).digest("hex").slice(0, 8)}`;
    assert.match(await application.tryToken(foreign), /does not belong to the token's cluster/);
    assert.match(await application.tryToken("jwt"), /certificate/);

    writeFileSync(join(folder, "ca.pem"), await run(folder, BINARY, "authority", "--endpoint", address));
    process.env.RECKONER_CA = join(folder, "ca.pem");
    assert.equal(await application.tryToken(token), "ok");
  });
});
