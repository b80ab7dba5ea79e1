// Each way for a process to stop delivers its records and keeps its exit status.

import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { test } from "node:test";

import { accepted, failed, fakeNode, LIMIT, program, refused, temporaryFolder } from "./fake.mjs";

const record = `reckoner.record("m", "a", 1);`;
const kill = (signal) => `process.kill(process.pid, "${signal}");`;
const serve = `const timer = setTimeout(() => {}, 20_000);`;
const graceful = `process.on("SIGTERM", () => setTimeout(() => { ${record} process.exit(7); }, 10));`;
const ifAlone = `process.on("SIGTERM", function listener() {
  if (process.listenerCount("SIGTERM") > 1) return;
  process.off("SIGTERM", listener); clearTimeout(timer); ${record} ${kill("SIGTERM")}
});`;

// The name, the program, its exit status and the number of its records.
const STOPS = [
  ["SIGTERM", `${serve} ${record} ${kill("SIGTERM")}`, "SIGTERM", 1],
  ["SIGINT with nothing left to do", `${record} await reckoner.flush(); ${kill("SIGINT")}`, "SIGINT", 1],
  ["an earlier listener", `${serve} ${graceful} ${record} ${kill("SIGTERM")}`, 7, 2],
  ["a later listener", `${serve} ${record} ${graceful} ${kill("SIGTERM")}`, 7, 2],
  ["a listener that raises the signal again", `${serve} ${record} ${ifAlone} ${kill("SIGTERM")}`, "SIGTERM", 2],
  ["an uncaught exception", `${record} throw new Error("bug");`, 1, 1],
  ["a record in an exit listener", `${record} process.on("exit", () => { ${record} }); process.exit(3);`, 3, 2],
];

for (const [name, code, status, records] of STOPS) {
  test(`${name} loses no record, although the first try fails`, LIMIT, async (t) => {
    const delivered = new Set();
    const node = await fakeNode(t, "cut", (events) => {
      events.forEach((event) => delivered.add(event.id));
      return accepted();
    });
    const ended = await program({ url: node.url }, code).catch((error) => error);
    assert.deepEqual([ended.signal ?? ended.code, delivered.size], [status, records], ended.stderr);
    assert.doesNotMatch(ended.stderr, /reckoner: /);
  });
}

test("process.exit reports rejections and empties the spool", LIMIT, async (t) => {
  const [node, spool] = [await fakeNode(t, refused(1)), temporaryFolder(t)];
  const code = `${record} reckoner.record("x", "a", 1, { id: "typo", time: new Date() }); process.exit();`;
  assert.match((await program({ url: node.url, spool }, code)).stderr, /record typo was rejected: UNKNOWN_METER/);
  assert.deepEqual(readdirSync(spool), []);
});

test("a stop without a cluster ends in time and logs the loss", LIMIT, async (t) => {
  const node = await fakeNode(t, failed(503));
  const skipEightSeconds = `const now = Date.now; Date.now = () => ((Date.now = now), now() - 8_000);`;
  const { stderr } = await program({ url: node.url }, `${record} ${skipEightSeconds} process.exit();`);
  assert.match(stderr, /1 unacknowledged records are lost/);
});
