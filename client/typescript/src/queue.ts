// Holds records between `record` and their verdicts, and sends them in batches.
//
// Background timers and requests never keep the process alive. Only a caller who waits does.

import { setTimeout as sleep } from "node:timers/promises";

import { BufferFull, isRetried, messageOf } from "./errors.js";
import { handOver } from "./handover.js";
import type { Log } from "./log.js";
import type { Entry, OnRefused, Refusal, UsageEvent } from "./record.js";
import { running, sendIfExiting, watchSignals } from "./shutdown.js";
import type { Spool, SpoolFile } from "./spool.js";
import { pauseMs, withKey, type Transport } from "./transport.js";
import { fromJson } from "./values.js";

/** A batch is sent when it reaches any of these limits. */
const BATCH_RECORDS = 1_000;
const BATCH_BYTES = 1 << 20;
const BATCH_AGE_MS = 200;

const SEND_TIMEOUT_MS = 40_000;

/** How often the spool's leases are renewed and abandoned files are looked for. */
const SPOOL_INTERVAL_MS = 10_000;

/** The longest pause between two tries while a caller waits in `flush` or `close`. */
const FLUSH_PAUSE_MS = 500;

/** How long a record of an unknown account waits for its sign-up, and how often one batch of such records is resent. */
const HOLD_MS = 15 * 60_000;
const RESEND_INTERVAL_MS = 2_000;

/** A longer delay makes `setTimeout` fire at once. */
const TIMER_MAX_MS = 2 ** 31 - 1;

interface Batch {
  entries: Entry[];
  bytes: number;
  begun: number;
  file?: SpoolFile;
  /** Whether its records wait for a sign-up, and whether a caller of `flush` wants their verdicts now. */
  isHeld?: boolean;
  isFlushed?: boolean;
}

interface Verdict {
  index: number;
  verdict: string;
  reason?: string;
  detail?: string;
  ignored?: string[];
}

export interface QueueSettings {
  transport: Transport;
  log: Pick<Log, "write" | "warnRarely">;
  recordsMax: number;
  spool?: Spool;
  onRefused?: OnRefused;
}

const hasRoom = (batch: Batch): boolean => batch.entries.length < BATCH_RECORDS && batch.bytes < BATCH_BYTES;

export class Queue {
  /** Why the latest try failed. */
  failure = "no response yet";

  readonly #settings: QueueSettings;
  readonly #batches: Batch[] = [];
  /** The records of unknown accounts, outside the queue so that they delay no others. */
  readonly #held: Batch[] = [];
  readonly #resendTimer = setInterval(() => this.#resend(1), RESEND_INTERVAL_MS).unref();
  readonly #stop = new AbortController();
  readonly #spoolTimer: NodeJS.Timeout | undefined;
  /** The callers who wait for a verdict, and those who wait for room, in order. */
  readonly #flushes = new Set<() => void>();
  readonly #blocked = new Set<() => void>();
  #keepAlive: NodeJS.Timeout | undefined;
  #wakeSender: (() => void) | undefined;
  /** The batch that still takes records. */
  #open: Batch | undefined;
  /** Records since the start: all that were queued, and those with a verdict. */
  #taken = 0;
  #answered = 0;

  constructor(settings: QueueSettings) {
    this.#settings = settings;
    this.#adopt();
    if (settings.spool) this.#spoolTimer = setInterval(() => this.#tendSpool(), SPOOL_INTERVAL_MS).unref();
    running.add(this);
    watchSignals();
    void this.#run();
  }

  /** The number of records without a verdict. */
  get length(): number {
    return this.#taken - this.#answered;
  }

  /** The same, with the records that wait for a sign-up. */
  get unsent(): number {
    return this.length + this.#heldCount;
  }

