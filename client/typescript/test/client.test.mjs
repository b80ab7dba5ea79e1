// The buffer, the spool and API calls, against scripted servers.

import assert from "node:assert/strict";
import { appendFileSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

import { BufferFull, ReckonerError, Unavailable } from "../dist/index.js";
import { accepted, clientOf, failed, fakeNode, LIMIT, program, refused, temporaryFolder, until } from "./fake.mjs";

test("the same body is sent until it has verdicts", LIMIT, async (t) => {
  const partly = { ...refused(0), status: 503 };
  const node = await fakeNode(t, partly, "cut", failed(401), failed(429), { status: 200, text: "<" }, refused(0));
  const refusals = [];
  const { reckoner, logs } = clientOf(t, node.url, { onRefused: (refusal) => refusals.push(refusal) });
  const id = reckoner.record("m", "a", "1.50");
  await reckoner.close();
  assert.deepEqual(node.events(), Array(6).fill(refusals[0].event));
  assert.deepEqual(
    refusals.map(({ event, reason }) => [event.id, event.data, reason]),
    [[id, { quantity: "1.50" }, "UNKNOWN_METER"]],
  );
  assert.match(logs.join("\n"), /^reckoner: cannot deliver.*NO: scripted$/);
});

test("a batch leaves by count, by size or by time", LIMIT, async (t) => {
  const node = await fakeNode(t, accepted());
  const { reckoner } = clientOf(t, node.url);
  const large = { attributes: { note: "x".repeat(60_000) } };
  const ids = Array.from({ length: 2_020 }, (_, at) => reckoner.record("m", "a", 1, at < 2_000 ? {} : large));
  await until(() => node.requests.length === 4);
  assert.deepEqual(node.ids(), ids);
  assert.deepEqual(
    node.requests.map((request) => JSON.parse(request.body).length),
    [1_000, 1_000, 18, 2],
  );
});

test("records and calls fail over to the next address", LIMIT, async (t) => {
  const [down, busy, up] = [await fakeNode(t, "cut"), await fakeNode(t, failed(503)), await fakeNode(t, accepted())];
  const { reckoner } = clientOf(t, `${down.url}, ${busy.url},${up.url}/prefix/`);
  const id = reckoner.record("m", "a", 1);
  await reckoner.flush();
  assert.deepEqual([down.ids(), busy.ids(), up.ids()], [[id], [id], [id]]);
  await clientOf(t, [down.url, up.url]).reckoner.api.clusterStatus();
  assert.deepEqual(
    up.requests.map((request) => request.url),
    ["/prefix/v1/events?verdicts=problems", "/v1/cluster"],
  );
});

test("each rejection and each ignored field is reported, even if a callback fails", LIMIT, async (t) => {
  const ignored = ["x", "x", "y"].map((name, at) => ({ index: 3 + at, verdict: "accepted", ignored: [name] }));
  const node = await fakeNode(t, accepted([...refused(0, 1, 2).json.events, ...ignored]));
  const { reckoner, logs } = clientOf(t, node.url);
  reckoner.record("m", "a", 1, { id: 0, time: new Date(), onRefused: () => assert.fail("thrown") });
  reckoner.record("m", "a", 1, { id: 1, time: new Date(), onRefused: async () => assert.fail("rejected") });
  for (const id of [2, 3, 4, 5]) reckoner.record("m", "a", 1, { id, time: new Date() });
  await reckoner.flush();
  assert.deepEqual(logs.toSorted(), [
    "reckoner: meter m ignores these fields: x",
    "reckoner: meter m ignores these fields: y",
    "reckoner: record 2 was rejected: UNKNOWN_METER: why",
    "reckoner: the onRefused callback failed for record 0 (UNKNOWN_METER): thrown",
    "reckoner: the onRefused callback failed for record 1 (UNKNOWN_METER): rejected",
  ]);
});

test("close sends what a callback records into a full buffer", LIMIT, async (t) => {
  const node = await fakeNode(t, refused(0), accepted());
  const { reckoner } = clientOf(t, node.url, { buffer: 1 });
  reckoner.record("m", "a", 1, { id: "first", time: new Date(), onRefused: () => reckoner.record("m", "a", 1, { id: "second", time: new Date() }) });
  await reckoner.close();
  assert.deepEqual(node.ids(), ["first", "second"]);
});

test("a flush shortens a long pause", LIMIT, async (t) => {
  const node = await fakeNode(t, failed(503, { "retry-after": "30" }), accepted());
  const { reckoner } = clientOf(t, node.url);
  reckoner.record("m", "a", 1);
  await reckoner.flush({ timeoutMs: 20_000 });
  assert.equal(node.requests.length, 2);
});

test("a full buffer throws or waits, and keeps the order", LIMIT, async (t) => {
  const node = await fakeNode(t, failed(503));
  const { reckoner } = clientOf(t, node.url, { buffer: 2 });
  const ids = [reckoner.record("m", "a", 1), await reckoner.recordOrWait("m", "a", 2)];
  assert.throws(() => reckoner.record("m", "a", 3), BufferFull);
  const waiting = [4, 5, 6].map((quantity) => reckoner.recordOrWait("m", "a", quantity));
  await assert.rejects(reckoner.flush({ timeoutMs: 50 }), { name: "Unavailable", detail: /^2 records/ });

  node.replies[0] = accepted();
  await reckoner.close();
  assert.deepEqual([...new Set(node.ids())], [...ids, ...(await Promise.all(waiting))]);
});

test("close gives up on a silent node, logs the loss and releases those who wait", LIMIT, async (t) => {
  const { reckoner, logs } = clientOf(t, (await fakeNode(t, "hang")).url, { buffer: 1 });
  reckoner.record("m", "a", 1);
  await Promise.all([
    assert.rejects(reckoner.recordOrWait("m", "a", 2), BufferFull),
    assert.rejects(reckoner.flush(), Unavailable),
    reckoner.close({ timeoutMs: 50 }),
  ]);
  assert.deepEqual(logs, ["reckoner: 1 unacknowledged records are lost: no response yet"]);
});

test("a process sends its records before it ends", LIMIT, async (t) => {
  const node = await fakeNode(t, failed(503), accepted());
  const code = `await reckoner.recordOrWait("m", "a", 1, { id: 1, time: new Date() }); await reckoner.recordOrWait("m", "a", 1, { id: 2, time: new Date() });`;
  assert.equal((await program({ url: node.url, buffer: 1 }, code)).stderr, "");
  assert.deepEqual(node.ids(), ["1", "1", "2"]);
});

test("the spool is left alone while its owner runs, and is sent after the owner closes", LIMIT, async (t) => {
  const [down, up, spool] = [await fakeNode(t, failed(503)), await fakeNode(t, accepted()), temporaryFolder(t)];
  const { reckoner: owner, logs } = clientOf(t, down.url, { spool });
  const ids = [];
  for (const quantity of [1, 2, 3]) {
    ids.push(owner.record("m", "a", quantity));
    await assert.rejects(owner.flush({ timeoutMs: 0 }), Unavailable);
  }
  await clientOf(t, up.url, { spool }).reckoner.close();
  assert.deepEqual(up.ids(), []);

  await owner.close({ timeoutMs: 0 });
  assert.match(logs.at(-1), /3 unacknowledged records remain in the spool/);
  await clientOf(t, up.url, { spool, buffer: 1 }).reckoner.close();
  assert.deepEqual(up.ids().sort(), ids.sort());
  assert.deepEqual(readdirSync(spool), []);
});

test("the spool of a killed process is sent, without its truncated line", LIMIT, async (t) => {
  const [node, spool] = [await fakeNode(t, accepted()), temporaryFolder(t)];
  const code = `reckoner.record("m", "a", 1, { id: "kept", time: new Date() }); process.kill(process.pid, "SIGKILL");`;
  await assert.rejects(program({ url: node.url, spool }, code), { signal: "SIGKILL" });
  appendFileSync(join(spool, readdirSync(spool)[0]), '\n{"specversion":"1.');
  await clientOf(t, node.url, { spool }).reckoner.flush();
  assert.deepEqual([node.ids(), readdirSync(spool)], [["kept"], []]);
});

test("a call encodes its path, query and body", LIMIT, async (t) => {
  const node = await fakeNode(t, accepted());
  const { api } = clientOf(t, node.url).reckoner;
  await api.billsQueryUsage("a/b c", { meter: "m", region: ["eu", "us"], zone: undefined });
  await api.usageOpenProducer("p", { epoch: 2n ** 63n });
  await api.documentsApplyText("kind: Catalogue");
  await api.documentsSignUp([{ customer: "a" }, { customer: "b" }]);
  await assert.rejects(api.billsRefund("a", "a-1", { amount: 0.1 }), TypeError);
  assert.deepEqual(
    node.requests.map(({ verb, url, headers, body }) => [verb, url, headers["content-type"], body]),
    [
      ["GET", "/v1/customers/a%2Fb%20c/usage?meter=m&region=eu&region=us", undefined, ""],
      ["POST", "/v1/producers/p/epochs", "application/json", '{"epoch":9223372036854775808}'],
      ["POST", "/v1/documents", "application/yaml", "kind: Catalogue"],
      ["POST", "/v1/customers", "application/x-ndjson", '{"customer":"a"}\n{"customer":"b"}'],
    ],
  );
});

test("a call is retried with one idempotency key, within its patience, unless it is rejected", LIMIT, async (t) => {
  const node = await fakeNode(t, failed(504), accepted(), failed(409), failed(429, { "retry-after": "30" }));
  const { api } = clientOf(t, node.url, { patienceMs: 20_000 }).reckoner;
  await api.clusterSetLayout({ scale: 2 });
  const [first, second] = node.requests.map((request) => request.headers["idempotency-key"]);
  assert.ok(first && first === second);
  await assert.rejects(api.clusterStatus(), (error) => error.constructor === ReckonerError && error.reason === "NO");
  await assert.rejects(api.clusterStatus(), Unavailable);
  assert.equal(node.requests.length, 4);
});

test("each POST has its own idempotency key, which replaces no id or reference", LIMIT, async (t) => {
  const allowed = { status: 200, json: { ...accepted().json, allowed: true } };
  const node = await fakeNode(t, allowed);
  const { reckoner } = clientOf(t, node.url);
  const calls = [
    () => reckoner.api.accessCreateToken({ name: "web" }),
    () => reckoner.authorize({ account: "a", feature: "f" }),
    () => reckoner.record("m", "a", 1) && reckoner.flush(),
    () => reckoner.api.billsRefund("a", "a-1", { amount: 1, reason: "outage" }),
    () => reckoner.api.billsRefund("a", "a-1", { amount: 1, reason: "outage", reference: "mine" }),
  ];
  for (const call of calls) {
    node.replies.unshift(failed(502));
    await call();
  }
  await assert.rejects(reckoner.customer("a").topUp(5, {}), /needs an `id`/);
  const keys = node.requests.map((request) => request.headers["idempotency-key"]);
  assert.deepEqual(
    keys,
    [...new Set(keys)].flatMap((key) => [key, key]),
  );
  assert.deepEqual(
    node.events().flatMap((body) => body.reference ?? []),
    ["outage", "outage", "mine", "mine"],
  );
});

test("bills follows every page, and signup reports a job that is still running", LIMIT, async (t) => {
  const replies = [
    { bills: [{ number: "2" }], next_page_token: "more" },
    { bills: [{ number: "1" }], next_page_token: "" },
    { verdict: "running", job: "j" },
    { state: "running" },
  ];
  const node = await fakeNode(t, ...replies.map((json) => ({ status: 200, json })));
  const { reckoner } = clientOf(t, node.url);
  assert.deepEqual(await reckoner.customer("a").bills(), [{ number: "2" }, { number: "1" }]);
  assert.equal(node.requests[1].url, "/v1/customers/a/bills?page_token=more");
  await assert.rejects(reckoner.signup("a", { catalogue: "c" }), { reason: "OUTCOME_UNKNOWN" });
});
