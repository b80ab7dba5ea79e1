// Sends a request: chooses the node, verifies its certificate, and retries.

import { createHash, randomUUID, X509Certificate } from "node:crypto";
import http from "node:http";
import https from "node:https";
import { buffer } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import type { ConnectionOptions } from "node:tls";
import { promisify } from "node:util";
import { gunzip } from "node:zlib";

import { isRetried, messageOf, ReckonerError, Unavailable } from "./errors.js";
import { fromJson } from "./values.js";

/** Every node's certificate has this name, whatever the node's address. */
const CLUSTER_NAME = "cluster.reckoner.internal";

/** Offered with a fingerprint as an ALPN protocol, to choose among a node's authorities while its secret is rotated. */
const AUTHORITY_PROTOCOL = "reckoner-authority/";

/** The pause between two tries is random, up to a bound that doubles from the first value to the second. */
const PAUSE_MIN_MS = 20;
const PAUSE_MAX_MS = 30_000;

const CONNECT_TIMEOUT_MS = 3_000;
const CALL_TIMEOUT_MS = 60_000;
const AUTHORITY_BYTES_MAX = 8 << 10;

export interface HttpRequest {
  verb: string;
  path: string;
  headers: Record<string, string>;
  body?: string;
  timeoutMs?: number;
  /** Marks a background request, which does not keep the process alive and ends with this signal. */
  background?: AbortSignal;
}

export interface HttpReply {
  status: number;
  json: { reason?: string; detail?: string; invalid?: unknown[]; request_id?: string; [name: string]: unknown };
  /** The body, if it has the media type that the header `accept` asked for. */
  file?: Uint8Array;
  retryAfter?: string;
}

const sha256 = (data: string | Buffer): string => createHash("sha256").update(data).digest("hex");

/** The fingerprint of the authority that a token names, or null if the token is mistyped or not Reckoner's. */
export function authorityOf(token: string): string | null {
  const [, body = "", authority = null, check] = /^(rk_[^_]+_[^_]+_([^_]+))_([^_]+)$/.exec(token) ?? [];
  return sha256(body).slice(0, 8) === check ? authority : null;
}

/** The hash of a certificate's public key, without the key's outer DER tag and length. */
function fingerprint(certificate: X509Certificate): string {
  const key = certificate.publicKey.export({ type: "spki", format: "der" });
  const length = key.readUInt8(1);
  return sha256(key.subarray(2 + (length & 0x80 ? length & 0x7f : 0))).slice(0, 32);
}

/** Milliseconds before the next try. The node's `retry-after` takes precedence. */
export function pauseMs(tries: number, retryAfter?: string): number {
  if (retryAfter && /^\d+$/.test(retryAfter)) return Math.min(Number(retryAfter) * 1_000, PAUSE_MAX_MS);
  return Math.random() * Math.min(PAUSE_MAX_MS, PAUSE_MIN_MS * 2 ** tries);
}

/** Adds the idempotency key that all tries of one POST share. An id or reference in the request takes precedence. */
export function withKey(headers: Record<string, string>): Record<string, string> {
  return { "idempotency-key": randomUUID(), ...headers };
}

export class Transport {
  /** The constructor's arguments, for another thread. */
  readonly connection: [urls: string[], token: string, authority?: string];

  readonly #urls: URL[];
  readonly #token: string;
  readonly #pinned: string | null;
  readonly #agents = { http: new http.Agent({ keepAlive: true }), https: new https.Agent({ keepAlive: true }) };
  #trust: (https.RequestOptions & Pick<ConnectionOptions, "ALPNProtocols">) | undefined;
  #turn = 0;

  constructor(urls: string[], token: string, authority?: string) {
    this.connection = [urls, token, authority];
    this.#pinned = authorityOf(token);
    if (token.startsWith("rk_") && !this.#pinned) {
      throw new RangeError("the token is truncated or mistyped; copy it again");
    }
    this.#urls = urls.map((url) => new URL(url.includes("://") ? url : `https://${url}`));
    if (!urls.length || this.#urls.some((url) => !["http:", "https:"].includes(url.protocol))) {
      throw new RangeError("url must list at least one address, each with http or https");
    }
    this.#token = token;
    if (authority) this.#trust = { ca: authority };
  }

