// The form that issues a credit note against a bill.
import { type Fields, printedNumber, Problem, type Schemas } from "../api";
import type { Values } from "../confirm";
import { link } from "../hooks";
import { amountIn, exact, minorUnit, money, round, sum } from "../numbers";
import { Field, Notice } from "../ui";
import { positiveAmount } from "./amount";
import { BeforeAfter, type Comparison } from "./before-after";
import { RequestForm } from "./request-form";

type Bill = Schemas["Bill"] & { detail: Schemas["BillDetail"] };

/** `left` is the bill's total less its earlier credit notes. */
export function CreditNoteForm({ bill, left }: { bill: Bill; left: string }) {
  const { customer, payer, currency } = bill.detail;

  // The call has no dry run, and the node reduces an excessive amount instead of rejecting it.
  const preview = async ({ amount, reason }: Values, reference: string) => {
    positiveAmount(amount);
    if (exact(round(amount, minorUnit(currency))) !== exact(amount)) {
      throw new Problem(`an amount in ${currency} can have at most ${minorUnit(currency)} decimal places`);
    }
    if (exact(amount) > exact(left)) throw new Problem(`you can credit at most ${money(left, currency)} on this bill`);

    const less = (total: string) => sum([total, `-${amount}`]);
    const rows: Comparison[] = [{ name: "Bill total less credit notes", before: left, after: less(left), currency }];
    const excess = bill.unpaid && exact(amount) > exact(bill.unpaid) ? sum([amount, `-${bill.unpaid}`]) : "";
    if (bill.unpaid)
      rows.push({ name: "Unpaid", before: bill.unpaid, after: excess ? "0" : less(bill.unpaid), currency });
    const effect = (
      <>
        <p>
          {payer} will be credited <strong>{amountIn(amount, currency)}</strong> including tax for “{reason}”. This
          cannot be undone.
        </p>
        <BeforeAfter rows={rows} />
        {excess && bill.payment_status !== "written_off" && (
          <p>
            The credit note exceeds the unpaid amount by {amountIn(excess, currency)}. The excess pays other bills, or
            remains as unapplied cash that can be refunded.
          </p>
        )}
      </>
    );
    return { fields: { customer, number: bill.number, amount, reason, reference }, effect };
  };

  const result = ({ bills: [note] }: Schemas["CloseReply"], fields: Fields) => {
    if (!note)
      throw new Problem("no credit note was issued, because later bills already credited the rest of this bill");
    const isReduced = exact(note.payable) !== -exact(String(fields.amount));
    return (
      <Notice tone={isReduced ? "warn" : "good"}>
        Credit note <a href={link(["bills", customer, note.number])}>{printedNumber(note)}</a> was issued for {currency}{" "}
        {money(note.payable.slice(1), currency)}.{isReduced && " Later bills already credited the rest."}
      </Notice>
    );
  };

  return (
    <RequestForm operation="Bills.Refund" submit="Issue credit note" tone="danger" preview={preview} result={result}>
      <Field label={`Amount in ${currency}, including tax (at most ${money(left, currency)})`}>
        <input name="amount" inputMode="decimal" autocomplete="off" required />
      </Field>
      <Field label="Reason (visible to the payer)">
        <input name="reason" required />
      </Field>
    </RequestForm>
  );
}
