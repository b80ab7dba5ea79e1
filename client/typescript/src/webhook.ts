// Verifies the Standard Webhooks signature of an event that Reckoner delivers.

import { createHmac, timingSafeEqual } from "node:crypto";

import { InvalidWebhook } from "./errors.js";
import { fromJson, type Instant } from "./values.js";

const TOLERANCE_MS = 5 * 60_000;

/** The headers of a `node:http` request, or a `Headers` object. */
export type WebhookHeaders = Record<string, string | string[] | undefined> | { get(name: string): string | null };

export interface Webhook {
  /** The event's id. A repeated delivery has the same id. */
  id: string;
  /** The event's type, such as "payment.received". */
  type: string;
  timestamp: Instant;
  data: unknown;
}

/**
 * Returns the event of a webhook request. `body` must be the request's body before any parsing. Throws
 * `InvalidWebhook` if no signature matches, or if the request's time is more than five minutes from `now`.
 */
export function verifyWebhook(
  secret: string,
  headers: WebhookHeaders,
  body: string | Uint8Array,
  { now = new Date() }: { now?: Date } = {},
): Webhook {
  const key = Buffer.from(/^whsec_([A-Za-z0-9+/]+=*)$/.exec(secret)?.[1] ?? "", "base64");
  if (!key.length) throw new TypeError("the signing secret must be `whsec_` followed by base64; copy it again");

  const [id, seconds] = [headerOf(headers, "webhook-id"), headerOf(headers, "webhook-timestamp")];
  const digest = createHmac("sha256", key).update(`${id}.${seconds}.`).update(body).digest("base64");
  const expected = Buffer.from(`v1,${digest}`);
  const signatures = headerOf(headers, "webhook-signature")
    .split(" ")
    .map((own) => Buffer.from(own));
  if (!signatures.some((own) => own.length === expected.length && timingSafeEqual(own, expected))) {
    throw new InvalidWebhook("no signature matches; check the secret, and pass the body exactly as it was received");
  }
  if (!(Math.abs(now.getTime() - Number(seconds) * 1_000) <= TOLERANCE_MS)) {
    throw new InvalidWebhook("the webhook's timestamp is more than five minutes from this machine's time");
  }
  return { ...(fromJson(Buffer.from(body).toString()) as Omit<Webhook, "id">), id };
}

function headerOf(headers: WebhookHeaders, name: string): string {
  const value: unknown =
    typeof headers.get === "function"
      ? headers.get(name)
      : Object.entries(headers).find(([own]) => own.toLowerCase() === name)?.[1];
  if (!value) throw new InvalidWebhook(`the request has no ${name} header`);
  return [value].flat().join(" ");
}
