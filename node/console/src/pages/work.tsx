// What needs a person, and the files that go to the bank and come from it.
import { useState } from "preact/hooks";
import { call, may, save, type Schemas } from "../api";
import { FailedMail } from "../collection/failed-mail";
import { readXml } from "../collection/xml-file";
import { Confirmed, Offer, Offers, type Values } from "../confirm";
import { link, useLoad } from "../hooks";
import { amountIn, count, number, today } from "../numbers";
import { Card, Day, Field, Loaded, Notice, Options, Page, Status, Table } from "../ui";

type Task = Schemas["Task"];

/** No further page is read beyond so many tasks: nobody does more in a day. */
const TASKS_MAX = 5_000;

export async function readWork() {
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
    <Page title="Exception queue" lead="Payment, webhook and email exceptions that need manual action.">
      <Offers onClose={state.reload}>
        <Card>
          <Loaded state={state}>
            {({ tasks, isCut }) => (
              <>
                {isCut && (
                  <Notice tone="warn">Showing the first {number(tasks.length)} exceptions. There may be more.</Notice>
                )}
                <Table
                  label="Exceptions"
                  rows={tasks}
                  empty="No exceptions need attention."
                  columns={[
                    { name: "Type", as: "wide", cell: (own) => <Status of={own.kind} /> },
                    { name: "Description", as: "prose", cell: (own) => <Matter task={own} /> },
                    { name: "Action", as: "number", cell: (own) => <Remedy task={own} /> },
                  ]}
                />
              </>
            )}
          </Loaded>
        </Card>
        {may("Collection.ListFailedMail") && <FailedMail />}
        {may("Payments.PutBankFile") && (
          <Card
            title="Bank"
            actions={
              <>
                <Offer needs="Payments.PutBankFile" label="Create SEPA file…" title="Create SEPA file">
                  <BankFile kind="debits" />
                </Offer>
                <Offer needs="Payments.ImportStatement" label="Import statement…" title="Import bank statement">
                  <ImportStatement />
                </Offer>
              </>
            }
          >
            <p class="quiet">
              Create a SEPA file of direct debits or cash refunds, and submit it to your bank. Import bank statements to
              record incoming payments. Each entry is recorded only once, even if you import a statement again.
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
      {[task.payer !== task.customer && `payer ${task.payer}`, task.invoice_number || task.subject]
        .filter(Boolean)
        .join(" · ")}
    </div>
  </>
);

function Remedy({ task }: { task: Task }) {
  switch (task.kind) {
    case "unplaced":
      return (
        <Offer needs="Payments.PlaceEntry" label="Match…" title="Match bank entry">
          <PlaceEntry task={task} />
        </Offer>
      );
    case "reconcile":
      return (
        <Offer needs="Payments.Reconcile" label="Reconcile…" title="Reconcile payments">
          <Reconcile />
        </Offer>
      );
    case "set_aside":
      return (
        <Offer needs="Events.Replay" label="Resend…" title={`Resend ${task.subject}`}>
          <Replay task={task} />
        </Offer>
      );
    case "bank_file":
      return (
        <Offer needs="Payments.PutBankFile" label="Create file…" title="Create SEPA file">
          <BankFile kind={task.subject} />
        </Offer>
      );
    case "mail":
      return <span class="quiet">See below</span>;
    case "endpoint":
      return <a href={link(["events"], { tab: "endpoints" })}>Endpoints</a>;
    default:
      return task.customer ? (
        <a href={link(["customers", task.customer], { tab: "payments" })}>{task.customer}</a>
      ) : null;
  }
}

const OWNERS: Record<string, string> = {
  customer: "a transfer from or to a customer",
  payment: "an existing payment or its return",
  provider: "a payout from the payment provider",
  other: "another item, such as rent or interest",
};

function PlaceEntry({ task }: { task: Task }) {
  const [owner, setOwner] = useState("customer");
  const entry = task.detail.replace(/; use 'bank place'.*$/, "");
  const review = ({ customer, payer, item, payment }: Values) => (
    <>
      <strong>{entry}</strong> will be recorded as{" "}
      {customer ? `a transfer of ${payer || customer}` : payment ? `payment ${payment} or its return` : OWNERS[owner]}
      {item && ` and applied to ${item} first`}. You cannot undo this in the console.
    </>
  );
  const place = async ({ item, payment, ...fields }: Values) => {
    const flags = { provider: owner === "provider", other: owner === "other" };
    const lists = { items: item ? [item] : [], payments: payment ? payment.trim().split(/[\s,]+/) : [] };
    await call("Payments.PlaceEntry", { ...fields, ...flags, ...lists, entry: task.subject });
    return <Notice tone="good">The entry was matched.</Notice>;
  };
  return (
    <Confirmed submit="Match entry" review={review} action={place}>
      <p>{entry}</p>
      <Field label="Record as">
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
            <input name="payer" placeholder="same as customer" />
          </Field>
          <Field label="Apply to this bill first">
            <input name="item" placeholder="any" />
          </Field>
        </div>
      )}
      {owner === "payment" && (
        <Field label="Payment IDs (comma-separated)">
          <input name="payment" required />
        </Field>
      )}
    </Confirmed>
  );
}

