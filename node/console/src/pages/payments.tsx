// The books of a customer's payers as a clerk sees them, and what a clerk may do to them.
import { useState } from "preact/hooks";
import { call, type Fields, type Operation, Problem } from "../api";
import { addressOf, MandateAddress } from "../collection/mandate-address";
import { Confirmed, Offer, Offers, type Values } from "../confirm";
import { amountIn, dayAfter, exact, today } from "../numbers";
import { AccountStatement } from "../receivables/account-statement";
import { Card, Day, Field, Figures, labelOf, Loaded, Notice, Options, Status, Table } from "../ui";
import {
  balanceFigures,
  coveredItems,
  DayAndState,
  isOpen,
  isOwed,
  type Item,
  ItemName,
  keyOf,
  outgoingKind,
  type Payer,
  type Payment,
  PayNow,
  printedName,
  usePayers,
} from "./books";

/** Makes a call about a payer, and answers with a sentence. */
async function change(operation: Operation, payer: Payer, fields: Fields, done: string) {
  await call(operation, { ...fields, ...keyOf(payer) });
  return <Notice tone="good">{done}</Notice>;
}

/** An amount that somebody has typed, as a confirmation shows it. */
function typedAmount(amount: string, currency: string) {
  if (!/^\d+(\.\d+)?$/.test(amount))
    throw new Problem(`'${amount}' is not a valid amount; enter a number such as 12.50`);
  return <strong>{amountIn(amount, currency)}</strong>;
}

export function Payments({ customer }: { customer: string }) {
  const state = usePayers(customer);
  return (
    <Offers onClose={state.reload}>
      <Loaded state={state}>{(payers) => payers.map((own) => <PayerBooks key={own.payer} payer={own} />)}</Loaded>
    </Offers>
  );
}

function PayerBooks({ payer }: { payer: Payer }) {
  const noTerms = !payer.terms && (
    <Notice tone="quiet">
      Bills of {payer.payer} are not collected automatically. To collect them, add a collection policy to the catalogue,
      such as <code>{"terms: [{name: standard}]"}</code>.
    </Notice>
  );
  const nextStep = payer.next_step && (
    <>
      {payer.next_step} on <Day of={payer.next_step_on} />
    </>
  );
  return (
    <>
      <div class="head">
        <div>
          <h2>Payer {payer.payer}</h2>
          {payer.terms && <p class="quiet">Collection policy: {payer.terms}</p>}
        </div>
        <div class="actions">
          <PayNow payer={payer} />
          <Receipt payer={payer} />
          <PayBack payer={payer} />
          <NextStep payer={payer} />
          <AccountStatement payer={payer} />
        </div>
      </div>
      {noTerms}
      <Figures of={[...payer.balances.flatMap(balanceFigures), ["Dunning level", payer.step, nextStep]]} />
      <OpenItems payer={payer} />
      <PaymentList payer={payer} />
      <div class="columns">
        <Instruments payer={payer} />
        <Holds payer={payer} />
      </div>
    </>
  );
}

const AmountFields = ({ currencies, amount }: { currencies: string[]; amount?: string }) => (
  <div class="filters">
    <Field label="Amount">
      <input name="amount" inputMode="decimal" defaultValue={amount} autocomplete="off" required />
    </Field>
    <Field label="Currency">
      <select name="currency">
        <Options of={currencies} />
      </select>
    </Field>
  </div>
);

function Receipt({ payer }: { payer: Payer }) {
  const owed = payer.items.filter((own) => isOwed(own) && isOpen(own));
  const choices = new Map(owed.map((item) => [item.name, printedName(item)]));
  const review = ({ amount, currency, date, item }: Values) => (
    <>
      {typedAmount(amount, currency)} will be recorded as received from {payer.payer}
      {date && (
        <>
          {" "}
          on <Day of={date} />
        </>
      )}
      {item && ` and applied to ${choices.get(item)} first`}.
    </>
  );
  const book = ({ item, ...fields }: Values, reference: string) =>
    change("Payments.Receive", payer, { ...fields, reference, items: item ? [item] : [] }, "The payment was recorded.");
  return (
    <Offer needs="Payments.Receive" label="Record payment…" title={`Payment from ${payer.payer}`}>
      <Confirmed submit="Record payment" review={review} action={book}>
        <p>
          Use this form for cash and cheques. Bank transfers are recorded when you import the bank statement, so
          entering a transfer here would count it twice.
        </p>
        <AmountFields currencies={payer.balances.map((own) => own.currency)} />
        <Field label="Value date (leave empty for today)">
          <input name="date" type="date" />
        </Field>
        <Field label="Apply to this bill first">
          <select name="item">
            <Options of={[["", "none"], ...choices]} />
          </select>
        </Field>
      </Confirmed>
    </Offer>
  );
}

