// The open invoices of all customers, with filters and paging.
import { call, type Schemas } from "../api";
import { changed, link, type Query, useLoad } from "../hooks";
import { amountIn, count, number } from "../numbers";
import { ITEM_KINDS } from "../pages/books";
import { Card, Day, Loaded, Select, Status, Table } from "../ui";
import { PayerLink } from "./payer-link";

type Invoice = Schemas["OpenInvoice"];

const PAGE_SIZE = 50;

const STATES: [string, string][] = [
  ["", "All open"],
  ["overdue", "Overdue"],
  ["disputed", "Disputed"],
];

const AGES: [string, string][] = [
  ["", "Any"],
  ["31", "Over 30 days"],
  ["61", "Over 60 days"],
  ["91", "Over 90 days"],
];

export function OpenInvoices({ query }: { query: Query }) {
  const { state, days, currency, after } = query;
  const request = { state, min_days_overdue: days, currency, page_size: PAGE_SIZE, page_token: after };
  const page = useLoad(() => call("Receivables.ListOpenInvoices", request), [request], 60);
  const known = useLoad(() => call("Receivables.Ageing", { top: 1 }), []).value?.currencies ?? [];
  const currencies = new Set([...known.map((ageing) => ageing.currency), ...(currency ? [currency] : [])]);
  return (
    <Card>
      <div class="filters">
        <Select label="Status" name="state" resets="after" value={state} of={STATES} />
        <Select label="Past due" name="days" resets="after" value={days} of={AGES} />
        <Select label="Currency" name="currency" resets="after" value={currency} of={[["", "All"], ...currencies]} />
      </div>
      <Loaded state={page}>
        {({ invoices, total, next_page_token }) => (
          <>
            <InvoiceTable invoices={invoices} />
            <p class="more">
              {after && (
                <a class="button" href={changed({ after: "" })}>
                  First page
                </a>
              )}
              {total > 0 && (
                <span class="quiet">
                  {number(invoices.length)} of {count(total, "invoice")}
                </span>
              )}
              {next_page_token && (
                <a class="button" href={changed({ after: next_page_token })}>
                  Next page ›
                </a>
              )}
            </p>
          </>
        )}
      </Loaded>
    </Card>
  );
}

function InvoiceName({ of: invoice }: { of: Invoice }) {
  if (invoice.kind === "bill") {
    return <a href={link(["bills", invoice.customer, invoice.number])}>{invoice.invoice_number || invoice.number}</a>;
  }
  return (
    <>
      <span class="quiet">{ITEM_KINDS[invoice.kind]}</span> {invoice.number}
    </>
  );
}

function InvoiceTable({ invoices }: { invoices: Invoice[] }) {
  return (
    <Table
      label="Open invoices"
      rows={invoices}
      least={PAGE_SIZE}
      empty="No open invoices match these filters."
      columns={[
        {
          name: "Invoice",
          as: "prose",
          cell: (invoice) => (
            <>
              <InvoiceName of={invoice} />
              <div class="narrow">
                <PayerLink of={invoice} />
              </div>
            </>
          ),
        },
        { name: "Customer", as: "prose wide", cell: (invoice) => <PayerLink of={invoice} /> },
        { name: "Issued", as: "wide", cell: (invoice) => <Day of={invoice.issued} /> },
        {
          name: "Due",
          cell: (invoice) => (
            <>
              <Day of={invoice.due} />
              <div class="narrow">
                <Status of={invoice.state} />
              </div>
            </>
          ),
        },
        { name: "Days overdue", as: "number wide", cell: (invoice) => invoice.days_overdue || "" },
        { name: "Status", as: "wide", cell: (invoice) => <Status of={invoice.state} /> },
        { name: "Amount", as: "number wide", cell: (invoice) => amountIn(invoice.amount, invoice.currency) },
        { name: "Unpaid", as: "number strong", cell: (invoice) => amountIn(invoice.open, invoice.currency) },
      ]}
    />
  );
}
