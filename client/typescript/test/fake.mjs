// A scripted HTTP server on loopback, and a client for it.

import { execFile } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";

import { Reckoner } from "../dist/index.js";

export const LIMIT = { timeout: 60_000 };

export const accepted = (events = []) => ({ status: 200, json: { counts: {}, events } });
export const failed = (status, headers) => ({ status, json: { reason: "NO", detail: "scripted" }, headers });
export const refused = (...indexes) => ({
  ...accepted(indexes.map((index) => ({ index, verdict: "refused", reason: "UNKNOWN_METER", detail: "why" }))),
  status: 422,
});

/** Gives these replies in order, and the last one for ever. "cut" drops the connection, and "hang" never replies. */
export async function fakeNode(t, ...replies) {
  const requests = [];
  const server = createServer(async (request, response) => {
    const body = await text(request).catch(() => "[]");
    requests.push({ verb: request.method, url: request.url, headers: request.headers, body });
    const next = replies.length > 1 ? replies.shift() : replies[0];
    const reply = typeof next === "function" ? next(JSON.parse(body)) : next;
    if (reply === "cut") request.socket.destroy();
    if (typeof reply === "string") return;
    response.writeHead(reply.status, { "content-type": "application/json", ...reply.headers });
    response.end(reply.text ?? JSON.stringify(reply.json));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  const events = () => requests.flatMap((request) => JSON.parse(request.body));
  const ids = () => events().map((event) => event.id);
  return { url: `http://127.0.0.1:${server.address().port}`, requests, replies, events, ids };
}

/** A client whose messages are collected in `logs`. */
export function clientOf(t, url, settings) {
  const logs = [];
  const logger = { warn: (line) => logs.push(line), error: (line) => logs.push(line) };
  const reckoner = new Reckoner({ url, token: "jwt", logger, ...settings });
  t.after(() => reckoner.close({ timeoutMs: 0 }));
  return { reckoner, logs };
}

/** Runs a program that has a client called `reckoner`. */
export function program(settings, code) {
  const text = `import { Reckoner } from "${new URL("../dist/index.js", import.meta.url)}";
    const reckoner = new Reckoner(${JSON.stringify({ token: "jwt", ...settings })}); ${code}`;
  const limits = { timeout: 30_000, killSignal: "SIGKILL" };
  return promisify(execFile)(process.execPath, ["--input-type=module", "--eval", text], limits);
}

export function temporaryFolder(t) {
  const folder = mkdtempSync(join(tmpdir(), "reckoner-"));
  t.after(() => rmSync(folder, { recursive: true, force: true }));
  return folder;
}

export async function until(isTrue) {
  const deadline = Date.now() + 30_000;
  while (!isTrue()) {
    if (Date.now() > deadline) throw new Error(`still false after 30 s: ${isTrue}`);
    await sleep(10);
  }
}
