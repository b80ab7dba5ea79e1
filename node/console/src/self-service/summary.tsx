// The figures that a customer's page leads with: the plan, the next payment and the credit left.
import type { Schemas } from "../api";
import { amountIn, count, exact, groups, minorUnit, number, round, sum } from "../numbers";
import { isBalance, type Subscription } from "../pages/account";
import type { Payer } from "../pages/books";
import { Day, type Figure, Figures } from "../ui";

type Props = { subscriptions: Subscription[]; payers: Payer[]; allowances: Schemas["AllowanceRow"][]; sells?: string };

/** `sells` is the currency in which the customer can buy credit, if it can. */
export function Summary({ subscriptions, payers, allowances, sells }: Props) {
  const current = subscriptions.filter(({ status }) => status !== "ended");
  const balances = payers.flatMap((payer) => payer.balances);
  return (
    <Figures
      of={[
        planFigure(current),
        nextPaymentFigure(current, balances),
        creditFigure(allowances, sells),
        ...groups(balances, ({ currency }) => currency).map(balanceFigure),
      ]}
    />
  );
}

function planFigure(current: Subscription[]): Figure {
  const main = current.find(({ id }) => id === "main") ?? current.find(({ parent }) => !parent) ?? current[0];
  if (!main) return false;
  const notes = [main.seats !== "1" && `${number(main.seats)} seats`, main.status !== "active" && main.status];
  const others = current.length > 1 && `and ${count(current.length - 1, "more plan")}`;
  const note = main.ends_on ? (
    <>
      ends on <Day of={main.ends_on} />
    </>
  ) : (
    [...notes, others].filter(Boolean).join(" · ")
  );
  return ["Plan", main.plan, note];
}

/** The earlier of the next automatic collection and the next renewal. */
function nextPaymentFigure(current: Subscription[], balances: Schemas["Balance"][]): Figure {
  const collections = balances
    .filter(({ next_payment_on, balance }) => next_payment_on && exact(balance) > 0n)
    .map(({ next_payment_on: day, balance: amount, currency }) => ({ day, amount, currency, cause: "open bills" }));
  const renewals = current
    .filter(({ renews_on, renewal_amount }) => renews_on && renewal_amount && exact(renewal_amount) > 0n)
    .map(({ renews_on: day, renewal_amount, currency }) => ({
      day,
      amount: renewal_amount!,
      currency,
      cause: "renewal",
    }));
  const all = [...collections, ...renewals].sort((one, other) => one.day.localeCompare(other.day));
  if (!all.length) return current.length > 0 && ["Next payment", "Usage only", "no plan fee is coming up"];

  const [{ day, currency, cause }] = all;
  const together = all.filter((next) => next.day === day && next.currency === currency && next.cause === cause);
  const note = (
    <>
      {cause} on <Day of={day} />
      {cause === "renewal" && ", before tax and discounts"}
    </>
  );
  return ["Next payment", amountIn(sum(together.map(({ amount }) => amount)), currency), note];
}

function creditFigure(allowances: Schemas["AllowanceRow"][], sells?: string): Figure {
  const credits = allowances.filter(isBalance);
  const currency = credits[0]?.unit ?? sells;
  if (!currency) return false;
  const left = sum(credits.map((row) => row.left ?? "0"));
  return ["Credit left", amountIn(round(left, minorUnit(currency)), currency)];
}

/** A balance of zero is left out, because a customer would take it for its credit. */
function balanceFigure([currency, balances]: [string, Schemas["Balance"][]]): Figure {
  const [owed, overdue] = [sum(balances.map((row) => row.balance)), sum(balances.map((row) => row.overdue))];
  if (exact(owed) < 0n) return ["Owed to you", amountIn(owed.slice(1), currency)];
  const note = exact(overdue) > 0n && `${amountIn(overdue, currency)} overdue`;
  return exact(owed) > 0n && ["Amount due", amountIn(owed, currency), note];
}
