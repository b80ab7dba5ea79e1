// Turns the arguments of `record` into a CloudEvent. Each argument is either sent or rejected with an error.

import { randomUUID } from "node:crypto";

import { entriesOf, exact, instant, Property, quantityOf, spell, toJson, type Instant, type Quantity } from "./values.js";

/** A larger event could hold up its whole batch. */
const EVENT_BYTES_MAX = 64 << 10;

/** The members of an event's `data` that are not attributes. */
const FIELDS = ["quantity", "operation", "region", "end", "amount", "corrects"];

export interface RecordOptions {
  /** Unique within the producer. The default is a random id. If you set it, set `time` too. */
  id?: string | number | bigint;
  /** When the usage occurred. The default is now. */
  time?: Date | Instant;
  operation?: string;
  region?: string;
  /** The end of usage that lasts for a period. */
  end?: Date | Instant;
  /** The amount of money, for a meter that takes amounts. */
  amount?: Quantity;
  /** The id of the record that this record corrects. */
  corrects?: string;
  /** The meter's attributes, such as `{ model: "large" }`. */
  attributes?: Record<string, string | number | bigint | boolean | null | undefined>;
  /** Any JSON values for the usage archive, up to 4 KiB in all, such as `{ user: "ann" }`. */
  properties?: Record<string, unknown>;
  /** Receives this record's rejection, instead of the client's callback. */
  onRefused?: OnRefused;
}

/** A usage record as it is sent. */
export interface UsageEvent {
  specversion: "1.0";
  id: string;
  /** The producer. */
  source: string;
  /** The meter. */
  type: string;
  /** The account. */
  subject: string;
  time: Instant;
  data: Record<string, string | number | bigint>;
}

/** A rejected record. After you fix the cause, you can send it again with the same id. */
export interface Refusal {
  event: UsageEvent;
  /** A stable code, such as UNKNOWN_METER. */
  reason: string;
  detail: string;
}

/** The client does not wait for a promise that the callback returns. */
export type OnRefused = (refusal: Refusal) => unknown;

/** A record in the buffer. Its JSON is fixed, so every retry sends the same id and time. */
export interface Entry {
  line: string;
  onRefused?: OnRefused;
  /** When the record began to wait for its account's sign-up, in milliseconds since 1970. */
  heldSince?: number;
  /** Whether the application knows of its rejection. */
  isReported?: boolean;
}

export type RecordArguments = [meter: string, account: string, quantity?: Quantity | null, options?: RecordOptions];

/** The quantities of one piece of work, by meter. */
export type Usage = Record<string, Quantity>;

export function entryOf(
  producer: string,
  ...[meter, account, quantity, options = {}]: RecordArguments
): Entry & { id: string } {
  return entryWith(producer, meter, account, ifPresent(quantity, quantityOf), options);
}

/** One event for several meters. With one meter, it is an ordinary event, as in an authorization. */
export function entryOfUsage(
  producer: string,
  account: string,
  usage: Usage,
  options: RecordOptions,
): Entry & { id: string } {
  const quantities = Object.entries(usage).map(([meter, quantity]) => [meter, quantityOf(quantity)] as const);
  const [first] = quantities;
  if (!first) throw new TypeError("usage needs at least one meter, such as { input: 900, output: 200 }");
  return entryWith(producer, first[0], account, quantities.length > 1 ? Object.fromEntries(quantities) : first[1], options);
}

function entryWith(
  producer: string,
  meter: string,
  account: string,
  quantity: string | Record<string, string> | undefined,
  options: RecordOptions,
): Entry & { id: string } {
  const { id, time, operation, region, end, amount, corrects, attributes, properties, onRefused, ...others } = options;
  const [unknown] = Object.keys(others);
  if (unknown) throw new TypeError(`record has no option "${unknown}"; put the meter's attributes in \`attributes\``);

  const fields = {
    quantity,
    operation: ifPresent(operation, spell),
    region: ifPresent(region, spell),
    end: ifPresent(end, instant),
    amount: ifPresent(amount, exact),
    corrects: ifPresent(corrects, spell),
  };
  const event = {
    specversion: "1.0",
    id: spell(id ?? randomUUID()),
    source: producer,
    type: spell(meter),
    subject: spell(account),
    time: instant(time ?? new Date()),
    data: {
      ...fields,
      ...(properties && { properties: new Property(Object.fromEntries(entriesOf(properties))) }),
      ...Object.fromEntries(entriesOf(attributes ?? {}).map(attributeOf)),
    },
  };
  const line = toJson(event);
  const bytes = Buffer.byteLength(line);
  if (bytes > EVENT_BYTES_MAX) {
    throw new RangeError(`the record has ${bytes} bytes, but the limit is ${EVENT_BYTES_MAX}`);
  }
  return { id: event.id, line, onRefused };
}

function ifPresent<Value>(value: Value | null | undefined, write: (value: Value) => string): string | undefined {
  return value === undefined || value === null ? undefined : write(value);
}

/** The node reads attributes beside the fields, so an attribute with a field's name would replace that field. */
function attributeOf([name, value]: [string, unknown]): [string, unknown] {
  if (FIELDS.includes(name)) throw new TypeError(`"${name}" is a field of the record; move it out of \`attributes\``);
  return [name, typeof value === "number" ? value : spell(value)];
}
