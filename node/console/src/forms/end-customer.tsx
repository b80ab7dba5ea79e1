// The form that ends a customer, now or on a day.
import { printedNumber, Problem, type Schemas } from "../api";
import type { Values } from "../confirm";
import { link } from "../hooks";
import { Day, Field, Notice } from "../ui";
import { RequestForm } from "./request-form";

export function EndCustomerForm({ customer }: { customer: string }) {
  const preview = async ({ on }: Values) => ({
    fields: { customer, on },
    effect: (
      <p>
        The subscriptions and the service of {customer} will end {on ? <Day of={on} /> : "now"}. Its open billing cycles
        are then closed and its final bills are issued. Once that has happened, it cannot be undone.
      </p>
    ),
  });
  const result = ({ state, ends_on, bills }: Schemas["EndCustomerReply"]) => {
    if (state === "closing") throw new Problem("the final bills are still being issued; confirm again to see them");
    return (
      <Notice tone="good">
        The customer {state === "ended" ? "ended" : "will end"} on <Day of={ends_on} />.{" "}
        {bills.map((bill) => (
          <a href={link(["bills", customer, bill.number])}>{printedNumber(bill)} </a>
        ))}
      </Notice>
    );
  };
  return (
    <RequestForm operation="Offboarding.End" submit="End customer" tone="danger" preview={preview} result={result}>
      <Field label="First day without service (leave empty to end it now)">
        <input name="on" type="date" />
      </Field>
    </RequestForm>
  );
}
