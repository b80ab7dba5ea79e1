// The forms that start, change and cancel a subscription.
import { useState } from "preact/hooks";
import { call, Problem, type Schemas } from "../api";
import { Offer, type Values } from "../confirm";
import { link, useLoad } from "../hooks";
import { amountIn, exact, monthName, number } from "../numbers";
import { Day, Field, Loaded, Notice, Options, sentence, Status, Table } from "../ui";
import { BeforeAfter } from "./before-after";
import { latestPlans, readCatalogue } from "./catalogue";
import { ChoiceField, DECIMAL } from "./fields";
import { RequestForm } from "./request-form";

type Summary = Schemas["SubscriptionSummary"];
type Reply = Schemas["SubscriptionReply"];
type Subscriber = { customer: string; catalogue: string; subscriptions: Summary[] };
type Choices = [value: string, text: string][];

const CHANGES: Choices = [
  ["change", "Change the plan, seats or trial"],
  ["pause", "Pause"],
  ["resume", "Resume after a pause"],
  ["reinstate", "Withdraw a cancellation"],
];

const CANCELLATIONS: Choices = [
  ["cancel", "At the end of the period, after the notice period"],
  ["end", "Without notice, with a credit for unused time"],
];

const PRORATIONS: Choices = [
  ["", "Prorate upgrades, defer downgrades"],
  ["time", "Prorate by days"],
  ["difference", "Charge the full difference for this period"],
  ["full", "Start a new period, without a credit"],
  ["next", "Wait for the next period"],
];

const isRunning = (subscription: Summary) => subscription.status !== "ended";

/** The dates that matter now, such as "renews on 2026-10-01". */
function outlook({ status, started_on, renews_on, ends_on }: Summary): string {
  if (status === "scheduled") return `starts on ${started_on}`;
  const renewal = renews_on && `${status === "trial" ? "first paid day" : "renews on"} ${renews_on}`;
  return [renewal, ends_on && `ends on ${ends_on}`].filter(Boolean).join(", ");
}

export function SubscriptionOffers(subscriber: Subscriber) {
  const { customer, subscriptions } = subscriber;
  const running = subscriptions.filter(isRunning);
  const needs = "Bills.ChangeSubscription";
  return (
    <>
      <Offer needs={needs} label="Subscribe…" title={`New subscription for ${customer}`}>
        <StartForm {...subscriber} />
      </Offer>
      {running.length > 0 && (
        <>
          <Offer needs={needs} label="Change…" title={`Change a subscription of ${customer}`}>
            <ChangeForm {...subscriber} subscriptions={running} actions={CHANGES} />
          </Offer>
          <Offer needs={needs} label="Cancel…" title={`Cancel a subscription of ${customer}`}>
            <ChangeForm {...subscriber} subscriptions={running} actions={CANCELLATIONS} />
          </Offer>
        </>
      )}
    </>
  );
}

const usePlanNames = (name: string) =>
  useLoad(async () => latestPlans((await readCatalogue(name)).catalogue).map((plan) => plan.name), [name]);

async function preview(customer: string, values: Values) {
  const fields = { ...values, customer, at_once: values.at_once ? false : undefined };
  const reply = await call("Bills.ChangeSubscription", { ...fields, dry_run: true });
  if (reply.verdict === "same") throw new Problem("this would not change the subscription");
  // With `expect`, the node rejects the request if its cost is no longer the one that the user has seen.
  return { fields: { ...fields, expect: reply.due }, effect: <SubscriptionEffect reply={reply} /> };
}

function result({ verdict, effective }: Reply) {
  if (verdict === "same") return <Notice tone="good">The change has already been made.</Notice>;
  return (
    <Notice tone="good">
      The change was saved and takes effect on <Day of={effective} />.
    </Notice>
  );
}

const DateField = () => (
  <Field label="Date (leave empty for today)">
    <input name="from" type="date" />
  </Field>
);

const TrialField = () => (
  <Field label="First paid day after a trial (optional)">
    <input name="trial_until" type="date" />
  </Field>
);

