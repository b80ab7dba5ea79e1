// What needs no server: the shared vectors, the generated file, arguments and webhook signatures.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";

import { isRetried } from "../dist/errors.js";
import { Estimate, InvalidWebhook, Reckoner, verifyWebhook } from "../dist/index.js";
import { entryOf } from "../dist/record.js";
import { authorityOf, pauseMs } from "../dist/transport.js";
import { exact, fromJson, instant, quantityOf } from "../dist/values.js";
import { generate, TARGET } from "../generate.mjs";

const read = (path) => JSON.parse(readFileSync(new URL(path, import.meta.url), "utf8"));
const VECTORS = read("../../vectors/clients.json");

function orNull(parse, text) {
  try {
    return parse(text);
  } catch (error) {
    assert.ok(error instanceof RangeError, error);
    return null;
  }
}

test("an id that reads as a number is sent as written", () => {
  const ids = ["007", "5e000001", "1.10", "-0"];
  assert.deepEqual([...ids, "+.50"].map(quantityOf), [...ids, "0.5"]);
});

test("TypeScript does what Rust and Python do", () => {
  assert.deepEqual(Object.keys(VECTORS), ["about", "decimals", "instants", "tokens", "answers", "records"]);
  for (const row of VECTORS.decimals) assert.equal(orNull(exact, row.text), row.plain);
  for (const row of VECTORS.instants) assert.equal(orNull(instant, row.text), row.utc);
  for (const row of VECTORS.tokens) assert.equal(authorityOf(row.text), row.authority);
  for (const row of VECTORS.answers) assert.equal(isRetried(row.status), row.again);
  for (const row of VECTORS.records) {
    assert.deepEqual(JSON.parse(entryOf("p", "m", "a", row.quantity, row.options).line).data, row.data);
  }
});

test("the generated file and the version are current", () => {
  assert.ok(readFileSync(TARGET, "utf8") === generate(), "run `npm run generate` in client/typescript");
  assert.equal(read("../package.json").version, read("../../openapi.json").info.version);
});

test("numbers and times keep their digits", () => {
  assert.deepEqual(["100", "100.0", "0.00", ".5", 2n ** 64n].map(exact), ["100", "100", "0", "0.5", `${2n ** 64n}`]);
  assert.equal(instant("2026-09-04T00:00:10.123456780+02:00"), "2026-09-03T22:00:10.12345678Z");
  assert.equal(instant(new Date(10_000)), "1970-01-01T00:00:10Z");
  assert.deepEqual(fromJson('{"a":[18446744073709551615,1000000000000000],"b":"\\":18446744073709551615"}'), {
    a: [2n ** 64n - 1n, 1e15],
    b: '":18446744073709551615',
  });
});

test("an estimate adds bills exactly, and only in one currency", () => {
  const bills = (...amounts) => amounts.map((payable) => ({ payable, currency: "USD" }));
  assert.equal(new Estimate(bills("0.10", "0.20", "9007199254740993.00")).payable, "9007199254740993.30");
  assert.equal(new Estimate(bills("-0.15", "0.1")).payable, "-0.05");
  assert.equal(new Estimate([]).payable, "0");
  assert.throws(() => new Estimate([...bills("1"), { payable: "1", currency: "EUR" }]).payable, /several currencies/);
});

test("an argument that cannot be sent as given is an error", () => {
  const cases = [
    [["m", "a", 0.1], /safe integer/],
    [["m", "a", 2 ** 53], /safe integer/],
    [["m", "a", true], /not a quantity/],
    [["m", "a", { region: "eu" }], /not a quantity/],
    [["m", undefined, 1], /expected a string/],
    [["m", "a", 1, { amount: 0.1 }], /safe integer/],
    [["m", "a", 1, { model: "large" }], /no option "model"/],
    [["m", "a", 1, { time: "2026-02-30T00:00:00Z" }], /not a time/],
    [["m", "a", 1, { time: 0 }], /not a time/],
    [["m", "a", 1, { attributes: { share: 0.1 } }], /safe integer/],
    [["m", "a", 1, { attributes: { quantity: 9 } }], /is a field/],
    [["m", "a", 1, { attributes: { model: { name: "large" } } }], /expected a string/],
    [["m", "a", 1, { attributes: new Map([["model", "large"]]) }], /plain object/],
    [["m", "a", 1, { attributes: { note: "é".repeat(40_000) } }], /the limit is 65536/],
  ];
  for (const [record, message] of cases) assert.throws(() => entryOf("p", ...record), message);
  assert.throws(() => new Reckoner({ token: VECTORS.tokens[1].text }), /truncated or mistyped/);
  assert.throws(() => new Reckoner({ token: "jwt", spoool: "x" }), /not a setting/);
  assert.throws(() => new Reckoner({ token: "jwt", buffer: 0 }), /at least 1/);
});

test("properties keep their types", () => {
  const properties = { user: "ann", ok: true, timing: { steps: [0.25, null, 2n ** 64n] } };
  const data = '{"quantity":"1","properties":{"user":"ann","ok":true,"timing":{"steps":[0.25,null,18446744073709551616]}}}';
  assert.equal(entryOf("p", "m", "a", 1, { properties }).line.split('"data":')[1], `${data}}`);
});

test("pauses grow to a limit, and retry-after takes precedence", (t) => {
  t.mock.method(Math, "random", () => 0.5);
  assert.deepEqual([pauseMs(0), pauseMs(3), pauseMs(5_000)], [10, 80, 15_000]);
  assert.deepEqual([pauseMs(0, "2"), pauseMs(0, "3600"), pauseMs(0, "soon")], [2_000, 30_000, 10]);
});

// The example is the one in node/integrations/src/webhook.rs.
test("a webhook needs a matching signature and a recent time", () => {
  const secret = "whsec_AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=";
  const data = { root: "acme", payer: "acme", version: 5, payment: "p7k", amount: "150.00", currency: "EUR" };
  const event = { type: "payment.received", timestamp: "2026-10-24T09:30:00Z", data };
  const headers = {
    "webhook-id": "evt_17_1_5",
    "webhook-timestamp": "1792834200",
    "webhook-signature": "v1,other v1,ACtjhyFpzj9YMKIrnmB+49CF0ipL8yQCEJ3AofDzNpQ=",
  };
  const body = JSON.stringify(event);
  const after = (seconds) => ({ now: new Date((1_792_834_200 + seconds) * 1_000) });
  assert.deepEqual(verifyWebhook(secret, headers, body, after(300)), { ...event, id: "evt_17_1_5" });
  assert.deepEqual(verifyWebhook(secret, new Headers(headers), Buffer.from(body), after(0)).data, data);

  const invalid = [
    [secret, headers, body, after(301)],
    [secret, headers, body, after(-301)],
    [secret, headers, body.replace("150", "151"), after(0)],
    [secret, { ...headers, "webhook-id": "evt_17_1_6" }, body, after(0)],
    [secret, { ...headers, "webhook-signature": undefined }, body, after(0)],
    [secret.replace("AAEC", "BAEC"), headers, body, after(0)],
  ];
  for (const request of invalid) assert.throws(() => verifyWebhook(...request), InvalidWebhook);
  assert.throws(() => verifyWebhook("whsec_", headers, body), TypeError);
});
