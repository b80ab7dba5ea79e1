// The ageing report: open invoices by days overdue, and the largest debtors, for each currency.
import { call, type Schemas } from "../api";
import { link, type Query, useLoad } from "../hooks";
import { amountIn, count, exact, money, number } from "../numbers";
import { Badge, Bar, Card, type Column, Figures, Loaded, Select, Table } from "../ui";
import { PayerLink } from "./payer-link";

type CurrencyAgeing = Schemas["CurrencyAgeing"];
type Debtor = Schemas["Debtor"];

const DEBTOR_COUNTS = ["10", "50", "1000"];

const bandName = (name: string) =>
  name === "current" ? "Not overdue" : `${name.replace("-", "–").replace("over", "Over")} days`;

export function Ageing({ query }: { query: Query }) {
  const top = DEBTOR_COUNTS.find((choice) => choice === query.top) ?? DEBTOR_COUNTS[0];
  const state = useLoad(() => call("Receivables.Ageing", { top }), [top], 60);
  return (
    <Loaded state={state}>
      {({ currencies }) =>
        currencies.length ? (
          currencies.map((ageing) => <CurrencyReport key={ageing.currency} ageing={ageing} top={top} />)
        ) : (
          <Card>
            <p class="quiet empty">No open invoices.</p>
          </Card>
        )
      }
    </Loaded>
  );
}

function CurrencyReport({ ageing, top }: { ageing: CurrencyAgeing; top: string }) {
  const { currency } = ageing;
  const invoices = (text: string, state?: string) => (
    <a href={link(["receivables"], { tab: "invoices", currency, state })}>{text}</a>
  );
  return (
    <>
      <Figures
        of={[
          ["Open", amountIn(ageing.open, currency), invoices(count(ageing.invoices, "invoice"))],
          [
            "Overdue",
            amountIn(ageing.overdue, currency),
            invoices(count(ageing.overdue_invoices, "invoice"), "overdue"),
          ],
          [
            "Disputed",
            amountIn(ageing.disputed, currency),
            exact(ageing.disputed) > 0n && invoices("View invoices", "disputed"),
          ],
          ["Unapplied cash", amountIn(ageing.unapplied, currency)],
        ]}
      />
      <Card title={`Ageing in ${currency}`}>
        <Table
          label={`Ageing in ${currency}`}
          rows={ageing.bands}
          columns={[
            { name: "Past due", cell: (band) => bandName(band.name) },
            { name: "Invoices", as: "number", cell: (band) => number(band.invoices) },
            { name: "Amount", as: "number strong", cell: (band) => money(band.amount, currency) },
            {
              name: "Share",
              as: "wide half",
              cell: (band) => <Bar share={Number(band.amount) / Number(ageing.open)} />,
            },
          ]}
        />
      </Card>
      <Card
        title={`Largest debtors in ${currency}`}
        actions={<Select label="Show up to" name="top" value={top} of={DEBTOR_COUNTS} />}
      >
        <Debtors ageing={ageing} />
      </Card>
    </>
  );
}

function Debtors({ ageing: { currency, bands, debtors } }: { ageing: CurrencyAgeing }) {
  const amount = (decimal: string) => (exact(decimal) === 0n ? <span class="quiet">–</span> : money(decimal, currency));
  const bandColumns = bands.map((band, index): Column<Debtor> => ({
    name: bandName(band.name),
    as: "number wide",
    cell: (debtor) => amount(debtor.bands[index]),
  }));
  return (
    <Table
      label={`Largest debtors in ${currency}`}
      rows={debtors}
      empty="No payer has an open invoice."
      columns={[
        { name: "Customer", as: "prose", cell: (debtor) => <PayerLink of={debtor} /> },
        {
          name: "Dunning level",
          as: "wide",
          cell: ({ dunning_level: level }) => <Badge tone={level === "clear" ? "quiet" : "warn"}>{level}</Badge>,
        },
        ...bandColumns,
        { name: "Overdue", as: "number strong", cell: (debtor) => amount(debtor.overdue) },
        { name: "Open", as: "number", cell: (debtor) => amount(debtor.open) },
      ]}
    />
  );
}
