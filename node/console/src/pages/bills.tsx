// A month of all customers: what it comes to, what needs somebody, closing it and exporting it.
import { useState } from "preact/hooks";
import { call, download, events, may, Problem, type Schemas } from "../api";
import { OverviewPayment } from "../collection/bill-status";
import { changed, link, type Query, useLoad } from "../hooks";
import {
  change,
  count,
  cycleOr,
  descending,
  exact,
  groups,
  money,
  monthAfter,
  monthName,
  number,
  sum,
  thisMonth,
} from "../numbers";
import { CycleReport } from "../report";
import {
  Badge,
  Bar,
  Card,
  Field,
  Figures,
  Form,
  Input,
  Loaded,
  Notice,
  Opener,
  Options,
  Page,
  Select,
  sentence,
  Status,
  Table,
} from "../ui";

type Row = Schemas["OverviewRow"] & { amount: string };

/** Customers that are read at once. Each costs a node a few folds, so a large cluster is looked at part by part. */
const CUSTOMERS_AT_ONCE = 2000;
const PAGE = 250;

const FILTERS: Record<string, [text: string, holds: (row: Row) => boolean]> = {
  open: ["Not closed", (row) => row.state !== "issued"],
  unpriced: ["Unpriced usage", (row) => row.unpriced_records > 0],
  late: ["Correction pending", (row) => row.state === "issued" && exact(row.unbilled) !== 0n],
  problem: ["Failed to load", (row) => row.problem !== ""],
};

const ORDERS: Record<string, (one: Row, other: Row) => number> = {
  "": (one, other) => descending(one.amount, other.amount),
  name: () => 0,
  growth: (one, other) => descending(sum([one.amount, other.previous]), sum([other.amount, one.previous])),
};

const DATASETS: [string, string][] = [
  ["bills", "Bills (CSV)"],
  ["lines", "Line items (CSV)"],
  ["usage", "Usage (CSV)"],
  ["cost-and-usage", "FOCUS 1.4: cost and usage"],
  ["invoice-detail", "FOCUS 1.4: invoice detail"],
  ["billing-period", "FOCUS 1.4: billing period"],
  ["contract-commitment", "FOCUS 1.4: contract commitment"],
  ["hledger", "Journal for hledger"],
  ["beancount", "Journal for beancount"],
];

async function read(cycle: string, after = "") {
  const rows: Row[] = [];
  for (let pages = 0; pages < CUSTOMERS_AT_ONCE / PAGE; pages++) {
    const page = await call("Bills.Overview", { cycle, page_size: PAGE, page_token: after });
    rows.push(...page.rows.map((row) => ({ ...row, amount: sum([row.billed, row.unbilled]) })));
    if (!(after = page.next_page_token)) break;
  }
  return { rows, next: after };
}

