// Authorizations, against scripted servers.

import assert from "node:assert/strict";
import { test } from "node:test";

import { Denied, ReckonerError, Unavailable } from "../dist/index.js";
import { accepted, clientOf, failed, fakeNode, LIMIT } from "./fake.mjs";

const allowed = { status: 200, json: { allowed: true } };
const images = { account: "a&b", usage: { images: 10 }, id: "r7", time: new Date() };
const calls = (node) => node.requests.map(({ verb, url }) => `${verb} ${url}`);

test("the work's quantity settles the event that was authorized", LIMIT, async (t) => {
  const node = await fakeNode(t, "cut", allowed, accepted());
  const { reckoner } = clientOf(t, node.url);
  assert.equal(await reckoner.authorize({ ...images, feature: "upscale" }, (hold) => (hold.usage.images = 4)), 4);
  await reckoner.flush();
  const [first, repeated, settled] = node.events();
  assert.equal(calls(node)[0], "POST /v1/authorizations?feature=upscale");
  assert.deepEqual([repeated, settled], [first, { ...first, data: { quantity: "4" } }]);
});

test("an error and a quantity of zero release their holds", LIMIT, async (t) => {
  const node = await fakeNode(t, { status: 200, json: { ...accepted().json, allowed: true } });
  const { reckoner } = clientOf(t, node.url, { producer: "gw" });
  await assert.rejects(
    reckoner.authorize(images, (hold) => (hold.usage.misspelt = 1)),
    TypeError,
  );
  await reckoner.authorize({ ...images, usage: { input: 5, output: 9 } }, (hold) => (hold.usage.output = 0));
  await reckoner.flush();
  assert.deepEqual(
    calls(node).filter((call) => call.startsWith("DELETE")),
    ["r7", "r7%2Foutput"].map((id) => `DELETE /v1/authorizations?account=a%26b&source=gw&id=${id}`),
  );
  const reported = node.requests
    .filter(({ url }) => url.startsWith("/v1/events"))
    .flatMap(({ body }) => JSON.parse(body));
  assert.deepEqual(
    reported.map(({ id }) => id),
    ["r7/input"],
  );
});

test("the work does not run after a denial, a rejection or silence", LIMIT, async (t) => {
  const node = await fakeNode(t, { status: 200, json: { allowed: false, reason: "cap" } }, failed(422), "hang");
  const { reckoner } = clientOf(t, node.url);
  await assert.rejects(reckoner.authorize({ ...images, onUnavailable: "allow" }, assert.fail), Denied);
  await assert.rejects(reckoner.authorize({ ...images, onUnavailable: "allow" }, assert.fail), ReckonerError);
  await assert.rejects(reckoner.authorize({ ...images, timeoutMs: 50 }, assert.fail), Unavailable);
});

test("usage that is allowed without a decision is still reported", LIMIT, async (t) => {
  for (const count of [false, true]) {
    const node = await fakeNode(t, failed(503, { "retry-after": "30" }), accepted());
    const { reckoner } = clientOf(t, node.url);
    assert.equal(
      await reckoner.authorize({ ...images, count, onUnavailable: "allow" }, (hold) => hold.decision),
      undefined,
    );
    await reckoner.flush();
    assert.deepEqual(node.ids(), ["r7", "r7"]);
  }
});

test("an id without its time is rejected", LIMIT, async (t) => {
  const node = await fakeNode(t, allowed);
  const { reckoner } = clientOf(t, node.url);
  await assert.rejects(reckoner.authorize({ ...images, time: undefined }, assert.fail), TypeError);
  assert.throws(() => reckoner.record("images", "a", 1, { id: "r8" }), TypeError);
  assert.deepEqual(node.requests, []);
});
