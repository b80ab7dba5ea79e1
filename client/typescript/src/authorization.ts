// Asks before serving: holds usage for a piece of work, and then settles or releases it.

import { randomUUID } from "node:crypto";

import type { AuthorizeReply } from "./api.js";
import { messageOf, Unavailable } from "./errors.js";
import type { Logger } from "./log.js";
import { entryOf, type RecordArguments, type RecordOptions } from "./record.js";
import { entriesOf, exact, spell, type Quantity } from "./values.js";

export interface AuthorizeOptions extends Omit<RecordOptions, "corrects"> {
  account: string;
  /** The highest expected quantity of each meter. With several meters, each record has the id `<id>/<meter>`. */
  usage?: Record<string, Quantity>;
  /** A feature that the account must have. */
  feature?: string;
  /** The seconds until the holds expire. The default is 60. */
  ttl?: number;
  /** Counts the usage at once instead of holding it. */
  count?: boolean;
  /** Only asks, and stores nothing. */
  dryRun?: boolean;
  /** How long to wait for a decision. The default is 5,000. */
  timeoutMs?: number;
  /** What happens without a decision. The default is "throw". With "allow", the usage can exceed a cap. */
  onUnavailable?: "throw" | "allow";
}

/** The parts of a client that an authorization needs. */
export interface Connection {
  /** Not the class, whose declaration would make applications need Node's types. */
  transport: {
    call(
      request: { verb: string; path: string; headers: Record<string, string>; body?: string },
      patienceMs: number,
      isDeadline: boolean,
    ): Promise<unknown>;
  };
  producer: string;
  logger: Logger;
  queue: (...record: RecordArguments) => Promise<unknown>;
}

/** The usage is not allowed. */
export class Denied extends Error {
  override name = "Denied";
  /** "cap", "feature", "unpriced", "dunning" or "ended". */
  readonly reason: string;

  constructor(readonly decision: AuthorizeReply) {
    super(`${decision.reason}: ${decision.detail}`);
    this.reason = decision.reason ?? "";
  }
}

/** Authorized usage. */
export interface Authorization {
  /** Undefined if the cluster did not answer and `onUnavailable` is "allow". */
  readonly decision: AuthorizeReply | undefined;
  /** The quantities to report, by meter. They start as the authorized ones. */
  readonly usage: Record<string, Quantity>;
  /** The amount to report, for a meter that counts amounts. */
  amount: Quantity | undefined;
  /** Queues the usage, as `recordOrWait` does. A quantity of zero is released instead. Later calls do nothing. */
  settle(): Promise<void>;
  /** Gives up the usage that is not settled. If the cluster does not answer, the holds expire. */
  release(): Promise<void>;
}

export async function authorize(connection: Connection, options: AuthorizeOptions): Promise<Authorization> {
  const { account, usage = {}, feature, ttl, count, dryRun, ...rest } = options;
  const { timeoutMs = 5_000, onUnavailable = "throw", id = randomUUID(), time = new Date(), ...fields } = rest;
  if (!["throw", "allow"].includes(onUnavailable)) throw new TypeError('onUnavailable must be "throw" or "allow"');
  const meters = Object.keys(usage);
  const [unused] = meters.length ? [] : Object.keys(fields);
  if (unused) throw new TypeError(`"${unused}" is not an option without \`usage\`, such as { images: 10 }`);

  const { transport, producer, logger, queue } = connection;
  const idOf = (meter: string): string => (meters.length > 1 ? `${spell(id)}/${meter}` : spell(id));
  const call = (verb: string, query: object, body?: string): Promise<unknown> => {
    const parameters = new URLSearchParams(
      entriesOf(query).map(([name, value]) => [name, spell(value)] as [string, string]),
    );
    const headers: Record<string, string> = body ? { "content-type": "application/json" } : {};
    return transport.call({ verb, path: `/v1/authorizations?${parameters}`, headers, body }, timeoutMs, true);
  };

  const events = meters.map((meter) =>
    entryOf(producer, meter, account, usage[meter], { ...fields, id: idOf(meter), time }),
  );
  const query = { feature, ttl, count, dry_run: dryRun, account: meters.length ? undefined : account };
  const decision = (await call("POST", query, `[${events.map((event) => event.line).join()}]`).catch(
    (error: unknown) => {
      if (!(error instanceof Unavailable && onUnavailable === "allow")) throw error;
    },
  )) as AuthorizeReply | undefined;
  if (decision && !decision.allowed) throw new Denied(decision);

  const open = new Set(dryRun || (count && decision) ? [] : meters);
  const hold: Authorization = {
    decision,
    // A quantity that would never be reported cannot be set.
    usage: dryRun || count ? Object.freeze({ ...usage }) : Object.seal({ ...usage }),
    amount: fields.amount,
    async settle() {
      for (const meter of open) {
        if (exact(hold.usage[meter] ?? 1) === "0") continue;
        open.delete(meter);
        await queue(meter, account, hold.usage[meter], { ...fields, id: idOf(meter), time, amount: hold.amount });
      }
      await hold.release();
    },
    async release() {
      const calls = [...open].map((meter) => call("DELETE", { account, source: producer, id: idOf(meter) }));
      open.clear();
      await Promise.all(calls).catch((error: unknown) => {
        logger.warn(`reckoner: could not release a hold, so it will expire: ${messageOf(error)}`);
      });
    },
  };
  if (count) await hold.settle();
  return hold;
}

/** Settles the hold after the work, or releases it if the work throws. */
export async function workUnder<Result>(
  hold: Authorization,
  work: (hold: Authorization) => Result,
): Promise<Awaited<Result>> {
  try {
    const result = await work(hold);
    await hold.settle();
    return result;
  } finally {
    await hold.release();
  }
}
