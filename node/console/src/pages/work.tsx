// What needs a person, and the files that go to the bank and come from it.
import { useState } from "preact/hooks";
import { call, may, save, type Schemas } from "../api";
import { Confirmed, Offer, Offers, type Values } from "../confirm";
import { link, useLoad } from "../hooks";
import { amountIn, count, number, today } from "../numbers";
import { Card, Day, Field, Loaded, Notice, Options, Page, Status, Table } from "../ui";

type Task = Schemas["Task"];

/** No further page is read beyond so many tasks: nobody does more in a day. */
const TASKS_MAX = 5_000;

async function readWork() {
  let [tasks, page_token] = [[] as Task[], ""];
  do {
    const page = await call("Payments.ListWork", { page_token });
    [tasks, page_token] = [[...tasks, ...page.tasks], page.next_page_token];
  } while (page_token && tasks.length < TASKS_MAX);
  return { tasks, isCut: !!page_token };
}

export function Work() {
  const state = useLoad(readWork, [], 15);
  return (
    <Page title="Work" lead="Everything about payments that only a person can do.">
      <Offers onClose={state.reload}>
        <Card>
          <Loaded state={state}>
            {({ tasks, isCut }) => (
              <>
                {isCut && (
                  <Notice tone="warn">These are the first {number(tasks.length)} tasks; there may be more.</Notice>
                )}
                <Table
                  label="Tasks"
                  rows={tasks}
                  empty="Nobody is needed."
                  columns={[
                    { name: "Kind", as: "wide", cell: (own) => <Status of={own.kind} /> },
                    { name: "What", as: "prose", cell: (own) => <Matter task={own} /> },
                    { name: "Next", as: "number", cell: (own) => <Remedy task={own} /> },
                  ]}
                />
              </>
            )}
          </Loaded>
        </Card>
        {may("Payments.PutBankFile") && (
          <Card
            title="Bank"
            actions={
              <>
                <Offer needs="Payments.PutBankFile" label="Make a SEPA file…" title="A SEPA file">
                  <BankFile kind="debits" />
                </Offer>
                <Offer needs="Payments.ImportStatement" label="Import a statement…" title="A bank statement">
                  <ImportStatement />
                </Offer>
              </>
            }
          >
            <p class="quiet">
              Direct debits and money that goes back leave in a file, which you give to the bank. Its statements tell
              what has come; each entry is booked once, however often it is imported.
            </p>
          </Card>
        )}
      </Offers>
    </Page>
  );
}

const Matter = ({ task }: { task: Task }) => (
  <>
    <div class="narrow">
      <Status of={task.kind} />
    </div>
    <div>{task.detail}</div>
    <div class="quiet">
      {[task.payer !== task.customer && `payer ${task.payer}`, task.subject].filter(Boolean).join(" · ")}
    </div>
  </>
);

function Remedy({ task }: { task: Task }) {
  switch (task.kind) {
    case "unplaced":
      return (
        <Offer needs="Payments.PlaceEntry" label="Place…" title="Whose money is it?">
          <PlaceEntry task={task} />
        </Offer>
      );
    case "reconcile":
      return (
        <Offer needs="Payments.Reconcile" label="Reconcile…" title="Reconcile">
          <Reconcile />
        </Offer>
      );
    case "set_aside":
      return (
        <Offer needs="Events.Replay" label="Replay…" title={`Send ${task.subject} again`}>
          <Replay task={task} />
        </Offer>
      );
    case "bank_file":
      return (
        <Offer needs="Payments.PutBankFile" label="Make it…" title="A SEPA file">
          <BankFile kind={task.subject} />
        </Offer>
      );
    case "endpoint":
      return <a href={link(["events"], { tab: "endpoints" })}>Endpoints</a>;
    default:
      return task.customer ? (
        <a href={link(["customers", task.customer], { tab: "payments" })}>{task.customer}</a>
      ) : null;
  }
}

const OWNERS: Record<string, string> = {
  customer: "a customer's money",
  payment: "a payment of ours, or its return",
  provider: "what the provider pays out to us",
  other: "no payer's money, such as rent or interest",
};

function PlaceEntry({ task }: { task: Task }) {
  const [owner, setOwner] = useState("customer");
  const entry = task.detail.replace(/; use 'bank place'.*$/, "");
  const review = ({ customer, payer, item, payment }: Values) => (
    <>
      <strong>{entry}</strong> will be booked as{" "}
      {customer ? `money of ${payer || customer}` : payment ? `payment ${payment}, or its return` : OWNERS[owner]}
      {item && `, first for ${item}`}. This cannot be undone.
    </>
  );
  const place = async ({ item, payment, ...fields }: Values) => {
    const flags = { provider: owner === "provider", other: owner === "other" };
    const lists = { items: item ? [item] : [], payments: payment ? payment.trim().split(/[\s,]+/) : [] };
    await call("Payments.PlaceEntry", { ...fields, ...flags, ...lists, entry: task.subject });
    return <Notice tone="good">The entry is placed.</Notice>;
  };
  return (
    <Confirmed submit="Place the entry" review={review} action={place}>
      <p>{entry}</p>
      <Field label="It is">
        <select value={owner} onChange={(event) => setOwner(event.currentTarget.value)}>
          <Options of={Object.entries(OWNERS)} chosen={owner} />
        </select>
      </Field>
      {owner === "customer" && (
        <div class="filters">
          <Field label="Customer">
            <input name="customer" required />
          </Field>
          <Field label="Payer">
            <input name="payer" placeholder="the customer" />
          </Field>
          <Field label="First for the bill">
            <input name="item" placeholder="any" />
          </Field>
        </div>
      )}
      {owner === "payment" && (
        <Field label="Id of the payment, or of each part">
          <input name="payment" required />
        </Field>
      )}
    </Confirmed>
  );
}

