// Billed revenue and monthly recurring revenue, by month and service.
import { call, type Schemas } from "../api";
import { Chart } from "../chart";
import { type Query, useLoad } from "../hooks";
import { amountIn, change, count, descending, exact, money, monthAfter, monthName, sum, thisMonth } from "../numbers";
import { Card, type Column, Figures, Loaded, Notice, Page, Select, Table } from "../ui";

type Month = Schemas["MonthRevenue"];
type Measure = "revenue" | "recurring";

const MEASURES: Record<Measure, string> = { revenue: "Revenue", recurring: "Monthly recurring revenue" };
const SPANS = ["6", "12", "24"];

export function Revenue({ query }: { query: Query }) {
  const span = SPANS.find((choice) => choice === query.months) ?? "12";
  const measure = query.measure === "recurring" ? "recurring" : "revenue";
  const request = { from: monthAfter(thisMonth(), 1 - Number(span)), until: thisMonth() };
  const state = useLoad(() => call("Receivables.Revenue", request), [request]);
  const actions = (
    <>
      <Select label="By service" name="measure" value={measure} of={Object.entries(MEASURES)} />
      <Select label="Period" name="months" value={span} of={SPANS.map((months) => [months, `Last ${months} months`])} />
    </>
  );
  return (
    <Page
      title="Revenue"
      lead="Issued bills less credit notes, without tax. A month is incomplete until it is closed."
      actions={actions}
    >
      <Loaded state={state}>
        {({ currencies, unreadable_bills }) => (
          <>
            {unreadable_bills > 0 && (
              <Notice tone="bad">The amounts exclude {count(unreadable_bills, "bill")} that could not be read.</Notice>
            )}
            {currencies.map(({ currency, months }) => (
              <CurrencyTrend key={currency} currency={currency} months={withoutUnbilled(months)} measure={measure} />
            ))}
            {!currencies.length && (
              <Card>
                <p class="quiet empty">No bills were issued for this period.</p>
              </Card>
            )}
          </>
        )}
      </Loaded>
    </Page>
  );
}

/** Drops this month and the last while they have no bills, because their zeros would look like a collapse. */
function withoutUnbilled(months: Month[]): Month[] {
  const isUnbilled = ({ month, revenue, recurring }: Month) =>
    month >= monthAfter(thisMonth(), -1) && exact(revenue) === 0n && exact(recurring) === 0n;
  return months.slice(0, months.findLastIndex((month) => !isUnbilled(month)) + 1);
}

const amountOf = (month: Month, service: string, measure: Measure) =>
  month.services.find((row) => row.service === service)?.[measure] ?? "0";

/** The services that have an amount in some month, largest total first. */
function servicesOf(months: Month[], measure: Measure): string[] {
  const rows = months.flatMap((month) => month.services).filter((row) => exact(row[measure]) !== 0n);
  const total = (service: string) => sum(months.map((month) => amountOf(month, service, measure)));
  return [...new Set(rows.map((row) => row.service))].sort((one, other) => descending(total(one), total(other)));
}

const serviceName = (service: string) => service || "no service";

const shortMonth = (month: string) =>
  new Date(`${month}-01T00:00Z`).toLocaleDateString("en-GB", { month: "short", year: "numeric", timeZone: "UTC" });

/** The figures of the latest past month that has bills. The current month is mostly unbilled. */
function Headline({ currency, months }: { currency: string; months: Month[] }) {
  const index = months.findLastIndex(({ month, revenue }) => month < thisMonth() && exact(revenue) !== 0n);
  const [latest, previous] = [months[index], months[index - 1]];
  const figure = (measure: Measure): [string, string, string] => {
    const growth = previous ? change(previous[measure], latest[measure]) : "";
    return [
      `${MEASURES[measure]}, ${monthName(latest.month)}`,
      amountIn(latest[measure], currency),
      growth && `${growth} vs ${monthName(previous.month, false)}`,
    ];
  };
  const total = amountIn(sum(months.map((month) => month.revenue)), currency);
  return (
    <Figures of={[latest && figure("revenue"), latest && figure("recurring"), ["Revenue in this period", total]]} />
  );
}

function CurrencyTrend({ currency, months, measure }: { currency: string; months: Month[]; measure: Measure }) {
  const services = servicesOf(months, measure);
  const title = `${MEASURES[measure]} by service in ${currency}`;
  const serviceColumns = services.map((service): Column<Month> => ({
    name: serviceName(service),
    as: "number",
    cell: (month) => money(amountOf(month, service, measure), currency),
  }));
  return (
    <>
      <Headline currency={currency} months={months} />
      <Card title={title}>
        <div class="stack">
          {services.length > 0 && (
            <Chart
              label={title}
              windows={months.map(({ month }) => shortMonth(month))}
              series={services.map((service) => [
                serviceName(service),
                months.map((month) => Number(amountOf(month, service, measure))),
              ])}
            />
          )}
          <Table
            label={title}
            rows={months.toReversed()}
            columns={[
              { name: "Month", cell: ({ month }) => shortMonth(month) },
              { name: "Revenue", as: "number strong", cell: (month) => money(month.revenue, currency) },
              { name: "Recurring", as: "number strong", cell: (month) => money(month.recurring, currency) },
              ...serviceColumns,
            ]}
          />
        </div>
      </Card>
    </>
  );
}