function PayBack({ payer }: { payer: Payer }) {
  const free = payer.balances.filter((own) => exact(own.free) > 0n);
  if (!free.length) return null;
  const review = ({ amount, currency, by_hand }: Values) => (
    <>
      {typedAmount(amount, currency)}{" "}
      {by_hand
        ? `will be recorded as already refunded to ${payer.payer}`
        : `will be refunded to the original payment method of ${payer.payer}`}
      . This cannot be undone.
    </>
  );
  const payBack = ({ by_hand, ...fields }: Values, reference: string) => {
    const done = by_hand ? "The cash refund was recorded." : "The cash refund was scheduled.";
    return change("Payments.PayBack", payer, { ...fields, reference, by_hand: !!by_hand }, done);
  };
  return (
    <Offer needs="Payments.PayBack" label="Refund cash…" title={`Cash refund to ${payer.payer}`}>
      <Confirmed submit="Refund cash" tone="danger" review={review} action={payBack}>
        <p>Unapplied cash: {free.map((own) => amountIn(own.free, own.currency)).join(" and ")}.</p>
        <AmountFields currencies={free.map((own) => own.currency)} amount={free[0].free} />
        <label>
          <input type="checkbox" name="by_hand" /> Already refunded outside Reckoner (record only)
        </label>
      </Confirmed>
    </Offer>
  );
}

/** A step that is due and has not been taken is one that the terms leave to a person. */
function NextStep({ payer }: { payer: Payer }) {
  const step = payer.next_step;
  if (!step || payer.next_step_on > today()) return null;
  return (
    <Offer needs="Payments.SetPayer" label="Advance dunning…" title={`Advance to dunning level ${step}`}>
      <Confirmed
        submit="Advance"
        tone="danger"
        review={() =>
          `The dunning level of ${payer.payer} will change from ${payer.step} to ${step}. The level drops again when the overdue bills are paid.`
        }
        action={() => change("Payments.SetPayer", payer, { step }, "The dunning level was changed.")}
      />
    </Offer>
  );
}

function OpenItems({ payer }: { payer: Payer }) {
  const writeOff = async (name: string, label: string) => {
    const { items } = (await call("Payments.WriteOff", { ...keyOf(payer), items: [name] })).payer!;
    const isPaid = items.find((own) => own.name === name)?.state === "settled";
    return (
      <Notice tone="good">
        {isPaid ? `${label} has been paid, so nothing was written off.` : `${label} was written off.`}
      </Notice>
    );
  };
  const offers = ({ name, open, currency, state }: Item, label: string) => (
    <div class="actions">
      {state === "contested" && (
        <Offer needs="Payments.Uphold" label="Uphold…" title={`Uphold disputed item ${label}`}>
          <Confirmed
            submit="Uphold"
            review={() => (
              <>{typedAmount(open, currency)} will remain owed despite the dispute, and collection will resume.</>
            )}
            action={() => change("Payments.Uphold", payer, { items: [name] }, `${label} was upheld.`)}
          />
        </Offer>
      )}
      <Offer needs="Payments.WriteOff" label="Write off…" title={`Write off ${label}`}>
        <Confirmed
          submit="Write off"
          tone="danger"
          review={() => (
            <>{typedAmount(open, currency)} will be written off. Only a later payment can reverse a write-off.</>
          )}
          action={() => writeOff(name, label)}
        />
      </Offer>
    </div>
  );
  return (
    <Card title="Open items">
      <Table
        label={`Open items of ${payer.payer}`}
        rows={payer.items.filter(isOpen)}
        empty="No open items."
        columns={[
          { name: "Item", as: "prose", cell: (own) => <ItemName customer={payer.customer} item={own} /> },
          { name: "Posted", as: "wide", cell: (own) => <Day of={own.day} /> },
          { name: "Due", cell: (own) => <DayAndState day={own.due} state={own.state} /> },
          { name: "Status", as: "wide", cell: (own) => <Status of={own.state} /> },
          { name: "Amount", as: "number wide", cell: (own) => amountIn(own.amount, own.currency) },
          {
            name: "Open",
            as: "number",
            cell: (own) => (
              <>
                {amountIn((isOwed(own) ? "" : "-") + own.open, own.currency)}
                {isOwed(own) && offers(own, printedName(own))}
              </>
            ),
          },
        ]}
      />
    </Card>
  );
}