  /** Tries once and never throws. If no node responds, the status is 503. */
  async once(request: HttpRequest): Promise<HttpReply> {
    const turn = this.#turn;
    const url = this.#urls[turn % this.#urls.length]!;
    const reply = await this.#ask(url, request).catch((error: unknown) => ({
      status: 503,
      json: { reason: "UNAVAILABLE", detail: `${url.host}: ${messageOf(error)}` },
    }));
    // Concurrent failures on one node advance by one address, so they cannot skip the healthy node.
    if (reply.status >= 500 && turn === this.#turn) this.#turn += 1;
    return reply;
  }

  /** Retries for up to `patienceMs`, and returns the response's JSON or file. A deadline also ends a running try. */
  async call(request: HttpRequest, patienceMs: number, isDeadline = false): Promise<unknown> {
    const deadline = performance.now() + patienceMs;
    const headers = request.verb === "POST" ? withKey(request.headers) : request.headers;
    for (let tries = 0; ; tries++) {
      const timeoutMs = isDeadline ? Math.max(Math.ceil(deadline - performance.now()), PAUSE_MIN_MS) : request.timeoutMs;
      const { status, json, file, retryAfter } = await this.once({ ...request, headers, timeoutMs });
      // A 422 without a reason has a result for each row.
      if (status < 300 || (status === 422 && !("reason" in json))) return file ?? json;
      const pause = pauseMs(tries, retryAfter);
      if (!isRetried(status) || performance.now() + pause > deadline) {
        const Failure = isRetried(status) ? Unavailable : ReckonerError;
        throw new Failure(status, json.reason ?? "", json.detail ?? "", json.invalid, json.request_id);
      }
      await sleep(pause);
    }
  }

  async #ask(url: URL, request: HttpRequest): Promise<HttpReply> {
    const options =
      url.protocol === "http:"
        ? { agent: this.#agents.http }
        : { agent: this.#agents.https, ...(await this.#trustFor(url, request.background)) };
    const headers = { ...request.headers, authorization: `Bearer ${this.#token}`, "accept-encoding": "gzip" };
    const path = url.pathname.replace(/\/+$/, "") + request.path;
    const response = await send(url, { ...request, path, headers }, options);
    const packed = await buffer(response);
    const body = response.headers["content-encoding"] === "gzip" ? await promisify(gunzip)(packed) : packed;

    const status = response.statusCode ?? 502;
    const { accept } = request.headers;
    if (status === 200 && accept && response.headers["content-type"] === accept)
      return { status, json: {}, file: body };
    const json = response.headers["content-type"]?.includes("json") ? fromJson(body.toString()) : null;
    if (typeof json !== "object" || json === null || Array.isArray(json)) {
      const detail = `${url.host} returned HTTP ${status} without a JSON object; check that the URL is a Reckoner node`;
      return { status: status >= 400 ? status : 502, json: { reason: "NO_NODE", detail } };
    }
    return { status, json: json as HttpReply["json"], retryAfter: response.headers["retry-after"] };
  }

  async #trustFor(url: URL, background?: AbortSignal): Promise<https.RequestOptions> {
    if (!this.#trust && this.#pinned) {
      const ca = await fetchAuthority(url, this.#pinned, background);
      this.#trust = { ca, servername: CLUSTER_NAME, ALPNProtocols: ["http/1.1", AUTHORITY_PROTOCOL + this.#pinned] };
    }
    return { ...this.#trust, rejectUnauthorized: true };
  }
}

/** Resolves when the response's headers have arrived. The timeout also covers its body. */
function send(url: URL, request: HttpRequest, options: https.RequestOptions): Promise<http.IncomingMessage> {
  const { verb: method, path, headers, body, background: signal, timeoutMs = CALL_TIMEOUT_MS } = request;
  const isPlain = url.protocol === "http:";
  return new Promise((resolve, reject) => {
    const outgoing = (isPlain ? http : https).request(url, { ...options, method, path, headers, signal }, resolve);
    const limit = (ms: number, what: string) => {
      const timer = setTimeout(() => outgoing.destroy(new Error(`no ${what} within ${ms} ms`)), ms).unref();
      outgoing.once("close", () => clearTimeout(timer));
      return timer;
    };
    limit(timeoutMs, "response");
    outgoing.once("socket", (socket) => {
      if (signal) socket.unref();
      if (outgoing.reusedSocket) return;
      const timer = limit(CONNECT_TIMEOUT_MS, "connection");
      socket.once(isPlain ? "connect" : "secureConnect", () => clearTimeout(timer));
    });
    outgoing.on("error", reject).end(body);
  });
}

/** Asks an unverified server, without the token. The certificate is trusted only if it has the token's fingerprint. */
async function fetchAuthority(url: URL, pinned: string, background?: AbortSignal): Promise<string> {
  const path = `/v1/authority?fingerprint=${pinned}`;
  const request = { verb: "GET", path, headers: { host: "localhost" }, background };
  const options = { agent: false, rejectUnauthorized: false };
  let pem = "";
  for await (const chunk of await send(url, { ...request, timeoutMs: CONNECT_TIMEOUT_MS }, options)) {
    pem += String(chunk);
    if (pem.length > AUTHORITY_BYTES_MAX) break;
  }
  const certificate = pem.startsWith("-----BEGIN CERTIFICATE-----") ? new X509Certificate(pem) : undefined;
  if (!certificate || fingerprint(certificate) !== pinned) {
    throw new Error("the server does not belong to the token's cluster; if you use a TLS proxy, set RECKONER_CA");
  }
  // Only the checked certificate is returned: any that follow it in the response would be trusted too.
  return certificate.toString();
}
