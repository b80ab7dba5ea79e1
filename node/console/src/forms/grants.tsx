// The forms that top up a customer's prepaid credit and grant it a coupon.
import { Problem, type Schemas } from "../api";
import type { Values } from "../confirm";
import { amountIn, count, exact } from "../numbers";
import { Field, Notice, Options, sentence } from "../ui";
import { positiveAmount } from "./amount";
import { RequestForm } from "./request-form";

type Props = { of: Schemas["Hierarchy"] };

const resultOf =
  (success: string) =>
  ({ verdict, warnings }: Schemas["GrantReply"]) => (
    <Notice tone={verdict === "waiting" ? "quiet" : warnings.length ? "warn" : "good"}>
      {verdict === "waiting" ? "The card is being charged. The credit is added when the payment succeeds." : success}{" "}
      {warnings.map(sentence).join(" ")}
    </Notice>
  );

export function TopUpForm({ of: { customer, currency } }: Props) {
  const preview = async ({ amount, after_payment }: Values, id: string) => ({
    fields: { customer, id, amount: positiveAmount(amount), after_payment: !!after_payment },
    effect: (
      <p>
        {customer} will get <strong>{amountIn(amount, currency)}</strong> of prepaid credit, and be billed for it plus
        any tax. It can use the credit {after_payment ? "once its card has been charged" : "at once"}.
      </p>
    ),
  });
  return (
    <RequestForm
      operation="Amendments.TopUp"
      submit="Top up"
      preview={preview}
      result={resultOf("The credit was added.")}
    >
      <Field label={`Amount in ${currency}, before tax`}>
        <input name="amount" inputMode="decimal" autocomplete="off" required />
      </Field>
      <label class="check">
        <input type="checkbox" name="after_payment" /> Charge the card first
      </label>
    </RequestForm>
  );
}

export function CouponForm({ of: { customer, currency } }: Props) {
  const preview = async ({ size, kind, text, months }: Values, id: string) => {
    positiveAmount(size);
    if (kind === "percent" && exact(size) > exact("100")) throw new Problem("a coupon can take off at most 100%");
    const duration = months ? { months: Number(months) } : { forever: true };
    const effect = (
      <p>
        “{text}” will take <strong>{kind === "percent" ? `${size}\u00a0%` : amountIn(size, currency)}</strong> off the
        usage and plan fees of {customer} each month,{" "}
        {months ? `for ${count(Number(months), "paid month")}` : "from the current cycle and without an end"}.
      </p>
    );
    return { fields: { customer, id, [kind]: size, text, ...duration }, effect };
  };
  return (
    <RequestForm
      operation="Amendments.GrantCoupon"
      submit="Grant coupon"
      preview={preview}
      result={resultOf("The coupon was granted.")}
    >
      <div class="pair">
        <Field label="Discount">
          <input name="size" inputMode="decimal" autocomplete="off" required />
        </Field>
        <Field label="Unit">
          <select name="kind">
            <Options of={["percent", ["amount", currency]]} />
          </select>
        </Field>
        <Field label="Description (visible on bills)">
          <input name="text" maxLength={200} required />
        </Field>
        <Field label="Months">
          <input name="months" type="number" min={1} max={1200} defaultValue="1" placeholder="no end" />
        </Field>
      </div>
    </RequestForm>
  );
}