function PaymentList({ payer }: { payer: Payer }) {
  const what = (own: Payment) =>
    [
      `${own.direction === "out" ? `${outgoingKind(own).toLowerCase()} ` : ""}via ${own.instrument || (own.route === "hand" ? "manual entry" : own.route)}`,
      own.covers.length > 0 && `for ${coveredItems(own)}`,
      own.file && `in file ${own.file}`,
      own.class && `${labelOf(own.class)} ${own.code}`,
      own.class === "minimum" && "will be collected with the next bill",
      own.code === "authentication_required" && "the customer must pay on their own page (3-D Secure)",
      own.dispute && `dispute: ${labelOf(own.dispute)}`,
      own.disputed && exact(own.disputed) > 0n && `${amountIn(own.disputed, own.currency)} withheld`,
    ]
      .filter(Boolean)
      .join(" · ");
  return (
    <Card title="Payments">
      <Table
        label={`Payments of ${payer.payer}`}
        rows={payer.payments.toReversed()}
        least={10}
        empty="No payments yet."
        columns={[
          { name: "Date", cell: (own) => <DayAndState day={own.day} state={own.state} /> },
          {
            name: "ID",
            as: "wide",
            cell: (own) => (
              <>
                <code>{own.id}</code>
                {own.provider_id && (
                  <div class="quiet">
                    <code>{own.provider_id}</code>
                  </div>
                )}
              </>
            ),
          },
          { name: "Description", as: "prose", cell: what },
          { name: "Status", as: "wide", cell: (own) => <Status of={own.state} /> },
          {
            name: "Amount",
            as: "number",
            cell: (own) => (
              <>
                {amountIn((own.direction === "out" ? "-" : "") + own.amount, own.currency)}
                {["unknown", "unclear", "pending"].includes(own.state) && <Report payer={payer} payment={own} />}
              </>
            ),
          },
        ]}
      />
    </Card>
  );
}

const OUTCOMES: [string, string][] = [
  ["received", "received: the money arrived"],
  ["refused", "declined"],
  ["lost", "lost: it never took place"],
];

function Report({ payer, payment }: { payer: Payer; payment: Payment }) {
  const review = ({ outcome, fee }: Values) => (
    <>
      The payment of {typedAmount(payment.amount, payment.currency)} will be recorded as {labelOf(outcome)}
      {fee && <>, with a fee of {typedAmount(fee, payment.currency)}</>}.
      {outcome !== "received" &&
        " The payment may then be retried. If it actually succeeded, the money will be paid twice."}
    </>
  );
  const report = (fields: Values) =>
    change("Payments.ReportPayment", payer, { ...fields, payment: payment.id }, "The outcome was recorded.");
  return (
    <div class="actions">
      <Offer needs="Payments.ReportPayment" label="Set outcome…" title={`Payment ${payment.id}`}>
        <Confirmed submit="Record outcome" tone="danger" review={review} action={report}>
          <Field label="Outcome according to the provider or bank">
            <select name="outcome" required>
              <Options of={[["", "select an outcome"], ...OUTCOMES]} />
            </select>
          </Field>
          <div class="filters">
            <Field label="Decline code">
              <input name="code" placeholder="AM04" />
            </Field>
            <Field label={`Fee in ${payment.currency}`}>
              <input name="fee" inputMode="decimal" />
            </Field>
          </div>
        </Confirmed>
      </Offer>
    </div>
  );
}

