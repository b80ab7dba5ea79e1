// The client. It sends usage in the background, and all other calls return promises.

import { readFileSync } from "node:fs";

import { Api, type Event, type Hierarchy, type PlanSummary } from "./api.js";
import { authorize, workUnder, type AuthorizeOptions, type Authorization } from "./authorization.js";
import { Customer } from "./customer.js";
import { Unavailable } from "./errors.js";
import { Log, type Logger } from "./log.js";
import { Queue, type QueueSettings } from "./queue.js";
import { entryOf, entryOfUsage, type OnRefused, type RecordArguments, type RecordOptions, type Usage } from "./record.js";
import { EXIT_PATIENCE_MS } from "./shutdown.js";
import { Spool } from "./spool.js";
import { Transport } from "./transport.js";
import { entriesOf, spell, toJson, type ApiRequest } from "./values.js";

const DAY_MS = 86_400_000;

export interface Settings {
  /** One or more addresses, in an array or separated by commas. The default is RECKONER_URL or RECKONER_ENDPOINT. */
  url?: string | string[];
  /** The default is RECKONER_TOKEN, or the token in RECKONER_AUTH, which `reckoner env` sets. */
  token?: string;
  /** Record ids must be unique within a producer. The default is "typescript". */
  producer?: string;
  /** Receives rejected records. Without a callback, they are logged. */
  onRefused?: OnRefused;
  /** A directory that keeps unacknowledged records through a crash. */
  spool?: string;
  /** The most records that may wait for their verdicts. The default is 100,000. */
  buffer?: number;
  /** How long API calls are retried. The default is 30,000. Usage records are retried without a limit. */
  patienceMs?: number;
  /** The default is `console`. */
  logger?: Logger;
  /** Takes the default time of usage from the node's test clock. RECKONER_TEST_CLOCK=1 does the same. */
  testClock?: boolean;
}

/** The fields of a Hierarchy document. */
export interface SignupOptions {
  catalogue: string;
  accounts?: (string | object)[];
  [field: string]: unknown;
}

/** A new customer's profile and plan. */
export interface NewCustomer extends Omit<Parameters<Api["profilesCreate"]>[0], "customer"> {
  metadata?: Record<string, string>;
}

/** The fields of a Hierarchy document that a sign-up with a profile does not have. */
const HIERARCHY_FIELDS = ["kind", "customer", "currency", "payers", "groups", "accounts", "partial", "cycles"];

/** A connection to a cluster. */
export class Reckoner {
  /** Every call of /v1 that has one JSON response. */
  readonly api: Api;

  readonly #producer: string;
  readonly #logger: Logger;
  readonly #patienceMs: number;
  readonly #settings: QueueSettings;
  #queue: Queue | undefined;
  /** How far the test clock was ahead when it was last read. Undefined without a test clock. */
  #clockOffsetMs: number | undefined;

