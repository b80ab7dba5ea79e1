// Decimals and months. An amount is a string or a whole number of 10^-12; a float only ever sizes a bar or a percentage.
const SCALE = 12;

export function exact(decimal: string): bigint {
  const [whole, fraction = ""] = decimal.split(".");
  return BigInt(whole + fraction.padEnd(SCALE, "0").slice(0, SCALE));
}

export function sum(decimals: string[]): string {
  return decimalOf(decimals.reduce((total, own) => total + exact(own), 0n));
}

/** The product of two decimals, truncated to 12 decimal places. */
export const times = (one: string, other: string) => decimalOf((exact(one) * exact(other)) / 10n ** BigInt(SCALE));

function decimalOf(value: bigint): string {
  const digits = (value < 0n ? -value : value).toString().padStart(SCALE + 1, "0");
  const fraction = digits.slice(-SCALE).replace(/0+$/, "");
  return (value < 0n ? "-" : "") + digits.slice(0, -SCALE) + (fraction && `.${fraction}`);
}

/** Orders decimals, the larger first. */
export const descending = (one: string, other: string) => Math.sign(Number(exact(other) - exact(one)));

/** All digits, with spaces between thousands, and at least so many decimals. */
export function number(decimal: string | number, decimals = 0): string {
  const [whole, own = ""] = String(decimal).split(".");
  const fraction = own.padEnd(decimals, "0");
  return whole.replace(/\B(?=(\d{3})+$)/g, "\u00a0").replace("-", "−") + (fraction && `.${fraction}`);
}

export function minorUnit(currency: string): number {
  if (!currency) return 2;
  return new Intl.NumberFormat("en", { style: "currency", currency }).resolvedOptions().maximumFractionDigits!;
}

/** All digits, and at least those of the currency. */
export const money = (decimal: string, currency: string) => number(decimal, minorUnit(currency));

/** `EUR 12.50`, on one line. */
export const amountIn = (decimal: string, currency: string) => `${currency}\u00a0${money(decimal, currency)}`;

/** Rounded half up. */
export function round(decimal: string, decimals: number): string {
  const [value, step] = [exact(decimal), 10n ** BigInt(SCALE - decimals)];
  return decimalOf(((value + (value < 0n ? -step : step) / 2n) / step) * step);
}

/** With exactly the decimals of the currency. */
export const rounded = (decimal: string, currency: string) => money(round(decimal, minorUnit(currency)), currency);

export const signed = (decimal: string, currency: string) =>
  (exact(decimal) > 0n ? "+" : "") + rounded(decimal, currency);

/** From one amount to another in percent; empty where the first is nothing. */
export function change(from: string, to: string): string {
  if (exact(from) <= 0n) return "";
  const percent = (100 * (Number(to) - Number(from))) / Number(from);
  return `${percent > 0 ? "+" : ""}${number(percent.toFixed(1))}\u00a0%`;
}

export const count = (many: number, word: string) => `${number(many)} ${word}${many === 1 ? "" : "s"}`;

export const thisMonth = () => new Date().toISOString().slice(0, 7);

/** In UTC, as the feed counts days. */
export const today = () => new Date().toISOString().slice(0, 10);

export const dayAfter = (day: string, days: number) =>
  new Date(Date.parse(day) + days * 86_400_000).toISOString().slice(0, 10);

/** A day that somebody wrote into an address, or another. */
export const dayOr = (text = "", other: string) =>
  /^\d{4}-\d\d-\d\d$/.test(text) && !isNaN(Date.parse(text)) ? text : other;

export function monthAfter(cycle: string, months: number): string {
  const [year, month] = cycle.split("-").map(Number);
  return new Date(Date.UTC(year, month - 1 + months)).toISOString().slice(0, 7);
}

/** `November 2026`, or `November`. */
export function monthName(cycle: string, withYear = true): string {
  const year = withYear ? "numeric" : undefined;
  return new Date(`${cycle}-01T00:00Z`).toLocaleDateString("en-GB", { month: "long", year, timeZone: "UTC" });
}

/** A cycle that somebody wrote into an address, or this month. */
export const cycleOr = (text: string | undefined, other = thisMonth()) =>
  /^\d{4}-(0[1-9]|1[0-2])$/.test(text ?? "") ? text! : other;

/** Items by a key, in the order in which the keys first come. */
export function groups<T>(items: T[], key: (item: T) => string): [string, T[]][] {
  return [...Map.groupBy(items, key)];
}