function Instruments({ payer }: { payer: Payer }) {
  const review = (values: Values) => {
    const [{ kind, name, iban }, address] = [values, addressOf(values)];
    if (kind === "transfer") return `Cash refunds and payouts to ${payer.payer} can be sent to ${iban}.`;
    const source = iban ?? `the card “${name}”`;
    return `Bills for ${payer.payer} can be collected from ${source}, including bills that are already due.${address && ` The account holder's address is ${address}.`}`;
  };
  const put = ({ kind, ...fields }: Values) => {
    const done = "The payment method was added.";
    return addressOf(fields)
      ? change("Collection.PutMandate", payer, { ...fields, country: fields.country.toUpperCase() }, done)
      : change("Payments.PutInstrument", payer, { ...fields, kind }, done);
  };
  const add = (
    <Offer needs="Payments.PutInstrument" label="Add method…" title={`Payment method for ${payer.payer}`}>
      <Confirmed submit="Add payment method" review={review} action={put}>
        <InstrumentFields />
      </Confirmed>
    </Offer>
  );
  const remove = ({ name }: { name: string }) => (
    <Offer needs="Payments.RemoveInstrument" label="Remove…" title={`Remove ${name}`}>
      <Confirmed
        submit="Remove"
        tone="danger"
        review={() => `No further payments will be collected from “${name}”. Payments already submitted will continue.`}
        action={() => change("Payments.RemoveInstrument", payer, { name }, "The payment method was removed.")}
      />
    </Offer>
  );
  return (
    <Card title="Payment methods" actions={add}>
      <Table
        label={`Payment methods of ${payer.payer}`}
        rows={payer.instruments}
        empty="No payment methods. Bills cannot be collected automatically."
        columns={[
          {
            name: "Method, in order of use",
            as: "prose",
            cell: (own) => (
              <>
                {own.name}{" "}
                <span class="quiet">
                  {[own.kind, own.iban, own.holder, own.address, own.mandate].filter(Boolean).join(" · ")}
                </span>
              </>
            ),
          },
          {
            name: "Status",
            as: "number",
            cell: (own) => (
              <>
                <Status of={own.state} /> {remove(own)}
              </>
            ),
          },
        ]}
      />
    </Card>
  );
}

function InstrumentFields() {
  const [kind, setKind] = useState("card");
  const text = (name: string, label: string) => (
    <Field key={name} label={label}>
      <input name={name} autocomplete="off" required />
    </Field>
  );
  return (
    <>
      {text("name", "Name (for example, visa or main-account)")}
      <Field label="Type">
        <select name="kind" value={kind} onChange={(event) => setKind(event.currentTarget.value)}>
          <Options
            of={["card", ["debit", "SEPA direct debit"], ["transfer", "bank transfer from the payer"]]}
            chosen={kind}
          />
        </select>
      </Field>
      {kind === "card"
        ? text("token", "Card token from the provider (never the card number)")
        : [text("iban", "IBAN"), text("holder", "Account holder")]}
      {kind === "debit" && (
        <div class="filters">
          {text("mandate", "Mandate ID")}
          <Field label="Date signed">
            <input name="signed" type="date" required />
          </Field>
        </div>
      )}
      {kind === "debit" && <MandateAddress />}
    </>
  );
}

function Holds({ payer }: { payer: Payer }) {
  const review = ({ until }: Values) => (
    <>
      Collection and dunning for {payer.payer} will be paused until <Day of={until} />. Overdue bills continue to age.
    </>
  );
  const add = (
    <Offer needs="Payments.PutHold" label="Place hold…" title={`Collection hold for ${payer.payer}`}>
      <Confirmed
        submit="Place hold"
        review={review}
        action={(fields, name) => change("Payments.PutHold", payer, { ...fields, name }, "The hold was placed.")}
      >
        <Field label="Reason (not visible to the payer)">
          <input name="reason" required />
        </Field>
        <Field label="Resume collection on (at most 90 days ahead)">
          <input name="until" type="date" defaultValue={dayAfter(today(), 14)} required />
        </Field>
      </Confirmed>
    </Offer>
  );
  const release = ({ name, reason }: { name: string; reason: string }) => (
    <Offer needs="Payments.RemoveHold" label="Release…" title="Release hold">
      <Confirmed
        submit="Release"
        review={() => `The hold for “${reason}” will end now. Bills that are due may be collected immediately.`}
        action={() => change("Payments.RemoveHold", payer, { name }, "The hold was released.")}
      />
    </Offer>
  );
  return (
    <Card title="Collection holds" actions={add}>
      <Table
        label={`Holds of ${payer.payer}`}
        rows={payer.holds}
        empty="No active holds."
        columns={[
          {
            name: "Reason",
            as: "prose",
            cell: (own) => (
              <>
                {own.reason} <div class="quiet">by {own.by}</div>
              </>
            ),
          },
          {
            name: "Until",
            as: "number",
            cell: (own) => (
              <>
                <Day of={own.until} /> {release(own)}
              </>
            ),
          },
        ]}
      />
    </Card>
  );
}
