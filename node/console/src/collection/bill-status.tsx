// When a bill is due, and whether it is paid.
import { call, type Schemas } from "../api";
import { useLoad } from "../hooks";
import { amountIn, exact } from "../numbers";
import { Day, type Figure, Status } from "../ui";

type PaymentFields = Pick<Schemas["BillSummary"], "due" | "payment_status" | "unpaid">;

/** Shows nothing for an estimate, a credit note or a bill of zero. */
export function PaymentStatus({ of: { payment_status: status } }: { of: PaymentFields }) {
  return status ? <Status of={status} label={status === "untracked" ? "not tracked" : undefined} /> : null;
}

/** The unpaid amount, if it is only a part of the bill. */
export function unpaidPart({ unpaid }: PaymentFields, payable: string, currency: string): string {
  const isPartial = unpaid && exact(unpaid) > 0n && exact(unpaid) !== exact(payable);
  return isPartial ? `${amountIn(unpaid, currency)} unpaid` : "";
}

export function paymentFigures(bill: PaymentFields, { payable, currency }: Schemas["BillDetail"]): Figure[] {
  return [
    !!bill.due && ["Due", <Day of={bill.due} />],
    !!bill.payment_status && ["Payment", <PaymentStatus of={bill} />, unpaidPart(bill, payable, currency)],
  ];
}

export const DueAndStatus = ({ of: bill }: { of: PaymentFields }) => (
  <>
    <PaymentStatus of={bill} />{" "}
    {bill.due && (
      <span class="quiet">
        due <Day of={bill.due} />
      </span>
    )}
  </>
);

/** The overview of a month has no payment fields, so each visible row reads them for its bill. */
export function OverviewPayment({ row, cycle }: { row: Schemas["OverviewRow"]; cycle: string }) {
  const { customer, payer, bill: number } = row;
  const state = useLoad(() => call("Bills.List", { customer, payer, cycle }), [customer, payer, cycle], 60);
  const bill = state.value?.bills.find((summary) => summary.number === number);
  if (bill) return <DueAndStatus of={bill} />;
  return state.problem ? <span class="quiet">failed to load</span> : null;
}
