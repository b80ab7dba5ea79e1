// The account holder's address in the form for a direct debit mandate.
import { Problem } from "../api";
import type { Values } from "../confirm";
import { Field } from "../ui";

export const MandateAddress = () => (
  <fieldset class="row">
    <legend>Account holder's address</legend>
    <p class="quiet">Required only if your bank or the payer's bank is outside the European Economic Area.</p>
    <div class="pair">
      <Field label="Street and number">
        <input name="street" maxLength={70} autocomplete="off" />
      </Field>
      <Field label="Postcode">
        <input name="postcode" maxLength={16} autocomplete="off" />
      </Field>
      <Field label="Town">
        <input name="town" maxLength={35} autocomplete="off" />
      </Field>
      <Field label="Country code">
        <input name="country" pattern="[A-Za-z]{2}" placeholder="such as CH" autocomplete="off" />
      </Field>
    </div>
  </fieldset>
);

/** The address on one line, or an empty string if none was entered. */
export function addressOf({ street, postcode, town, country }: Values): string {
  if (!street && !postcode && !town && !country) return "";
  if (!town || !country) throw new Problem("an address needs at least a town and a country code");
  return [street, `${postcode} ${town}`.trim(), country.toUpperCase()].filter(Boolean).join(", ");
}
