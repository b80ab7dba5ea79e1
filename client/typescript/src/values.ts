// Numbers and instants on their way in and out. No amount or quantity passes through a float.

import { randomUUID } from "node:crypto";

/** An exact decimal number, such as "2.00". It is empty where the API has no value. */
export type Decimal = string;

/** A decimal string, a bigint, or a number that is a safe integer. */
export type Quantity = string | bigint | number;

/** A time in RFC 3339, such as "2026-09-03T22:00:00Z". */
export type Instant = string;

/** A 64-bit integer. In a response it is a bigint only if a number would lose digits. */
export type Int64 = number | bigint;

/** One document, several documents, or their text. */
export type Documents = object | object[] | string;

export interface ApiRequest {
  verb: string;
  path: string;
  query?: object;
  body?: Documents;
  mediaType?: string;
  /** The media type of a file to return in place of JSON. */
  accept?: string;
}

export type Call = <Reply>(request: ApiRequest) => Promise<Reply>;

/** A longer number is no quantity, but can be an id such as "12345e67". */
const QUANTITY_CHARS_MAX = 40;

const DECIMAL = /^([+-]?)(?=\.?\d)(\d*)(?:\.(\d*))?(?:e([+-]?\d{1,2}))?$/i;
/** The node reads these numbers as they are, and a `unique` meter tells "007" from "7". */
const NODE_NUMBER = /^-?\d+(\.\d+)?(e[+-]?\d+)?$/i;
const INSTANT = /^(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d)(\.\d+)?(Z|[+-]\d\d:\d\d)$/i;
const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g;

/** A decimal is `units` divided by ten to the power of `scale`. */
function parseDecimal(text: string): { units: bigint; scale: number } {
  const match = DECIMAL.exec(text);
  if (!match) throw new RangeError(`"${text}" is not a valid decimal number; write it like "12.5"`);
  const [, sign = "", whole = "", fraction = "", exponent = "0"] = match;
  const [units, scale] = [BigInt(sign + whole + fraction), fraction.length - Number(exponent)];
  return scale < 0 ? { units: units * 10n ** BigInt(-scale), scale: 0 } : { units, scale };
}

function formatDecimal(units: bigint, scale: number): Decimal {
  const digits = String(units < 0n ? -units : units).padStart(scale + 1, "0");
  return (units < 0n ? "-" : "") + (scale ? `${digits.slice(0, -scale)}.${digits.slice(-scale)}` : digits);
}

/** The digits of a number, without an exponent or trailing zeros. */
export function exact(quantity: Quantity): Decimal {
  if (typeof quantity === "number" && !Number.isSafeInteger(quantity)) {
    throw new TypeError(`${quantity} is not a safe integer, so it may not be exact; pass a string such as "0.1"`);
  }
  if (!["string", "number", "bigint"].includes(typeof quantity)) {
    throw new TypeError(`${String(quantity)} is not a quantity; pass a decimal string, an integer or a bigint`);
  }
  const { units, scale } = parseDecimal(String(quantity));
  return scale ? formatDecimal(units, scale).replace(/\.?0+$/, "") : String(units);
}

/** The digits of a number, or a text for a `unique` meter. The node rejects a text for any other meter. */
export function quantityOf(value: Quantity): string {
  if (typeof value !== "string" || !value) return exact(value);
  const digits = DECIMAL.test(value) && !NODE_NUMBER.test(value) ? exact(value) : value;
  return digits.length <= QUANTITY_CHARS_MAX ? digits : value;
}

/** The exact sum, with as many decimal places as the longest term. */
export function sum(terms: Decimal[]): Decimal {
  const parsed = terms.map(parseDecimal);
  const scale = parsed.reduce((most, term) => Math.max(most, term.scale), 0);
  const units = parsed.reduce((total, term) => total + term.units * 10n ** BigInt(scale - term.scale), 0n);
  return formatDecimal(units, scale);
}

