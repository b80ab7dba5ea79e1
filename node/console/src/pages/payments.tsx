// The books of a customer's payers as a clerk sees them, and what a clerk may do to them.
import { useState } from "preact/hooks";
import { call, type Fields, type Operation, Problem } from "../api";
import { Confirmed, Offer, Offers, type Values } from "../confirm";
import { amountIn, dayAfter, exact, today } from "../numbers";
import { Card, Day, Field, Figures, Loaded, Notice, Options, Status, Table } from "../ui";
import {
  balanceFigures,
  DayAndState,
  hasBooks,
  isOpen,
  isOwed,
  type Item,
  ItemName,
  keyOf,
  type Payer,
  type Payment,
  PayNow,
  usePayers,
} from "./books";

/** Makes a call about a payer, and answers with a sentence. */
async function change(operation: Operation, payer: Payer, fields: Fields, done: string) {
  await call(operation, { ...fields, ...keyOf(payer) });
  return <Notice tone="good">{done}</Notice>;
}

/** An amount that somebody has typed, as a confirmation shows it. */
function typedAmount(amount: string, currency: string) {
  if (!/^\d+(\.\d+)?$/.test(amount)) throw new Problem(`'${amount}' is no amount; write it like 12.50`);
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
      The bills of {payer.payer} are not booked: to get books, give its price list terms, such as{" "}
      <code>{"terms: [{name: standard}]"}</code>.
    </Notice>
  );
  if (!hasBooks(payer)) return <>{noTerms}</>;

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
          {payer.terms && <p class="quiet">terms {payer.terms}</p>}
        </div>
        <div class="actions">
          <PayNow payer={payer} />
          <Receipt payer={payer} />
          <PayBack payer={payer} />
          <NextStep payer={payer} />
        </div>
      </div>
      {noTerms}
      <Figures of={[...payer.balances.flatMap(balanceFigures), ["Step", payer.step, nextStep]]} />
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
  const review = ({ amount, currency, item }: Values) => (
    <>
      {typedAmount(amount, currency)} will be booked as received from {payer.payer}
      {item && `, first for ${item}`}.
    </>
  );
  const book = ({ item, ...fields }: Values, reference: string) =>
    change("Payments.Receive", payer, { ...fields, reference, items: item ? [item] : [] }, "The receipt is booked.");
  return (
    <Offer needs="Payments.Receive" label="Book a receipt…" title={`Money from ${payer.payer}`}>
      <Confirmed submit="Book the receipt" review={review} action={book}>
        <p>This is for cash and cheques. A transfer is booked with its bank statement, and would count twice.</p>
        <AmountFields currencies={payer.balances.map((own) => own.currency)} />
        <Field label="The bill that the payer names">
          <select name="item">
            <Options of={[["", "none"], ...owed.map((own) => own.name)]} />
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
      {by_hand ? `will be booked as paid back to ${payer.payer}` : `will go back to ${payer.payer} the way they came`}.
      This cannot be undone.
    </>
  );
  const payBack = ({ by_hand, ...fields }: Values, reference: string) => {
    const done = by_hand ? "The money is booked as paid back." : "The money is planned to go back.";
    return change("Payments.PayBack", payer, { ...fields, reference, by_hand: !!by_hand }, done);
  };
  return (
    <Offer needs="Payments.PayBack" label="Pay back…" title={`Money back to ${payer.payer}`}>
      <Confirmed submit="Pay back" tone="danger" review={review} action={payBack}>
        <p>{free.map((own) => amountIn(own.free, own.currency)).join(" and ")} are free.</p>
        <AmountFields currencies={free.map((own) => own.currency)} amount={free[0].free} />
        <label>
          <input type="checkbox" name="by_hand" /> It was paid outside; only book it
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
    <Offer needs="Payments.SetPayer" label="Take the step…" title={`Step ${step}`}>
      <Confirmed
        submit="Take the step"
        tone="danger"
        review={() => `${payer.payer} goes from ${payer.step} to ${step}. Steps fall again when the money comes.`}
        action={() => change("Payments.SetPayer", payer, { step }, "The step is taken.")}
      />
    </Offer>
  );
}

