// Follows the card payment of a purchase, which takes effect only when that payment succeeds.
import { call } from "../api";
import { useLoad } from "../hooks";
import { amountIn } from "../numbers";
import type { Payer } from "../pages/books";
import { Notice } from "../ui";

const paymentsOf = (payers: Payer[]) => payers.flatMap((payer) => payer.payments);

export const hasUsableCard = (payers: Payer[]) =>
  payers.some((payer) => payer.instruments.some(({ kind, state }) => kind === "card" && state !== "dead"));

export const NoCardNotice = () => (
  <Notice tone="warn">A purchase is charged to your card. Add a card under “Payment method” first.</Notice>
);

/** `before` has the payments from before the purchase, so the first other one is the purchase's. */
export function PurchaseResult(props: { customer: string; before: Payer[]; verdict: string; success: string }) {
  const { customer, before, verdict, success } = props;
  const isWaiting = verdict === "waiting";
  const state = useLoad(() => call("Payments.ListPayers", { customer }), [customer], isWaiting ? 1 : 0);
  if (!isWaiting) return <Notice tone="good">{success}</Notice>;

  const known = new Set(paymentsOf(before).map(({ id }) => id));
  const payment = paymentsOf(state.value?.payers ?? []).find(
    ({ id, direction, route }) => !known.has(id) && direction === "in" && route === "provider",
  );
  if (payment?.state === "received") {
    return (
      <Notice tone="good">
        Your card was charged {amountIn(payment.amount, payment.currency)}. {success}
      </Notice>
    );
  }
  if (payment && ["refused", "returned", "dropped"].includes(payment.state)) {
    return <Notice tone="bad">Your card was declined, so nothing has changed. Replace the card and try again.</Notice>;
  }
  return <Notice tone="quiet">Your card is being charged. The purchase takes effect when the payment succeeds.</Notice>;
}
