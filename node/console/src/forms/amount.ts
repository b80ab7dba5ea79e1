// Checks an amount that a user has typed.
import { Problem } from "../api";
import { exact } from "../numbers";

export function positiveAmount(text: string): string {
  if (/^\d+(\.\d{1,12})?$/.test(text) && exact(text) > 0n) return text;
  throw new Problem(`'${text}' is not a valid amount; enter a number above 0, such as 12.50`);
}
