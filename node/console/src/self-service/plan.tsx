// The forms with which a customer chooses, cancels or keeps a plan. Each shows the node's preview before it acts.
import type { ComponentChildren as Children } from "preact";
import { useState } from "preact/hooks";
import { call, type Fields, Problem, type Schemas } from "../api";
import { Offer } from "../confirm";
import { TextField } from "../forms/fields";
import { useLoad } from "../hooks";
import { amountIn, exact } from "../numbers";
import type { Subscription } from "../pages/account";
import type { Payer } from "../pages/books";
import { Day, Form, Loaded } from "../ui";
import { hasUsableCard, NoCardNotice, PurchaseResult } from "./purchase";

type Preview = Schemas["SubscriptionReply"];
type Props = {
  customer: string;
  choices: Schemas["SelfServiceChoices"];
  subscriptions: Subscription[];
  payers: Payer[];
};

export function PlanButtons(props: Props) {
  const { choices, subscriptions } = props;
  const current = subscriptions.filter(({ status }) => status !== "ended");
  const cancellable = current.filter(({ id }) => choices.cancellable.includes(id));
  const choose = choices.plans.some((plan) => plan.subscription) ? "Change plan" : "Choose a plan";
  return (
    <>
      {choices.plans.length > 0 && (
        <Offer needs="SelfService.ChangePlan" label={`${choose}…`} title={choose}>
          <ChoosePlan {...props} subscriptions={current} />
        </Offer>
      )}
      {cancellable.map(({ id, plan, ends_on }) => {
        const label = `${ends_on ? "Keep" : "Cancel"} ${cancellable.length > 1 ? plan : "plan"}`;
        const fields = { subscription: id, action: ends_on ? "reinstate" : "cancel" };
        return (
          <Offer key={id} needs="SelfService.ChangePlan" label={`${label}…`} title={label}>
            <PlanChange
              {...props}
              fields={fields}
              submit={label}
              success={ends_on ? "Your plan continues." : "Your plan was cancelled."}
              effect={({ effective }) =>
                ends_on ? (
                  <>Your plan {plan} will continue and renew as before.</>
                ) : (
                  <>
                    Your plan {plan} will end on <Day of={effective} />.
                  </>
                )
              }
            />
          </Offer>
        );
      })}
    </>
  );
}

const feeText = ({ amount, period, per_seat }: Schemas["PlanChoiceFee"], currency: string) =>
  `${amount ? amountIn(amount, currency) : "Tiered price"}${per_seat ? " per seat" : ""} ${period === "once" ? "once" : `a ${period}`}`;

function ChoosePlan(props: Props) {
  const { choices, subscriptions } = props;
  const heldFor = (choice: Schemas["PlanChoice"]) => subscriptions.find(({ id }) => id === choice.subscription);
  const isHeld = (choice: Schemas["PlanChoice"]) => heldFor(choice)?.plan === choice.plan;
  const [choice, setChoice] = useState(choices.plans.find(isHeld) ?? choices.plans[0]);
  const [typed, setTyped] = useState<string | undefined>(heldFor(choice)?.seats ?? "1");

  const hasSeats = choices.max_seats > 0 && choice.fees.some((fee) => fee.per_seat);
  const seats = hasSeats && typed !== heldFor(choice)?.seats ? Number(typed ?? 0) : undefined;
  const fields = { plan: choice.plan, subscription: choice.subscription, seats };
  const effect = ({ effective }: Preview) => (
    <>
      You will be on the <strong>{choice.plan}</strong> plan from <Day of={effective} />.
    </>
  );
  return (
    <PlanChange {...props} fields={fields} submit="Confirm" success="Your change was made." effect={effect}>
      <fieldset>
        <legend>Plan, at list prices before tax</legend>
        {choices.plans.map((option) => (
          <label class="choice" key={option.plan}>
            <input type="radio" name="plan" checked={option === choice} onChange={() => setChoice(option)} />
            <span>
              <strong>{option.plan}</strong> {isHeld(option) && <span class="badge good">current</span>}
              <br />
              <span class="quiet">
                {option.fees.map((fee) => feeText(fee, choices.currency)).join(" + ") || "No fee"}
              </span>
            </span>
          </label>
        ))}
      </fieldset>
      {hasSeats && <TextField label="Seats" format="integer" value={typed} onChange={setTyped} required />}
    </PlanChange>
  );
}

/** The request carries the amount that was shown, so the customer never pays another. */
function PlanChange(
  props: Props & {
    fields: Fields;
    submit: string;
    success: string;
    effect(preview: Preview): Children;
    children?: Children;
  },
) {
  const { customer, fields, payers } = props;
  const state = useLoad(() => call("SelfService.PreviewPlan", { customer, ...fields }), [fields]);
  const change = async () => {
    if (!state.value) throw new Problem("nothing was changed, because there is no preview of this choice");
    if (state.value.verdict === "same") throw new Problem("choose another plan or another number of seats");
    const reply = await call("SelfService.ChangePlan", { customer, ...fields, expect: state.value.due }).catch(
      (problem: Problem) => {
        if (problem.reason === "VERSION_CONFLICT") state.reload();
        throw problem;
      },
    );
    return <PurchaseResult customer={customer} before={payers} verdict={reply.verdict} success={props.success} />;
  };
  const review = (preview: Preview) =>
    preview.verdict === "same" ? (
      <p class="quiet">This is what you have now.</p>
    ) : (
      <>
        <p class="review">
          {props.effect(preview)} <Cost of={preview} />
        </p>
        {exact(preview.due) > 0n && !hasUsableCard(payers) && <NoCardNotice />}
      </>
    );
  return (
    <Form submit={props.submit} action={change}>
      {props.children}
      <div class="stack" aria-live="polite">
        <Loaded state={state}>{review}</Loaded>
      </div>
    </Form>
  );
}

function Cost({ of: { due, usage_due, currency } }: { of: Preview }) {
  const amount = <strong>{amountIn(due.replace("-", ""), currency)}</strong>;
  return (
    <>
      {exact(due) > 0n ? (
        <>You pay {amount} now, including tax. The change takes effect when the payment succeeds.</>
      ) : exact(due) < 0n ? (
        <>You are credited {amount}.</>
      ) : (
        "There is nothing to pay now."
      )}
      {usage_due && ` Your usage so far will cost ${amountIn(usage_due, currency)} more.`}
    </>
  );
}
