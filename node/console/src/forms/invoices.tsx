// The forms that issue a one-off invoice, void a bill, and send a bill's email again.
import { useState } from "preact/hooks";
import { call, printedNumber, Problem, type Schemas } from "../api";
import { Confirmed, type Values } from "../confirm";
import { link } from "../hooks";
import { amountIn } from "../numbers";
import { Field, labelOf, Notice, sentence, Table } from "../ui";
import { Rows, TextField } from "./fields";
import { RequestForm } from "./request-form";

type Bill = Schemas["Bill"] & { detail: Schemas["BillDetail"] };
type Documents = Schemas["IssuedReply"];

const DocumentsPreview = ({ of: { bills, notes } }: { of: Documents }) => (
  <>
    <Table
      label="Documents"
      rows={bills as Bill[]}
      columns={[
        { name: "Document", as: "prose", cell: (bill) => labelOf(bill.kind) || "bill" },
        { name: "Payer", as: "prose", cell: (bill) => bill.detail.payer },
        { name: "Total with tax", as: "number", cell: ({ detail }) => amountIn(detail.payable, detail.currency) },
      ]}
    />
    {notes.map((note) => (
      <p>{sentence(note)}</p>
    ))}
  </>
);

const issuedFor = (customer: string) => (reply: Documents) => {
  if (reply.state !== "issued") throw new Problem("the documents are still being issued; confirm again to see them");
  return (
    <Notice tone="good">
      Issued:{" "}
      {reply.bills.map((bill) => (
        <a href={link(["bills", customer, bill.number])}>{printedNumber(bill)} </a>
      ))}
    </Notice>
  );
};

export function InvoiceForm({ of: { customer, currency } }: { of: Schemas["Hierarchy"] }) {
  const [lines, setLines] = useState<Partial<Schemas["OneOffLineInput"]>[]>([{}]);
  const preview = async ({ payer }: Values, reference: string) => {
    const fields = { customer, payer, reference, lines };
    return { fields, effect: <DocumentsPreview of={await call("Invoices.Create", { ...fields, preview: true })} /> };
  };
  return (
    <RequestForm operation="Invoices.Create" submit="Issue invoice" preview={preview} result={issuedFor(customer)}>
      <Rows noun="Line" items={lines} least={1} onAdd={() => setLines([...lines, {}])} onChange={setLines}>
        {(line, edit) => (
          <>
            <TextField
              label="Description"
              value={line.description}
              onChange={(description) => edit({ description })}
              required
            />
            <TextField
              label="Quantity"
              format="decimal"
              hint="1"
              value={line.quantity}
              onChange={(quantity) => edit({ quantity })}
            />
            <TextField
              label={`Unit price in ${currency}`}
              value={line.unit_price}
              onChange={(unit_price) => edit({ unit_price })}
              required
            />
          </>
        )}
      </Rows>
      <Field label="Payer, if the customer has several">
        <input name="payer" autocomplete="off" />
      </Field>
    </RequestForm>
  );
}

export function VoidForm({ bill: { number, detail } }: { bill: Bill }) {
  const { customer } = detail;
  const preview = async ({ reason, latest_catalogue }: Values) => {
    const fields = { customer, number, reason, latest_catalogue: !!latest_catalogue };
    const effect = (
      <>
        <p>These documents will be issued. This cannot be undone.</p>
        <DocumentsPreview of={await call("Invoices.Void", fields)} />
      </>
    );
    return { fields: { ...fields, confirm: true }, effect };
  };
  return (
    <RequestForm
      operation="Invoices.Void"
      submit="Void bill"
      tone="danger"
      preview={preview}
      result={issuedFor(customer)}
    >
      <p>A credit note cancels the bill, and its charges are billed again with the customer's current details.</p>
      <Field label="Reason (visible to the payer)">
        <input name="reason" required />
      </Field>
      <label class="check">
        <input type="checkbox" name="latest_catalogue" /> Use the newest catalogue version
      </label>
    </RequestForm>
  );
}

/** An email is identified by the event that caused it. */
async function issueEvent({ number, issued_at, detail: { customer } }: Bill): Promise<string> {
  const query = { customer, types: "bill.issued", from: issued_at?.slice(0, 10) };
  let page_token = "";
  do {
    const page = await call("Events.ListEvents", { ...query, page_token });
    const event = page.events.find(({ data }) => Object(data).number === number);
    if (event) return event.id;
    page_token = page.next_page_token;
  } while (page_token);
  throw new Problem("the event feed has no entry for this bill; download the PDF and send it yourself");
}

export function ResendForm({ bill }: { bill: Bill }) {
  const resend = async () => {
    await call("Collection.RetryMail", { event: await issueEvent(bill) });
    return <Notice tone="good">The email was queued. If it fails, it appears among the exceptions.</Notice>;
  };
  const review = () =>
    `${printedNumber(bill)} will be emailed to the address in the profile of ${bill.detail.customer}.`;
  return <Confirmed submit="Send email" review={review} action={resend} />;
}
