// The form with which a customer buys prepaid credit.
import { useState } from "preact/hooks";
import { call, newReference, type Schemas } from "../api";
import type { Values } from "../confirm";
import { amountIn } from "../numbers";
import type { Payer } from "../pages/books";
import { Form } from "../ui";
import { hasUsableCard, NoCardNotice, PurchaseResult } from "./purchase";

export function BuyCredits(props: { customer: string; choices: Schemas["SelfServiceChoices"]; payers: Payer[] }) {
  const { customer, choices, payers } = props;
  const [id] = useState(newReference);
  const buy = async ({ amount }: Values) => {
    const { verdict } = await call("SelfService.BuyCredits", { customer, id, amount });
    const success = `${amountIn(amount, choices.currency)} was added to your credit.`;
    return <PurchaseResult customer={customer} before={payers} verdict={verdict} success={success} />;
  };
  if (!hasUsableCard(payers)) return <NoCardNotice />;
  return (
    <Form submit="Pay and add credit" action={buy}>
      <fieldset>
        <legend>Amount</legend>
        {choices.credits.map((amount, index) => (
          <label class="choice" key={amount}>
            <input type="radio" name="amount" value={amount} defaultChecked={index === 0} />
            <strong>{amountIn(amount, choices.currency)}</strong>
          </label>
        ))}
      </fieldset>
      <p>Your card is charged this amount plus any tax. You can use the credit as soon as the payment succeeds.</p>
    </Form>
  );
}