function Reconcile() {
  const [files, setFiles] = useState<File[]>([]);
  const review = ({ resume, despite }: Values) =>
    `Missing payments will be recovered from the provider's records and ${count(files.length, "bank file")}. ` +
    (resume
      ? `Payments will then resume${despite ? ", even if some could not be recovered" : ""}. If you left out a SEPA file, its direct debits may be collected twice.`
      : "Payments and webhooks that are paused will stay paused.");
  const reconcile = async ({ resume, despite }: Values) => {
    const bank_files = await Promise.all(files.map(readXml));
    const found = await call("Payments.Reconcile", { bank_files, resume: !!resume, despite: !!despite });
    return (
      <>
        <Notice tone={found.held ? "warn" : "good"}>
          Payments: {number(found.read)} read, {number(found.taken_in)} recovered.{" "}
          {found.held ? "Payments and webhooks are still paused." : "Payments and webhooks are running."}
        </Notice>
        {found.problems.length > 0 && <Notice tone="bad">{found.problems.join("\n")}</Notice>}
      </>
    );
  };
  return (
    <Confirmed submit="Reconcile" tone="danger" review={review} action={reconcile}>
      <Field label="All SEPA files created since the backup">
        <input type="file" accept=".xml" multiple onChange={(event) => setFiles([...event.currentTarget.files!])} />
      </Field>
      <label>
        <input type="checkbox" name="resume" /> Resume payments and webhooks afterwards
      </label>
      <label>
        <input type="checkbox" name="despite" /> Resume even if some payments cannot be recovered
      </label>
    </Confirmed>
  );
}

function Replay({ task }: { task: Task }) {
  // A task names its endpoint only in its sentence, so that is a suggestion which the person can change.
  const suggested = /^endpoint (\S+)/.exec(task.detail)?.[1];
  const replay = async ({ name }: Values) => (
    await call("Events.Replay", { name, from: task.subject }),
    (<Notice tone="good">The events are being resent.</Notice>)
  );
  const review = ({ name }: Values) =>
    `Endpoint ${name} will receive this event and all later events in the same slot again, with their original IDs.`;
  return (
    <Confirmed submit="Resend" review={review} action={replay}>
      <Field label="Endpoint">
        <input name="name" defaultValue={suggested} required />
      </Field>
    </Confirmed>
  );
}

function BankFile({ kind }: { kind: string }) {
  const review = ({ name, kind }: Values) =>
    `All planned ${kind === "debits" ? "direct debits" : "cash refunds and payouts"} will be written to the file ${name}. ` +
    "They will not appear in any other file, so you must submit this file to your bank.";
  const make = async (fields: Values) => {
    const file = await call("Payments.PutBankFile", fields);
    if (!file.payments)
      return <Notice tone="quiet">{file.name} contains no payments. Use a different name for the next file.</Notice>;
    return (
      <>
        <Notice tone={file.again ? "warn" : "good"}>
          {file.name} contains {count(file.payments, "payment")} totalling {amountIn(file.sum, "EUR")}.
          {file.again && " This file was already created earlier. Do not submit it to the bank twice."}
          {file.more && " The file is full. Create another file for the remaining payments."}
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
    <Confirmed submit="Create file" review={review} action={make}>
      <div class="filters">
        <Field label="Name (reuse to get the same file)">
          <input name="name" defaultValue={today() + (kind === "debits" ? "" : "-back")} maxLength={20} required />
        </Field>
        <Field label="Type">
          <select name="kind">
            <Options
              of={[
                ["debits", "direct debits"],
                ["paybacks", "cash refunds and payouts"],
              ]}
              chosen={kind}
            />
          </select>
        </Field>
      </div>
      <fieldset>
        <legend>Your bank account (leave empty to reuse the last one)</legend>
        {Object.entries({
          creditor: "Account holder",
          iban: "IBAN",
          bic: "BIC",
          creditor_id: "Creditor identifier",
        }).map(([name, label]) => (
          <Field label={label}>
            <input name={name} />
          </Field>
        ))}
      </fieldset>
    </Confirmed>
  );
}

function ImportStatement() {
  const [file, setFile] = useState<File | undefined>(undefined);
  const book = async () => {
    const { known, entries } = await call("Payments.ImportStatement", { xml: await readXml(file!) });
    const unplaced = entries.filter((own) => own.state === "unplaced").length;
    return (
      <>
        <Notice tone={unplaced ? "warn" : "good"}>
          Entries: {number(entries.length)} new, {number(known)} already imported.
          {unplaced > 0 && ` ${number(unplaced)} unmatched, now in the exception queue.`}
        </Notice>
        {entries.length > 0 && (
          <Table
            label="Entries"
            rows={entries}
            columns={[
              { name: "Date", as: "wide", cell: (own) => <Day of={own.day} /> },
              { name: "Description", as: "prose", cell: (own) => own.text },
              {
                name: "Matched to",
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
      submit="Import statement"
      review={() => `The new entries in ${file!.name} will be imported and recorded.`}
      action={book}
    >
      <Field label="Statement file (camt.053)">
        <input type="file" accept=".xml" required onChange={(event) => setFile(event.currentTarget.files![0])} />
      </Field>
    </Confirmed>
  );
}
