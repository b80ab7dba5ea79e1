// The Receivables section: what all customers owe.
import { link, type Query } from "../hooks";
import { Page } from "../ui";
import { Ageing } from "./ageing";
import { OpenInvoices } from "./invoices";

const TABS = [
  ["", "Ageing"],
  ["invoices", "Open invoices"],
];

export function Receivables({ query }: { query: Query }) {
  const tab = query.tab === "invoices" ? query.tab : "";
  return (
    <Page title="Receivables" lead="Unpaid invoices of all payers.">
      <nav class="tabs" aria-label="Receivables sections">
        {TABS.map(([name, text]) => (
          <a key={name} href={link(["receivables"], { tab: name })} aria-current={name === tab ? "page" : undefined}>
            {text}
          </a>
        ))}
      </nav>
      {tab ? <OpenInvoices query={query} /> : <Ageing query={query} />}
    </Page>
  );
}