  constructor(settings: Settings = {}) {
    const { url, token, producer, onRefused, spool, buffer = 100_000, patienceMs, logger, testClock, ...others } = settings;
    const [unknown] = Object.keys(others);
    if (unknown) throw new TypeError(`"${unknown}" is not a setting; pass an object such as { url, token, producer }`);
    if (!(buffer >= 1)) throw new RangeError("buffer must be at least 1");

    const { env } = process;
    const addresses = url || env.RECKONER_URL || env.RECKONER_ENDPOINT || "http://127.0.0.1:7400";
    const urls = typeof addresses === "string" ? addresses.split(",").map((own) => own.trim()) : addresses;
    const bearer = token || env.RECKONER_TOKEN || env.RECKONER_AUTH?.split(" ").at(-1);
    if (!bearer) throw new TypeError('no API token was provided; set RECKONER_TOKEN, or run: eval "$(reckoner env)"');

    this.#producer = producer ?? "typescript";
    this.#logger = logger ?? console;
    this.#patienceMs = patienceMs ?? 30_000;
    this.#clockOffsetMs = testClock || /^(1|true)$/i.test(env.RECKONER_TEST_CLOCK ?? "") ? 0 : undefined;
    this.#settings = {
      transport: new Transport(urls, bearer.trim(), env.RECKONER_CA && readFileSync(env.RECKONER_CA, "utf8")),
      log: new Log(this.#logger),
      recordsMax: buffer,
      spool: spool ? new Spool(spool) : undefined,
      onRefused,
    };
    this.api = new Api((request) => this.#call(request));
    if (spool) this.#ownQueue();
  }

  /** Queues a usage record and returns its id. Throws `BufferFull` if the buffer has no room. */
  record(...[meter, account, quantity, options]: RecordArguments): string {
    const entry = entryOf(this.#producer, meter, account, quantity, this.#withTime(options));
    this.#ownQueue().add(entry);
    return entry.id;
  }

  /** Like `record`, but one event feeds several meters, as in `{ input: 900, output: 200 }`. */
  recordUsage(account: string, usage: Usage, options?: RecordOptions): string {
    const entry = entryOfUsage(this.#producer, account, usage, this.#withTime(options));
    this.#ownQueue().add(entry);
    return entry.id;
  }

  /** Like `record`, but waits for room in the buffer. The record is queued when the promise resolves. */
  async recordOrWait(...[meter, account, quantity, options]: RecordArguments): Promise<string> {
    if (this.#clockOffsetMs !== undefined) await this.now();
    const entry = entryOf(this.#producer, meter, account, quantity, this.#withTime(options));
    await this.#ownQueue().addOrWait(entry);
    return entry.id;
  }

  /** Holds the usage, runs the work and reports `hold.usage`. Throws `Denied`, and releases if the work throws. */
  authorize<Result>(options: AuthorizeOptions, work: (hold: Authorization) => Result): Promise<Awaited<Result>>;
  /** Holds the usage or throws `Denied`. The caller settles or releases the hold. */
  authorize(options: AuthorizeOptions): Promise<Authorization>;
  async authorize(options: AuthorizeOptions, work?: (hold: Authorization) => unknown): Promise<unknown> {
    const connection = { transport: this.#settings.transport, producer: this.#producer, logger: this.#logger };
    if (this.#clockOffsetMs !== undefined) await this.now();
    const queue = (...record: RecordArguments): Promise<string> => this.recordOrWait(...record);
    const hold = await authorize({ ...connection, queue }, { ...options, ...this.#withTime({ id: options.id, time: options.time }) });
    return work ? workUnder(hold, work) : hold;
  }

  /** Waits until all queued records are acknowledged. Throws after `timeoutMs`; the records stay queued. */
  async flush({ timeoutMs = Infinity }: { timeoutMs?: number } = {}): Promise<void> {
    const queue = this.#ownQueue();
    const missing = await queue.flush(timeoutMs);
    if (missing) {
      throw new Unavailable(503, "UNAVAILABLE", `${missing} records are not yet acknowledged: ${queue.failure}`);
    }
  }

  /** Flushes for up to `timeoutMs`, then stops sending and logs how many records are left. */
  async close({ timeoutMs = EXIT_PATIENCE_MS }: { timeoutMs?: number } = {}): Promise<void> {
    await this.#queue?.close(timeoutMs);
  }

  /** The time that usage gets by default. With a test clock, this asks the node. */
  async now(): Promise<Date> {
    return this.#clockOffsetMs === undefined ? new Date() : this.#followClock((await this.api.testClockShow()).now);
  }

  /**
   * Flushes, then moves a test node's clock `to` a day or time, or by `days`. Resolves to the new time when the renewals,
   * closes, payments and webhooks that fell due are done. Without options, it only waits for the work that is due now.
   */
  async advanceClock({ to, days }: { to?: Date | string; days?: number } = {}): Promise<Date> {
    if (to !== undefined && days !== undefined) throw new TypeError("pass either `to` or `days`");
    let now = this.#followClock((await this.api.testClockShow()).now);
    await this.flush({ timeoutMs: this.#patienceMs });
    const target = typeof to === "string" ? to : (to ?? new Date(now.getTime() + (days ?? 0) * DAY_MS)).toISOString();
    for (;;) {
      const [before, reply] = [now.toISOString().slice(0, 10), await this.api.testClockAdvance({ to: target })];
      now = this.#followClock(reply.now);
      if (reply.state === "done") return now;
      if (reply.now.startsWith(before)) {
        throw new Unavailable(202, "OUTCOME_UNKNOWN", `work that is due on ${before} does not finish. ${reply.waiting_for}`);
      }
    }
  }

  /** Iterates over all customers. */
  customers(): AsyncGenerator<Hierarchy> {
    return this.api.iterDocumentsListAccounts();
  }

  /** Iterates over the plans that a customer can subscribe to. */
  plans(options: { catalogue?: string } = {}): AsyncGenerator<PlanSummary> {
    return this.api.iterPlansList(options);
  }

  /** Iterates over the event feed, or only over `types` such as "payment.*". */
  events(options: { types?: string[]; customer?: string } = {}): AsyncGenerator<Event> {
    return this.api.iterEventsListAllEvents(options);
  }

  /** Returns a handle for a customer, without calling the cluster. */
  customer(customer: string): Customer {
    return new Customer(this.api, customer, this.#logger);
  }

  /** Finds up to `limit` customers by id, name, e-mail address or tax id, ignoring case and accents. */
  async searchCustomers(query = "", { limit = 100 }: { limit?: number } = {}): Promise<Hierarchy[]> {
    const found: Hierarchy[] = [];
    let token: string | undefined;
    while (token !== "" && found.length < limit) {
      const page = await this.api.profilesSearch({ query, page_size: limit - found.length, page_token: token });
      found.push(...page.customers);
      token = page.next_page_token;
    }
    return found;
  }

  /** Creates a customer with its profile and plan. Repeating the call changes nothing. */
  signup(customer: string, options?: NewCustomer): Promise<Customer>;
  /** Creates or updates a customer's hierarchy. Omitted fields keep their values. */
  signup(customer: string, options: SignupOptions): Promise<Customer>;
  async signup(customer: string, options: NewCustomer | SignupOptions = {}): Promise<Customer> {
    const names = entriesOf(options).map(([name]) => name);
    const ofHierarchy = names.find((name) => HIERARCHY_FIELDS.includes(name));
    const other = names.find((name) => name !== "catalogue" && !HIERARCHY_FIELDS.includes(name));
    if (names.length && !other) return this.#putHierarchy(customer, options as SignupOptions);
    if (ofHierarchy) {
      throw new TypeError(
        `signup() does not take "${ofHierarchy}" with "${other}"; call addAccount() afterwards, or sign up with only ` +
          "the fields of a Hierarchy and then call updateProfile() and subscribe()",
      );
    }
    const { warnings } = await this.api.profilesCreate({ ...options, customer });
    warnings.forEach((warning) => this.#logger.warn(warning));
    return this.customer(customer);
  }

  async #putHierarchy(customer: string, options: SignupOptions): Promise<Customer> {
    const accounts = options.accounts?.map((own) => (typeof own === "string" ? { id: own } : own));
    const { verdict, job } = await this.api.documentsPutCustomer(customer, { ...options, accounts });
    if (verdict === "running" && (await this.api.documentsJob(job)).state !== "done") {
      throw new Unavailable(202, "OUTCOME_UNKNOWN", `job ${job} has not finished yet; call signup() again`);
    }
    return this.customer(customer);
  }

  #followClock(now: string): Date {
    this.#clockOffsetMs = Date.parse(now) - Date.now();
    return new Date(now);
  }

  #withTime(options: RecordOptions = {}): RecordOptions {
    if (options.id !== undefined && options.time === undefined) {
      throw new TypeError("a record with an `id` needs its `time`, so that a retry is the same record; pass both or neither");
    }
    if (this.#clockOffsetMs === undefined) return options;
    return { ...options, time: options.time ?? new Date(Date.now() + this.#clockOffsetMs) };
  }

  #ownQueue(): Queue {
    if (!this.#queue || this.#queue.isStopped) this.#queue = new Queue(this.#settings);
    return this.#queue;
  }

  async #call<Reply>({
    verb,
    path,
    query = {},
    body,
    mediaType = "application/json",
    accept,
  }: ApiRequest): Promise<Reply> {
    const parameters = new URLSearchParams();
    for (const [name, values] of entriesOf(query)) {
      for (const value of [values].flat()) parameters.append(name, spell(value));
    }
    const headers: Record<string, string> = accept ? { accept } : {};
    // A credit note's reference defaults to its reason, but the node would prefer the random idempotency key.
    if (verb === "POST" && /\/bills\/.+\/refunds$/.test(path)) {
      const refund = body as { reference?: string; reason?: string };
      body = { ...refund, reference: refund.reference || refund.reason };
    }
    let text: string | undefined;
    if (typeof body === "string") {
      text = body;
      headers["content-type"] = mediaType.replace("application/json", "application/yaml");
    } else if (body) {
      text = [body].flat().map(toJson).join("\n");
      headers["content-type"] = mediaType;
    }

    const request = { verb, path: parameters.size ? `${path}?${parameters}` : path, headers, body: text };
    return (await this.#settings.transport.call(request, this.#patienceMs)) as Reply;
  }
}
