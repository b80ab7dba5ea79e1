// Iterators, events for several meters, request ids and the test clock, against scripted servers.

import assert from "node:assert/strict";
import { test } from "node:test";

import { Unavailable } from "../dist/index.js";
import { accepted, clientOf, fakeNode, LIMIT } from "./fake.mjs";

const ok = (json) => ({ status: 200, json });

test("an iterator reads past an empty page, and only as far as it is asked", LIMIT, async (t) => {
  const page = (names, next_page_token) => ok({ plans: names.map((name) => ({ name })), next_page_token });
  const node = await fakeNode(t, page(["a"], "t1"), page([], "t2"), page(["b", "c"], ""), page(["a"], "t1"));
  const { reckoner } = clientOf(t, node.url);
  const names = [];
  for await (const plan of reckoner.plans({ catalogue: "ai" })) names.push(plan.name);
  assert.deepEqual(names, ["a", "b", "c"]);
  await reckoner.plans().next();
  assert.deepEqual(
    node.requests.map((request) => request.url.replace("/v1/plans", "")),
    ["?catalogue=ai", "?catalogue=ai&page_token=t1", "?catalogue=ai&page_token=t2", ""],
  );
});

test("one event carries several meters, and usage without a price is logged", LIMIT, async (t) => {
  const node = await fakeNode(t, ok({ counts: {}, events: [], unpriced: [{ attributes: { model: "new" } }] }));
  const { reckoner, logs } = clientOf(t, node.url);
  reckoner.recordUsage("a", { input: 9, output: "2" }, { attributes: { model: "new" } });
  reckoner.recordUsage("a", { input: 1 });
  assert.throws(() => reckoner.recordUsage("a", { input: 0.1, output: 1 }), TypeError);
  assert.throws(() => reckoner.recordUsage("a", {}), TypeError);
  await reckoner.flush();
  assert.deepEqual(
    node.events().map((event) => event.data),
    [{ quantity: { input: "9", output: "2" }, model: "new" }, { quantity: "1" }],
  );
  assert.match(logs.join("\n"), /has no price.*"model":"new"/);
});

test("an error has the id of its request", LIMIT, async (t) => {
  const node = await fakeNode(t, { status: 409, json: { reason: "NO", detail: "why", request_id: "req_1" } });
  await assert.rejects(clientOf(t, node.url).reckoner.api.clusterStatus(), { requestId: "req_1" });
});

test("usage follows the test clock, and an advance that is stuck fails", LIMIT, async (t) => {
  const clock = (day, state) => ok({ now: `${day}T09:00:00Z`, state, waiting_for: "numbers" });
  const node = await fakeNode(t, clock("2030-01-01"), clock("2030-01-20", "running"), clock("2030-01-31", "done"), accepted());
  const { reckoner } = clientOf(t, node.url);
  assert.deepEqual(await reckoner.advanceClock({ days: 30 }), new Date("2030-01-31T09:00:00Z"));
  reckoner.record("m", "a", 1);
  await reckoner.flush();
  const [first, second, [event]] = node.requests.slice(1).map((request) => JSON.parse(request.body));
  assert.deepEqual([first, second], [{ to: "2030-01-31T09:00:00.000Z" }, first]);
  assert.match(event.time, /^2030-01-31T09:0/);

  node.replies.splice(0, 1, clock("2030-01-31", "running"));
  await assert.rejects(reckoner.advanceClock({ to: "2030-03-01" }), Unavailable);
});