function StartForm({ customer, catalogue, subscriptions }: Subscriber) {
  // A returning customer keeps its id, and so gets no second trial.
  const running = subscriptions.filter(isRunning);
  let id = "main";
  for (let suffix = 2; running.some((subscription) => subscription.id === id); suffix++) id = `main-${suffix}`;
  const parents: Choices = running.filter(({ parent }) => !parent).map(({ id, plan }) => [id, `${id} (plan ${plan})`]);
  const form = (plans: string[]) =>
    plans.length ? (
      <RequestForm
        operation="Bills.ChangeSubscription"
        submit="Start subscription"
        preview={(values) => preview(customer, { action: "start", ...values })}
        result={result}
      >
        <div class="pair">
          <Field label="Plan">
            <select name="plan">
              <Options of={plans} />
            </select>
          </Field>
          <Field label="Seats">
            <input name="seats" placeholder="1" {...DECIMAL} />
          </Field>
          <DateField />
          <Field label="Subscription ID">
            <input name="id" defaultValue={id} required />
          </Field>
          <TrialField />
          {parents.length > 0 && (
            <Field label="Add-on that ends with">
              <select name="parent">
                <Options of={[["", "Not an add-on"], ...parents]} />
              </select>
            </Field>
          )}
        </div>
        <label>
          <input type="checkbox" name="at_once" /> Bill advance and one-time fees after the cycle, not when they are due
        </label>
      </RequestForm>
    ) : (
      <p>
        Catalogue {catalogue} has no plans. <a href={link(["prices", "plan"], { catalogue })}>Create a plan first.</a>
      </p>
    );
  return <Loaded state={usePlanNames(catalogue)}>{form}</Loaded>;
}

function ChangeForm({ customer, catalogue, subscriptions, actions }: Subscriber & { actions: Choices }) {
  const [id, setId] = useState((subscriptions.find(({ parent }) => !parent) ?? subscriptions[0]).id);
  const [action, setAction] = useState(actions[0][0]);
  const isCancellation = actions === CANCELLATIONS;

  const current = subscriptions.find((subscription) => subscription.id === id) ?? subscriptions[0];
  const describe = (subscription: Summary) =>
    `${subscription.id} (plan ${subscription.plan}, ${outlook(subscription) || subscription.status})`;
  const review = async (values: Values) => {
    if (action === "change" && !values.plan && !values.seats && !values.trial_until) {
      throw new Problem("select a plan, or enter the seats or the end of a trial");
    }
    return preview(customer, { id, action, ...values });
  };
  const form = (plans: string[]) => (
    <RequestForm
      operation="Bills.ChangeSubscription"
      submit={isCancellation ? "Cancel subscription" : "Change subscription"}
      tone={isCancellation ? "danger" : undefined}
      preview={review}
      result={result}
    >
      <ChoiceField
        label="Subscription"
        value={id}
        of={subscriptions.map((subscription) => [subscription.id, describe(subscription)])}
        onChange={setId}
      />
      <ChoiceField label={isCancellation ? "Ends" : "Action"} value={action} of={actions} onChange={setAction} />
      {action === "change" && (
        <>
          <div class="pair">
            <Field label="New plan">
              <select name="plan">
                <Options of={[["", `Keep ${current.plan}`], ...plans]} />
              </select>
            </Field>
            <Field label="New number of seats">
              <input name="seats" placeholder={`Keep ${current.seats}`} {...DECIMAL} />
            </Field>
          </div>
          <Field label="Proration">
            <select name="settle">
              <Options of={PRORATIONS} />
            </select>
          </Field>
          <TrialField />
        </>
      )}
      <DateField />
    </RequestForm>
  );
  return <Loaded state={usePlanNames(catalogue)}>{form}</Loaded>;
}

function SubscriptionEffect({ reply }: { reply: Reply }) {
  const { currency, due, estimate_before: before, estimate_after: after } = reply;
  const amount = <strong>{amountIn(due.replace("-", ""), currency)}</strong>;
  return (
    <>
      <p>
        The change takes effect on <Day of={reply.effective} />.{" "}
        {exact(due) > 0n && <>It adds {amount} in advance and one-time fees, including discounts and tax.</>}
        {exact(due) < 0n && <>It earns a proration credit of {amount}.</>}
        {exact(due) === 0n && "No fee or credit is due for the change itself."}
      </p>
      {reply.warnings.map((warning) => (
        <Notice key={warning} tone="warn">
          {sentence(warning)}
        </Notice>
      ))}
      <BeforeAfter rows={[{ name: `${monthName(reply.cycle)}, with usage so far`, before, after, currency }]} />
      <Table
        label="Subscription after the change"
        rows={reply.phases}
        empty="The subscription will never be active."
        columns={[
          { name: "Plan", as: "prose", cell: (phase) => phase.plan },
          { name: "Seats", as: "number", cell: (phase) => number(phase.seats) },
          { name: "Status", as: "wide", cell: (phase) => <Status of={phase.status} /> },
          { name: "From", cell: (phase) => <Day of={phase.from} /> },
          { name: "Ends", cell: (phase) => <Day of={phase.to} /> },
        ]}
      />
    </>
  );
}