export function Bills({ query }: { query: Query }) {
  const cycle = cycleOr(query.cycle);
  const state = useLoad(() => read(cycle, query.after), [cycle, query.after], 15);
  const [month, rows] = [monthName(cycle, false), state.value?.rows ?? []];
  const step = (months: number) => changed({ cycle: monthAfter(cycle, months) });
  const actions = (
    <>
      <a class="button" href={step(-1)}>
        ‹ {monthName(monthAfter(cycle, -1), false)}
      </a>
      {cycle < thisMonth() && (
        <a class="button" href={step(1)}>
          {monthName(monthAfter(cycle, 1), false)} ›
        </a>
      )}
      <Opener label="Export…" title={`Export ${monthName(cycle)}`}>
        <Form submit="Download" action={({ dataset }) => download("Bills.Export", { cycle, dataset }).then(() => null)}>
          <p>
            Exports contain issued bills only. For Parquet files or large numbers of customers, use{" "}
            <code>reckoner export</code>.
          </p>
          <Field label="Dataset">
            <select name="dataset">
              <Options of={DATASETS} />
            </select>
          </Field>
        </Form>
      </Opener>
      {may("Bills.CloseAll") && (
        <Close key={cycle} cycle={cycle} isDue={rows.some((row) => row.state === "grace")} onClose={state.reload} />
      )}
    </>
  );
  return (
    <Page
      title={monthName(cycle)}
      above="Bills"
      lead="Billing cycles are calendar months in UTC, unless a customer has a custom billing calendar."
      actions={actions}
    >
      <Loaded state={state}>
        {({ next }) => (
          <>
            {next && !query.after && may("Reports.Summary") && <CycleReport cycle={cycle} />}
            {(next || query.after) && (
              <Notice tone="quiet">
                The totals and filters below cover only customers {rows[0]?.customer} to {rows.at(-1)?.customer}.{" "}
                {next && <a href={changed({ after: next })}>Next customers</a>}{" "}
                {query.after && <a href={changed({ after: "" })}>First customers</a>}
              </Notice>
            )}
            <Sums cycle={cycle} rows={rows} />
            <Attention cycle={cycle} rows={rows} />
            <Card>
              <div class="filters">
                <Input label="Customer" name="q" type="search" value={query.q} />
                <Select
                  label="Show"
                  name="show"
                  value={query.show}
                  of={[
                    ["", "All"],
                    ...Object.entries(FILTERS).map(([name, [text]]) => [name, text] as [string, string]),
                  ]}
                />
                <Select
                  label="Sort by"
                  name="order"
                  value={query.order}
                  of={[
                    ["", "Highest amount"],
                    ["growth", "Largest increase"],
                    ["name", "Name"],
                  ]}
                />
              </div>
              <Payers
                cycle={cycle}
                rows={rows}
                query={query}
                empty={
                  rows.length ? "No customers match these filters." : `No customer has a billing cycle in ${month}.`
                }
              />
            </Card>
          </>
        )}
      </Loaded>
    </Page>
  );
}

/** A month that runs is a share of the one before; one that has ended is a change. */
function compared(cycle: string, previous: string, amount: string) {
  if (cycle < thisMonth() || exact(previous) <= 0n) return change(previous, amount);
  return `${number(Math.round((100 * Number(amount)) / Number(previous)))}\u00a0%`;
}

function Sums({ cycle, rows }: { cycle: string; rows: Row[] }) {
  const customers = (own: Row[]) => new Set(own.map((row) => row.customer)).size;
  const [open, before] = [customers(rows.filter(FILTERS.open[1])), monthName(monthAfter(cycle, -1), false)];
  const sums = groups(rows, (row) => row.currency).map(([currency, own]) => {
    const [amount, previous] = [sum(own.map((row) => row.amount)), sum(own.map((row) => row.previous))];
    const note =
      exact(previous) > 0n && `${compared(cycle, previous, amount)} ${cycle < thisMonth() ? "vs" : "of"} ${before}`;
    return [open ? "Total so far" : "Billed", `${currency}\u00a0${money(amount, currency)}`, note] as [
      string,
      string,
      string,
    ];
  });
  return (
    <Figures
      of={[
        ...sums,
        ["Customers", number(customers(rows))],
        ["Closed", `${number(customers(rows) - open)} of ${number(customers(rows))}`],
      ]}
    />
  );
}

function Attention({ cycle, rows }: { cycle: string; rows: Row[] }) {
  const first = useLoad(() => call("Documents.ListAccounts", { page_size: 100 }), [cycle]);
  const waiting = first.value?.customers
    .flatMap((own) => own.cycles)
    .find((own) => own.state === "grace" && own.cycle < cycle);
  const records = count(
    rows.reduce((all, row) => all + row.unpriced_records, 0),
    "record",
  );
  const texts = {
    problem: "Failed to load and excluded from the totals",
    unpriced: `Unpriced usage (${records})`,
    late: "Late usage awaiting a correction",
  };
  return (
    <>
      {Object.entries(texts).map(([show, text]) => {
        const found = rows.filter(FILTERS[show][1]).length;
        return (
          found > 0 && (
            <Notice tone={show === "problem" ? "bad" : "warn"}>
              {text}: <a href={changed({ show })}>{count(found, "payer")}</a>
            </Notice>
          )
        );
      })}
      {waiting && (
        <Notice tone="quiet">
          <a href={link(["bills"], { cycle: waiting.cycle })}>{monthName(waiting.cycle)}</a> has ended but is not closed
          yet.
        </Notice>
      )}
    </>
  );
}

const searchForm = (text: string) => text.normalize("NFKD").replace(/\p{M}/gu, "").toUpperCase();

