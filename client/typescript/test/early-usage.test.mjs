// Usage that arrives before its account's sign-up.

import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { test } from "node:test";

import { accepted, clientOf, fakeNode, LIMIT, temporaryFolder, until } from "./fake.mjs";

/** A client, and a node that knows the `accounts`. */
async function setUp(t, settings) {
  const [accounts, counted, refusals] = [new Set(["old"]), [], []];
  const node = await fakeNode(t, (events) => {
    counted.push(...events.map((event) => event.subject).filter((account) => accounts.has(account)));
    const verdicts = events.map((_, index) => ({ index, verdict: "refused", reason: "UNKNOWN_ACCOUNT", detail: "" }));
    return accepted(verdicts.filter(({ index }) => !accounts.has(events[index].subject)));
  });
  const onRefused = ({ event }) => refusals.push(event.subject);
  return { node, accounts, counted, refusals, ...clientOf(t, node.url, { onRefused, ...settings }) };
}

test("it is counted after the sign-up, and delays no other usage", LIMIT, async (t) => {
  const { reckoner, accounts, counted, refusals } = await setUp(t);
  for (const account of ["new", "old"]) reckoner.record("m", account, 1);
  await until(() => counted.length === 1);
  accounts.add("new");
  await until(() => counted.length === 2);
  assert.deepEqual([counted, refusals], [["old", "new"], []]);
});

test("flush reports it once, and close waits for the sign-up", LIMIT, async (t) => {
  const { reckoner, accounts, counted, refusals } = await setUp(t);
  reckoner.record("m", "new", 1);
  await reckoner.flush();
  assert.deepEqual(refusals, ["new"]);
  setTimeout(() => accounts.add("new"), 200);
  await reckoner.close();
  assert.deepEqual([counted, refusals], [["new"], ["new"]]);
});

test("it is given up after 15 minutes", LIMIT, async (t) => {
  const { reckoner, logs } = await setUp(t);
  reckoner.record("m", "typo", 1, { id: 1, time: new Date() });
  await reckoner.flush();
  const later = Date.now() + 15 * 60_000;
  t.mock.method(Date, "now", () => later);
  await reckoner.close();
  assert.deepEqual(logs, ["reckoner: record 1 was rejected: UNKNOWN_ACCOUNT: "]);
});

test("it takes at most half of the buffer", LIMIT, async (t) => {
  const { reckoner, refusals } = await setUp(t, { buffer: 4 });
  for (let at = 0; at < 3; at++) reckoner.record("m", "typo", 1);
  await until(() => refusals.length === 3);
});

test("it stays in the spool for the next client", LIMIT, async (t) => {
  const spool = temporaryFolder(t);
  const { reckoner, node, accounts, counted } = await setUp(t, { spool });
  reckoner.record("m", "new", 1);
  await reckoner.close();
  accounts.add("new");
  await clientOf(t, node.url, { spool }).reckoner.close();
  assert.deepEqual([counted, readdirSync(spool)], [["new"], []]);
});
