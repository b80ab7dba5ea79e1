// A customer's cost or usage in one billing cycle, stacked by day. The console and the customer's page both show it.
import { useState } from "preact/hooks";
import { type Answer, call, download, type Schemas } from "./api";
import { Chart } from "./chart";
import { useLoad } from "./hooks";
import { dayAfter, descending, exact, groups, monthAfter, monthName, number, rounded, sum } from "./numbers";
import { RecordsButton } from "./records/link";
import { Action, Card, Field, Loaded, Notice, Options, Table } from "./ui";

type Costs = Answer<"Costs.Query">;
type Row = Schemas["CostRow"];

const CYCLES_OFFERED = 12;
const REFRESH_SECONDS = 30;
const ATTRIBUTE = "attribute:";
const LABELS: Record<string, string> = { sku: "Product", group: "Billing group" };

/** The key resets the selectors, because another customer has other meters and attributes. */
export const CostChart = ({ customer }: { customer: string }) => <CostCard key={customer} customer={customer} />;

function CostCard({ customer }: { customer: string }) {
  const [chosen, setChosen] = useState({ cycle: "", meter: "", dimension: "" });
  const current = useLoad(() => call("Costs.Query", { customer, group_by: "meter" }), []);
  const summary = useLoad(
    async () => (chosen.cycle ? call("Costs.Query", { customer, cycle: chosen.cycle, group_by: "meter" }) : undefined),
    [chosen.cycle],
  );
  const costs = chosen.cycle ? summary : current;

  // A choice holds only in the cycles that have it.
  const meters = costs.value?.rows.flatMap((row) => (row.meter && row.quantity ? [row.meter] : [])) ?? [];
  const dimensions = costs.value?.dimensions.length ? costs.value.dimensions : ["sku"];
  const meter = meters.includes(chosen.meter) ? chosen.meter : "";
  const dimension = [chosen.dimension, "sku"].find((name) => dimensions.includes(name)) ?? dimensions[0];
  const query = { customer, cycle: costs.value?.cycle, window: "day", group_by: dimension, meter };

  const newest = current.value?.cycle;
  const cycles = newest ? Array.from({ length: CYCLES_OFFERED }, (_, age) => monthAfter(newest, -age)) : [];
  const selector = (label: string, name: keyof typeof chosen, value: string, choices: [string, string][]) => (
    <Field label={label}>
      <select value={value} onChange={(event) => setChosen({ ...chosen, [name]: event.currentTarget.value })}>
        <Options of={choices} />
      </select>
    </Field>
  );
  const save = () => download("Costs.Query", { ...query, format: "csv" }, `costs-${query.cycle}.csv`);
  const actions = costs.value && (
    <>
      <RecordsButton query={{ customer, cycle: query.cycle, meter }}>Records of this cycle</RecordsButton>
      <Action label="Download CSV" action={save} />
    </>
  );
  return (
    <Card title="Cost and usage" actions={actions}>
      <div class="filters">
        {selector(
          "Billing cycle",
          "cycle",
          chosen.cycle,
          cycles.map((cycle) => [cycle === newest ? "" : cycle, monthName(cycle)]),
        )}
        {selector("Show", "meter", meter, [
          ["", "Cost"],
          ...meters.map((id): [string, string] => [id, `Usage: ${id}`]),
        ])}
        {selector(
          "Split by",
          "dimension",
          dimension,
          dimensions.map((name) => [name, labelOf(name)]),
        )}
      </div>
      {costs.problem?.reason === "CYCLE_NOT_OPEN" ? (
        <NoUsage />
      ) : (
        <Loaded state={costs}>{() => <DailyCosts query={query} />}</Loaded>
      )}
    </Card>
  );
}

const NoUsage = () => <p class="quiet empty">No usage in this billing cycle.</p>;

function labelOf(dimension: string) {
  const name = dimension
    .replace(ATTRIBUTE, "")
    .replaceAll("_", " ")
    .replaceAll(/\b(api|id)\b/g, (word) => word.toUpperCase());
  return LABELS[dimension] ?? name.charAt(0).toUpperCase() + name.slice(1);
}

function nameOf(row: Row, dimension: string) {
  const name = dimension.startsWith(ATTRIBUTE) ? row.attributes[0].value : row[dimension as "sku"];
  return name || (dimension === "sku" ? "No price" : "None");
}

function daysOf({ first_day, last_day }: Costs) {
  const days = [first_day];
  while (days.at(-1)! < last_day) days.push(dayAfter(first_day, days.length));
  return days;
}

function DailyCosts({ query }: { query: { group_by: string; meter: string } }) {
  const state = useLoad(() => call("Costs.Query", query), [query], REFRESH_SECONDS);
  return (
    <Loaded state={state}>
      {(costs) =>
        costs.rows.length ? <Breakdown costs={costs} dimension={query.group_by} meter={query.meter} /> : <NoUsage />
      }
    </Loaded>
  );
}

function Breakdown({ costs, dimension, meter }: { costs: Costs; dimension: string; meter: string }) {
  const total = (rows: Row[] = []) => sum(rows.map((row) => (meter ? row.quantity : row.cost) || "0"));
  const format = (value: string) => (meter ? number(value) : rounded(value, costs.currency));
  const heading = meter ? "Quantity" : `Cost, ${costs.currency}`;

  const parts = groups(costs.rows, (row) => nameOf(row, dimension))
    .map(([name, rows]) => ({ name, total: total(rows), byDay: Map.groupBy(rows, (row) => row.day) }))
    .toSorted((one, other) => descending(one.total, other.total));
  const days = daysOf(costs);
  const series = parts
    .filter((part) => days.some((day) => part.byDay.has(day)))
    .map((part): [string, number[]] => [part.name, days.map((day) => Number(total(part.byDay.get(day))))]);
  const byDay = groups(costs.rows, (row) => row.day ?? "").filter(([day]) => day);
  const undated = total(costs.rows.filter((row) => !row.day));
  const monthly = costs.meters_without_days;
  return (
    <div class="stack">
      {series.length > 0 && (
        <Chart label={`${heading} by day`} windows={days.map((day) => day.slice(5))} series={series} />
      )}
      {exact(undated) !== 0n && (
        <Notice tone="quiet">
          The total includes {!meter && costs.currency} {format(undated)} that cannot be shown by day.
          {monthly.length > 0 && ` There are no daily totals for ${monthly.join(", ")}.`}
        </Notice>
      )}
      <Table
        label={`${heading} by ${labelOf(dimension).toLowerCase()}`}
        rows={[{ name: <strong>Total</strong>, total: total(costs.rows) }, ...parts]}
        least={11}
        columns={[
          { name: labelOf(dimension), as: "prose", cell: (part) => part.name },
          { name: heading, as: "number", cell: (part) => format(part.total) },
        ]}
      />
      {byDay.length > 0 && (
        <details>
          <summary>Daily totals</summary>
          <Table
            label={`${heading} by day`}
            rows={byDay}
            columns={[
              { name: "Day", cell: ([day]) => day },
              { name: heading, as: "number", cell: ([, rows]) => format(total(rows)) },
            ]}
          />
        </details>
      )}
      {!meter && (
        <p class="quiet">
          Costs are after discounts, and before fees, credits and tax. Included usage and tiers are averaged over the
          days.
        </p>
      )}
    </div>
  );
}