function Payers({ cycle, rows, query, empty }: { cycle: string; rows: Row[]; query: Query; empty: string }) {
  const isFound = (row: Row) =>
    searchForm(`${row.customer} ${row.payer} ${row.name}`).includes(searchForm(query.q ?? ""));
  const shown = rows
    .filter(FILTERS[query.show ?? ""]?.[1] ?? (() => true))
    .filter(isFound)
    .sort(ORDERS[query.order ?? ""] ?? ORDERS[""]);
  const [most, before] = [Math.max(...rows.map((row) => Number(row.amount))), monthName(monthAfter(cycle, -1), false)];
  const hasOneCurrency = rows.every((row) => row.currency === rows[0].currency);
  const amount = (row: Row, decimal: string) =>
    (hasOneCurrency ? "" : `${row.currency}\u00a0`) + money(decimal, row.currency);
  const target = (row: Row) =>
    row.state !== "issued" || exact(row.unbilled) !== 0n
      ? link(["estimates", row.customer, cycle], { payer: row.payer })
      : row.bill
        ? link(["bills", row.customer, row.bill])
        : link(["customers", row.customer]);
  return (
    <Table
      label="Payers"
      rows={shown}
      empty={empty}

      columns={[
        { name: "Customer", cell: (row) => <a href={target(row)}>{row.customer}</a> },
        rows.some((row) => row.name) && { name: "Name", as: "wide", cell: (row) => row.name },
        rows.some((row) => row.problem) && {
          name: "Error",
          as: "prose",
          cell: (row) => row.problem && sentence(row.problem),
        },
        rows.some((row) => row.payer !== row.customer) && { name: "Payer", cell: (row) => row.payer },
        {
          name: "Status",
          as: "wide",
          cell: (row) => (
            <>
              <Status of={row.state} /> {row.unpriced_records > 0 && <Badge tone="warn">unpriced usage</Badge>}
            </>
          ),
        },
        rows.some((row) => row.bill) && {
          name: "Payment",
          as: "wrap",
          cell: (row) => row.bill && <OverviewPayment row={row} cycle={cycle} />,
        },
        { name: before, as: "number wide", cell: (row) => amount(row, row.previous) },
        { name: monthName(cycle, false), as: "number strong", cell: (row) => amount(row, row.amount) },
        {
          name: cycle < thisMonth() ? "Change" : `% of ${before.slice(0, 3)}`,
          as: rows.some((row) => row.bill) ? "number wide" : "number",
          cell: (row) => compared(cycle, row.previous, row.amount),
        },
        hasOneCurrency && {
          name: "Relative size",
          as: "wide",
          cell: (row) => <Bar share={Number(row.amount) / most} />,
        },
      ]}
    />
  );
}

function Close({ cycle, isDue, onClose }: { cycle: string; isDue: boolean; onClose(): void }) {
  const [progress, setProgress] = useState<{ customers: number; issued: number }>();
  const close = async () => {
    for await (const [name, data] of events("Bills.CloseAll", { cycle })) {
      if (name === "problem") throw new Problem(data.detail);
      setProgress(data);
      if (!data.done) continue;
      const left: { customer: string; customers: number; refusal: Schemas["Refusal"] }[] = data.left;
      return (
        <>
          <Notice tone={left.length ? "warn" : "good"}>
            Closed {number(data.issued)} of {count(data.customers, "customer")} and issued {count(data.bills, "bill")}.
          </Notice>
          {left.map((own) => (
            <p>
              {own.customer || count(own.customers, "customer")}: {own.refusal.detail}
            </p>
          ))}
        </>
      );
    }
    throw new Problem(
      "the node stopped reporting progress; close the month again, and no customer will be billed twice",
    );
  };
  if (!isDue && !progress) return null;
  return (
    <Opener
      label={`Close ${monthName(cycle, false)}…`}
      title={`Close ${monthName(cycle)}`}
      tone="primary"
      onClose={() => (setProgress(undefined), onClose())}
    >
      <Form submit="Issue bills" action={close}>
        <p>
          Closing issues every customer's bill for this month. Issued bills cannot be changed. Usage that arrives later
          is billed in a correction.
        </p>
        {progress && <progress aria-label="Customers closed" value={progress.issued} max={progress.customers} />}
      </Form>
    </Opener>
  );
}