function Reconcile() {
  const [files, setFiles] = useState<File[]>([]);
  const review = ({ resume, despite }: Values) =>
    `Payments of the provider's book and of ${count(files.length, "bank file")} will be taken in. ` +
    (resume
      ? `Then money moves again${despite ? ", even if some could not be taken in" : ""}. A debit of a file that is missing here may be collected twice.`
      : "What is held stays held.");
  const reconcile = async ({ resume, despite }: Values) => {
    const bank_files = await Promise.all(files.map((own) => own.text()));
    const found = await call("Payments.Reconcile", { bank_files, resume: !!resume, despite: !!despite });
    return (
      <>
        <Notice tone={found.held ? "warn" : "good"}>
          {number(found.read)} read, {number(found.taken_in)} taken in.{" "}
          {found.held ? "Money and webhooks still wait." : "Money moves and webhooks go out."}
        </Notice>
        {found.problems.length > 0 && <Notice tone="bad">{found.problems.join("\n")}</Notice>}
      </>
    );
  };
  return (
    <Confirmed submit="Reconcile" tone="danger" review={review} action={reconcile}>
      <Field label="All SEPA files that were made since the backup">
        <input type="file" accept=".xml" multiple onChange={(event) => setFiles([...event.currentTarget.files!])} />
      </Field>
      <label>
        <input type="checkbox" name="resume" /> Afterwards let money move and webhooks go out
      </label>
      <label>
        <input type="checkbox" name="despite" /> Do so even if some payments cannot be taken in
      </label>
    </Confirmed>
  );
}

function Replay({ task }: { task: Task }) {
  // A task names its endpoint only in its sentence, so that is a suggestion which the person can change.
  const suggested = /^endpoint (\S+)/.exec(task.detail)?.[1];
  const replay = async ({ name }: Values) => (
    await call("Events.Replay", { name, from: task.subject }),
    (<Notice tone="good">The events are sent again.</Notice>)
  );
  const review = ({ name }: Values) =>
    `${name} gets this event again, and all later ones of its slot, under the ids that they had.`;
  return (
    <Confirmed submit="Replay" review={review} action={replay}>
      <Field label="Endpoint">
        <input name="name" defaultValue={suggested} required />
      </Field>
    </Confirmed>
  );
}

function BankFile({ kind }: { kind: string }) {
  const review = ({ name, kind }: Values) =>
    `All planned ${kind === "debits" ? "direct debits" : "money that goes back"} will stand in the file ${name} and in ` +
    "no other, so the bank must get it.";
  const make = async (fields: Values) => {
    const file = await call("Payments.PutBankFile", fields);
    if (!file.payments)
      return <Notice tone="quiet">{file.name} has no payment. A later file needs another name.</Notice>;
    return (
      <>
        <Notice tone={file.again ? "warn" : "good"}>
          {file.name} has {count(file.payments, "payment")} of {amountIn(file.sum, "EUR")}.
          {file.again && " It was made before: do not give it to the bank twice."}
          {file.more && " It is full; make another for the rest."}
        </Notice>
        <p>
          <button class="primary" onClick={() => save(new Blob([file.xml]), `${file.name}.xml`)}>
            Download
          </button>
        </p>
      </>
    );
  };
  return (
    <Confirmed submit="Make the file" review={review} action={make}>
      <div class="filters">
        <Field label="Name; the same gives the same file">
          <input name="name" defaultValue={today() + (kind === "debits" ? "" : "-back")} maxLength={20} required />
        </Field>
        <Field label="Of">
          <select name="kind">
            <Options
              of={[
                ["debits", "direct debits"],
                ["paybacks", "money that goes back"],
              ]}
              chosen={kind}
            />
          </select>
        </Field>
      </div>
      <fieldset>
        <legend>Our account; leave all empty for that of the file before</legend>
        {Object.entries({ creditor: "Our name", iban: "IBAN", bic: "BIC", creditor_id: "Creditor identifier" }).map(
          ([name, label]) => (
            <Field label={label}>
              <input name={name} />
            </Field>
          ),
        )}
      </fieldset>
    </Confirmed>
  );
}

function ImportStatement() {
  const [file, setFile] = useState<File | undefined>(undefined);
  const book = async () => {
    const { known, entries } = await call("Payments.ImportStatement", { xml: await file!.text() });
    const unplaced = entries.filter((own) => own.state === "unplaced").length;
    return (
      <>
        <Notice tone={unplaced ? "warn" : "good"}>
          Entries: {number(entries.length)} new, {number(known)} booked before.
          {unplaced > 0 && ` The list of work has ${number(unplaced)} to place.`}
        </Notice>
        {entries.length > 0 && (
          <Table
            label="Entries"
            rows={entries}
            columns={[
              { name: "Day", as: "wide", cell: (own) => <Day of={own.day} /> },
              { name: "Text", as: "prose", cell: (own) => own.text },
              {
                name: "Went to",
                as: "prose",
                cell: (own) => (own.state === "placed" ? own.placed : <Status of={own.state} />),
              },
              { name: "Amount", as: "number", cell: (own) => amountIn(own.amount, own.currency) },
            ]}
          />
        )}
      </>
    );
  };
  return (
    <Confirmed
      submit="Book the statement"
      review={() => `The new entries of ${file!.name} will be booked.`}
      action={book}
    >
      <Field label="A camt.053 file">
        <input type="file" accept=".xml" required onChange={(event) => setFile(event.currentTarget.files![0])} />
      </Field>
    </Confirmed>
  );
}