function OpenItems({ payer }: { payer: Payer }) {
  const writeOff = async (name: string) => {
    const { items } = (await call("Payments.WriteOff", { ...keyOf(payer), items: [name] })).payer!;
    const isPaid = items.find((own) => own.name === name)?.state === "settled";
    return <Notice tone="good">{isPaid ? `${name} was paid meanwhile.` : `${name} is written off.`}</Notice>;
  };
  const offers = ({ name, open, currency, state }: Item) => (
    <div class="actions">
      {state === "contested" && (
        <Offer needs="Payments.Uphold" label="Uphold…" title={`Uphold ${name}`}>
          <Confirmed
            submit="Uphold"
            review={() => (
              <>{typedAmount(open, currency)} are owed despite the objection, and will be collected again.</>
            )}
            action={() => change("Payments.Uphold", payer, { items: [name] }, `${name} is upheld.`)}
          />
        </Offer>
      )}
      <Offer needs="Payments.WriteOff" label="Write off…" title={`Write off ${name}`}>
        <Confirmed
          submit="Write off"
          tone="danger"
          review={() => (
            <>{typedAmount(open, currency)} will be written off. Only money that comes later undoes that.</>
          )}
          action={() => writeOff(name)}
        />
      </Offer>
    </div>
  );
  return (
    <Card title="Open items">
      <Table
        label={`Open items of ${payer.payer}`}
        rows={payer.items.filter(isOpen)}
        empty="Nothing is open."
        columns={[
          { name: "Item", as: "prose", cell: (own) => <ItemName customer={payer.customer} item={own} /> },
          { name: "Booked", as: "wide", cell: (own) => <Day of={own.day} /> },
          { name: "Due", cell: (own) => <DayAndState day={own.due} state={own.state} /> },
          { name: "State", as: "wide", cell: (own) => <Status of={own.state} /> },
          { name: "Amount", as: "number wide", cell: (own) => amountIn(own.amount, own.currency) },
          {
            name: "Open",
            as: "number",
            cell: (own) => (
              <>
                {amountIn((isOwed(own) ? "" : "-") + own.open, own.currency)}
                {isOwed(own) && offers(own)}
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
      `${own.direction === "out" ? "back " : ""}by ${own.instrument || own.route}`,
      own.covers.length > 0 && `for ${own.covers.join(", ")}`,
      own.file && `in file ${own.file}`,
      own.class && `${own.class} ${own.code}`,
      own.dispute && `dispute ${own.dispute}`,
    ]
      .filter(Boolean)
      .join(" · ");
  return (
    <Card title="Payments">
      <Table
        label={`Payments of ${payer.payer}`}
        rows={payer.payments.toReversed()}
        least={10}
        empty="There is no payment yet."
        columns={[
          { name: "Day", cell: (own) => <DayAndState day={own.day} state={own.state} /> },
          { name: "Id", as: "wide", cell: (own) => <code>{own.id}</code> },
          { name: "What", as: "prose", cell: what },
          { name: "State", as: "wide", cell: (own) => <Status of={own.state} /> },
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
  ["received", "the money has arrived"],
  ["refused", "it was refused"],
  ["lost", "it never happened"],
];

function Report({ payer, payment }: { payer: Payer; payment: Payment }) {
  const review = ({ outcome, fee }: Values) => (
    <>
      The payment of {typedAmount(payment.amount, payment.currency)} will be booked as {outcome}
      {fee && <>, with a charge of {typedAmount(fee, payment.currency)}</>}.
      {outcome !== "received" && " Another may follow it, so if the money did move, it moves twice."}
    </>
  );
  const report = (fields: Values) =>
    change("Payments.ReportPayment", payer, { ...fields, payment: payment.id }, "The outcome is booked.");
  return (
    <div class="actions">
      <Offer needs="Payments.ReportPayment" label="Report…" title={`Payment ${payment.id}`}>
        <Confirmed submit="Book the outcome" tone="danger" review={review} action={report}>
          <Field label="What the provider or the bank says">
            <select name="outcome" required>
              <Options of={[["", "choose"], ...OUTCOMES]} />
            </select>
          </Field>
          <div class="filters">
            <Field label="Code of a refusal">
              <input name="code" placeholder="AM04" />
            </Field>
            <Field label={`Charge in ${payment.currency}`}>
              <input name="fee" inputMode="decimal" />
            </Field>
          </div>
        </Confirmed>
      </Offer>
    </div>
  );
}

function Instruments({ payer }: { payer: Payer }) {
  const review = ({ kind, name, iban }: Values) =>
    kind === "transfer"
      ? `Money that goes back to ${payer.payer} may go to ${iban}.`
      : `Bills of ${payer.payer} may be collected from ${iban ?? `the card “${name}”`}, also those that are due already.`;
  const add = (
    <Offer needs="Payments.PutInstrument" label="Add an instrument…" title={`How ${payer.payer} pays`}>
      <Confirmed
        submit="Add the instrument"
        review={review}
        action={(fields) => change("Payments.PutInstrument", payer, fields, "The instrument is added.")}
      >
        <InstrumentFields />
      </Confirmed>
    </Offer>
  );
  const remove = ({ name }: { name: string }) => (
    <Offer needs="Payments.RemoveInstrument" label="Remove…" title={`Remove ${name}`}>
      <Confirmed
        submit="Remove"
        tone="danger"
        review={() => `Nothing more is collected from “${name}”. Payments that have left go on.`}
        action={() => change("Payments.RemoveInstrument", payer, { name }, "The instrument is removed.")}
      />
    </Offer>
  );
  return (
    <Card title="Instruments" actions={add}>
      <Table
        label={`Instruments of ${payer.payer}`}
        rows={payer.instruments}
        empty="There is none, so nothing is collected."
        columns={[
          {
            name: "In the order of trying",
            as: "prose",
            cell: (own) => (
              <>
                {own.name}{" "}
                <span class="quiet">{[own.kind, own.iban, own.holder, own.mandate].filter(Boolean).join(" · ")}</span>
              </>
            ),
          },
          {
            name: "State",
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
      {text("name", "Name, such as visa or giro")}
      <Field label="Kind">
        <select name="kind" value={kind} onChange={(event) => setKind(event.currentTarget.value)}>
          <Options
            of={["card", ["debit", "SEPA direct debit"], ["transfer", "transfer; the payer sends it"]]}
            chosen={kind}
          />
        </select>
      </Field>
      {kind === "card"
        ? text("token", "The provider's token, never the card's number")
        : [text("iban", "IBAN"), text("holder", "Holder")]}
      {kind === "debit" && (
        <div class="filters">
          {text("mandate", "Id of the mandate")}
          <Field label="Signed on">
            <input name="signed" type="date" required />
          </Field>
        </div>
      )}
    </>
  );
}

function Holds({ payer }: { payer: Payer }) {
  const review = ({ until }: Values) => (
    <>
      Nothing will be collected from {payer.payer} and no step taken before <Day of={until} />. The days of overdue
      bills go on counting.
    </>
  );
  const add = (
    <Offer needs="Payments.PutHold" label="Hold…" title={`Hold collection from ${payer.payer}`}>
      <Confirmed
        submit="Hold"
        review={review}
        action={(fields, name) => change("Payments.PutHold", payer, { ...fields, name }, "Collection is held.")}
      >
        <Field label="Reason; the payer does not see it">
          <input name="reason" required />
        </Field>
        <Field label="Collection goes on from; at most 90 days ahead">
          <input name="until" type="date" defaultValue={dayAfter(today(), 14)} required />
        </Field>
      </Confirmed>
    </Offer>
  );
  const release = ({ name, reason }: { name: string; reason: string }) => (
    <Offer needs="Payments.RemoveHold" label="Release…" title="Release a hold">
      <Confirmed
        submit="Release"
        review={() => `The hold for “${reason}” ends now. What is due may be collected at once.`}
        action={() => change("Payments.RemoveHold", payer, { name }, "The hold has ended.")}
      />
    </Offer>
  );
  return (
    <Card title="Holds" actions={add}>
      <Table
        label={`Holds of ${payer.payer}`}
        rows={payer.holds}
        empty="Collection is not held."
        columns={[
          {
            name: "Why",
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