/** RFC 3339 in UTC. A string keeps the digits that are finer than a `Date`. */
export function instant(at: Date | Instant): Instant {
  const [, local = "", fraction = "", zone = ""] = INSTANT.exec(at instanceof Date ? at.toISOString() : at) ?? [];
  const utc = new Date(local + zone);
  // `Date` turns 30 February into a day in March.
  if (Number.isNaN(utc.getTime()) || !new Date(`${local}Z`).toISOString().startsWith(local.toUpperCase())) {
    throw new RangeError(`${String(at)} is not a time with a time zone; pass a Date or "2026-09-04T00:00:00Z"`);
  }
  return `${utc.toISOString().slice(0, 19)}${fraction.replace(/\.?0+$/, "")}Z`;
}

/** The members that have a value. Rejects objects such as a `Map`, whose content would vanish. */
export function entriesOf(object: object): [string, unknown][] {
  const tag = Object.prototype.toString.call(object);
  if (tag !== "[object Object]") throw new TypeError(`expected a plain object, not ${tag}`);
  return Object.entries(object).filter(([, value]) => value !== undefined && value !== null);
}

/** The text of a name or a parameter. */
export function spell(value: unknown): string {
  if (value instanceof Date) return instant(value);
  if (typeof value === "number" || typeof value === "bigint") return exact(value);
  if (typeof value === "string" || typeof value === "boolean") return String(value);
  throw new TypeError(`expected a string, an integer, a boolean or a Date, not ${String(value)}`);
}

/** A template tag that percent-encodes the ids in a path. */
export function path(parts: TemplateStringsArray, ...ids: (string | number)[]): string {
  return String.raw(parts, ...ids.map((id) => encodeURIComponent(spell(id))));
}

/** A value that nothing is billed by, so it can contain fractional numbers and nulls. */
export class Property {
  constructor(readonly value: unknown) {}
}

/** Like `JSON.stringify`, but it writes bigints and rejects fractional numbers outside a `Property`. */
export function toJson(value: unknown): string {
  return value instanceof Property ? propertyJson(value.value) : exactJson(value);
}

function propertyJson(value: unknown): string {
  // `JSON.stringify` cannot write a bigint, so its digits travel in a marked string.
  const mark = `${Math.random()}:`;
  const json = JSON.stringify(value, (_, inner: unknown) => (typeof inner === "bigint" ? `${mark}${inner}` : inner));
  return json.replaceAll(new RegExp(`"${mark}(-?\\d+)"`, "g"), "$1");
}

function exactJson(value: unknown): string {
  if (typeof value === "number" || typeof value === "bigint") return exact(value);
  if (typeof value === "boolean" || value === null) return String(value);
  if (typeof value !== "object" || value instanceof Date) return JSON.stringify(spell(value));
  if (Array.isArray(value)) return `[${value.map(toJson).join(",")}]`;
  if ("toJSON" in value && typeof value.toJSON === "function") return toJson(value.toJSON());
  const members = entriesOf(value).map(([name, own]) => `${JSON.stringify(name)}:${toJson(own)}`);
  return `{${members.join(",")}}`;
}

/** Like `JSON.parse`, but an integer that a number cannot hold becomes a bigint. */
export function fromJson(text: string): unknown {
  if (!/[:,[]\s*-?\d{16}/.test(text)) return JSON.parse(text);
  // In Node.js 20 a reviver cannot see a number's digits, so they travel in a marked string.
  const mark = randomUUID();
  const marked = text.replace(STRING_OR_NUMBER, (token) =>
    /^-?\d+$/.test(token) && !Number.isSafeInteger(Number(token)) ? `"${mark}${token}"` : token,
  );
  return JSON.parse(marked, (_, value: unknown) =>
    typeof value === "string" && value.startsWith(mark) ? BigInt(value.slice(mark.length)) : value,
  );
}

/** Yields the items of each page. Only an empty token ends a list, since a page can be empty before the last. */
export async function* paginate<Page extends { next_page_token?: string }, Item>(
  readPage: (token: string | undefined) => Promise<Page>,
  itemsOf: (page: Page) => Item[],
): AsyncGenerator<Item> {
  let token: string | undefined;
  do {
    const page = await readPage(token);
    yield* itemsOf(page);
    token = page.next_page_token;
  } while (token);
}