  get #heldCount(): number {
    return this.#held.reduce((count, batch) => count + batch.entries.length, 0);
  }

  get #unsentBatches(): Batch[] {
    return [...this.#batches, ...this.#held];
  }

  get #isFull(): boolean {
    return this.length >= this.#settings.recordsMax;
  }

  get isStopped(): boolean {
    return this.#stop.signal.aborted;
  }

  add(entry: Entry): void {
    if (this.#isFull || this.isStopped) {
      throw new BufferFull(`the buffer is full with ${this.length} unacknowledged records: ${this.failure}`);
    }
    const file = this.#open?.file ?? this.#settings.spool?.newFile();
    const batch = this.#open ?? { entries: [], bytes: 0, begun: performance.now(), file };
    file?.append(entry.line);
    batch.entries.push(entry);
    batch.bytes += Buffer.byteLength(entry.line);
    this.#taken += 1;

    if (!this.#open) this.#batches.push(batch);
    this.#open = hasRoom(batch) ? batch : undefined;
    if (batch.entries.length === 1 || !this.#open || this.#isFull) this.#wakeSender?.();
    sendIfExiting();
  }

  async addOrWait(entry: Entry): Promise<void> {
    if (!this.#isFull) return this.add(entry);
    return new Promise((resolve, reject) => {
      this.#blocked.add(() => {
        try {
          resolve(this.add(entry));
        } catch (error) {
          reject(error);
        }
      });
      this.#keepAlive ??= setInterval(() => {}, TIMER_MAX_MS);
    });
  }

  /** Waits for the verdicts of the records so far, and returns how many are still missing. */
  async flush(timeoutMs: number): Promise<number> {
    const deadline = performance.now() + timeoutMs;
    const missing = await this.#awaitVerdicts(timeoutMs);
    if (missing) return missing;
    this.#resend(Infinity);
    const resent = this.#batches.filter((batch) => batch.isHeld);
    resent.forEach((batch) => (batch.isFlushed = true));
    return resent.length ? this.#awaitVerdicts(deadline - performance.now()) : 0;
  }

  /** Flushes until nothing is left, and stops. Callbacks and waiting callers can add records meanwhile. */
  async close(timeoutMs: number, waitsForSignups = !this.#settings.spool): Promise<void> {
    const deadline = performance.now() + timeoutMs;
    const left = () => (this.isStopped ? 0 : deadline - performance.now());
    while (this.unsent && left() > 0) {
      await this.flush(left());
      if (this.length || !this.#held.length) continue;
      if (!waitsForSignups) break;
      await sleep(Math.max(0, Math.min(FLUSH_PAUSE_MS, left())));
    }
    this.stop();
  }

  /** Like `close`, without the event loop. */
  closeSync(timeoutMs: number): void {
    if (!this.unsent) return this.stop();
    const { transport, spool, log } = this.#settings;
    const entries = this.#unsentBatches.flatMap((batch) => batch.entries);
    const { unsent, failure, refusals, warnings } = handOver({
      connection: transport.connection,
      lines: entries.map((entry) => entry.line),
      waitsForSignups: !spool,
      deadline: Date.now() + timeoutMs,
    });
    if (!unsent) this.#useSpool(() => this.#unsentBatches.forEach((batch) => batch.file?.remove()));
    this.failure = failure;
    this.stop(unsent);
    warnings.forEach((warning) => log.warnRarely(warning));
    for (const [index, refusal] of refusals) {
      if (!entries[index]!.isReported) this.#refuse(entries[index]!, refusal);
    }
  }

  async #awaitVerdicts(timeoutMs: number): Promise<number> {
    const wanted = this.#taken;
    if (this.#answered < wanted && !this.isStopped) {
      await new Promise<void>((resolve) => {
        const finish = () => {
          clearTimeout(timer);
          this.#flushes.delete(check);
          resolve();
        };
        const check = () => (this.#answered >= wanted || this.isStopped) && finish();
        const timer =
          timeoutMs > TIMER_MAX_MS ? setInterval(check, TIMER_MAX_MS) : setTimeout(finish, Math.max(0, timeoutMs));
        this.#flushes.add(check);
        this.#open = undefined;
        this.#wakeSender?.();
      });
    }
    return Math.max(0, wanted - this.#answered);
  }

  /** Stops sending. Records without a verdict stay in the spool for other clients. */
  stop(unsent = this.unsent): void {
    if (this.isStopped) return;
    this.#stop.abort();
    running.delete(this);
    clearInterval(this.#spoolTimer);
    clearInterval(this.#resendTimer);
    this.#useSpool(() => this.#unsentBatches.forEach((batch) => batch.file?.release()));
    if (unsent) {
      const fate = this.#settings.spool ? "remain in the spool" : "are lost";
      this.#settings.log.write("error", `${unsent} unacknowledged records ${fate}: ${this.failure}`);
    }
    this.#wakeSender?.();
    this.#wakeCallers();
  }

  async #run(): Promise<void> {
    while (!this.isStopped) {
      const batch = this.#batches[0];
      if (!batch) {
        await this.#sleep(TIMER_MAX_MS);
        continue;
      }
      if (batch === this.#open) {
        const left = batch.begun + BATCH_AGE_MS - performance.now();
        if (left > 0 && !this.#isFull) {
          await this.#sleep(left);
          continue;
        }
        this.#open = undefined;
      }
      const verdicts = await this.#send(batch);
      if (!this.isStopped) this.#settle(batch, verdicts);
    }
  }

  /** Retries until there are verdicts, because a wrong token or address does not make the records wrong. */
  async #send(batch: Batch): Promise<Verdict[]> {
    const { transport, log } = this.#settings;
    const request = {
      verb: "POST",
      path: "/v1/events?verdicts=problems",
      headers: withKey({ "content-type": "application/cloudevents-batch+json" }),
      body: `[${batch.entries.map((entry) => entry.line).join(",")}]`,
      timeoutMs: SEND_TIMEOUT_MS,
      background: this.#stop.signal,
    };
    await batch.file?.sync().catch((error: unknown) => this.#warnOfSpool(error));
    for (let tries = 0; !this.isStopped; tries++) {
      const { status, json, retryAfter } = await transport.once(request);
      for (const usage of Array.isArray(json.unpriced) ? json.unpriced : []) {
        log.warnRarely(`this usage was counted but has no price; add a SKU for it: ${JSON.stringify(usage)}`);
      }
      if ("counts" in json && Array.isArray(json.events) && !isRetried(status)) return json.events as Verdict[];
      if (this.isStopped) break;

      this.failure = `${json.reason ?? status}: ${json.detail ?? "some records must be resent"}`;
      if (tries >= 5 || !isRetried(status)) {
        log.warnRarely(`cannot deliver usage records; they stay buffered and will be retried: ${this.failure}`, "send");
      }
      await this.#pause(pauseMs(tries, retryAfter));
    }
    return [];
  }

  /** A process that is ending must not sleep through its last seconds. */
  async #pause(ms: number): Promise<void> {
    const begun = performance.now();
    const left = () => begun + (this.#flushes.size ? Math.min(ms, FLUSH_PAUSE_MS) : ms) - performance.now();
    do {
      await this.#sleep(Math.max(0, left()));
    } while (left() > 0 && !this.isStopped);
  }

  #sleep(ms: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = setTimeout(resolve, ms).unref();
      this.#wakeSender = () => {
        clearTimeout(timer);
        resolve();
      };
    });
  }

  /** Makes room before the callbacks run, so that a callback can record a replacement. */
  #settle(batch: Batch, verdicts: Verdict[]): void {
    this.#batches.shift();
    this.#answered += batch.entries.length;
    for (const verdict of verdicts) {
      const entry = batch.entries[verdict?.index];
      if (entry) this.#report(batch, entry, verdict);
    }
    this.#limitHeld();
    this.#useSpool(() => batch.file?.remove());
    // Only adopted batches have no bytes. More files may be waiting behind them.
    if (!this.#batches.length && !batch.bytes) this.#adopt();
    this.#wakeCallers();
  }

  #report(batch: Batch, entry: Entry, { verdict, reason = "", detail = "", ignored = [] }: Verdict): void {
    const { log } = this.#settings;
    const event = fromJson(entry.line) as UsageEvent;
    if (verdict !== "refused") {
      if (ignored.length) log.warnRarely(`meter ${event.type} ignores these fields: ${ignored.join(", ")}`);
      return;
    }
    if (reason === "UNKNOWN_ACCOUNT") {
      // An adopted record may have waited in earlier processes.
      entry.heldSince ??= batch.bytes ? Date.now() : Math.min(Date.now(), Date.parse(event.time));
      if (Date.now() - entry.heldSince < HOLD_MS) {
        this.#hold(entry);
        this.failure = `${reason}: ${detail}`;
        if (!batch.isFlushed || entry.isReported) return;
        detail += "; the client keeps the record for a while, in case the account is about to be created";
      }
    }
    this.#refuse(entry, { event, reason, detail });
  }

  #hold(entry: Entry): void {
    let batch = this.#held.at(-1);
    if (!batch || !hasRoom(batch)) {
      batch = { entries: [], bytes: 0, begun: 0, file: this.#settings.spool?.newFile(), isHeld: true };
      this.#held.push(batch);
    }
    this.#useSpool(() => batch.file?.append(entry.line));
    batch.entries.push(entry);
    batch.bytes += Buffer.byteLength(entry.line);
  }

  /** Gives up the batches that are next in line. Half of the buffer stays free for new records during a resend. */
  #limitHeld(): void {
    while (this.#heldCount > Math.ceil(this.#settings.recordsMax / 2)) {
      const batch = this.#held.shift()!;
      for (const entry of batch.entries) {
        const event = fromJson(entry.line) as UsageEvent;
        const detail = `account '${event.subject}' is unknown, and too many records are waiting for a sign-up`;
        this.#refuse(entry, { event, reason: "UNKNOWN_ACCOUNT", detail });
      }
      this.#useSpool(() => batch.file?.remove());
    }
  }

  #resend(batches: number): void {
    for (const batch of this.#held.splice(0, batches)) {
      this.#batches.push(batch);
      this.#taken += batch.entries.length;
      this.#wakeSender?.();
    }
  }

  /** A callback hears of a record only once. */
  #refuse(entry: Entry, { event, reason, detail }: Refusal): void {
    const { log } = this.#settings;
    const onRefused = entry.isReported ? undefined : (entry.onRefused ?? this.#settings.onRefused);
    entry.isReported = true;
    if (!onRefused) return log.write("warn", `record ${event.id} was rejected: ${reason}: ${detail}`);
    const call = async (refusal: Refusal) => onRefused(refusal);
    call({ event, reason, detail }).catch((error: unknown) => {
      log.write("error", `the onRefused callback failed for record ${event.id} (${reason}): ${messageOf(error)}`);
    });
  }

  #wakeCallers(): void {
    for (const admit of this.#blocked) {
      if (this.#isFull && !this.isStopped) break;
      this.#blocked.delete(admit);
      admit();
    }
    if (!this.#blocked.size) {
      clearInterval(this.#keepAlive);
      this.#keepAlive = undefined;
    }
    this.#flushes.forEach((check) => check());
  }

  #tendSpool(): void {
    this.#useSpool(() => this.#unsentBatches.forEach((batch) => batch.file?.renew()));
    if (!this.#batches.length) this.#adopt();
  }

  /** Stops at half of the buffer, which leaves room for new records. */
  #adopt(): void {
    this.#useSpool(() => {
      for (const { file, lines } of this.#settings.spool?.adopt() ?? []) {
        if (!lines.length) {
          file.remove();
          continue;
        }
        this.#batches.push({ entries: lines.map((line) => ({ line })), bytes: 0, begun: 0, file });
        this.#taken += lines.length;
        this.#wakeSender?.();
        if (this.length > this.#settings.recordsMax / 2) break;
      }
    });
  }

  /** A failing disk must not stop the records in memory from being sent. */
  #useSpool(work: () => void): void {
    try {
      work();
    } catch (error) {
      this.#warnOfSpool(error);
    }
  }

  #warnOfSpool(error: unknown): void {
    this.#settings.log.warnRarely(`cannot use the spool directory: ${messageOf(error)}`, "spool");
  }
}
