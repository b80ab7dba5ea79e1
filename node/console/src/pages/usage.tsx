// A customer's costs, and what a meter counted: a chart, the same as a table, and the call that answers it.
import { useState } from "preact/hooks";
import { asCurl, call, may, requestOf, type Schemas } from "../api";
import { Chart } from "../chart";
import { CostChart } from "../cost-chart";
import { filter, type Query, useLoad } from "../hooks";
import { descending, groups, monthAfter, number, sum, thisMonth } from "../numbers";
import { RecordsButton } from "../records/link";
import { Bar, Card, Copy, Input, Loaded, Notice, Opener, Page, Select, sentence, Table } from "../ui";

const SPLITS = ["account", "payer", "group", "operation", "region"] as const;

export function Usage({ customer: fixed, query }: { customer?: string; query: Query }) {
  const first = useLoad(
    async () =>
      fixed || query.customer
        ? ""
        : ((await call("Documents.ListAccounts", { page_size: 1 })).customers[0]?.customer ?? ""),
    [!query.customer],
  );
  const customer = fixed ?? query.customer ?? first.value ?? "";
  const [isAboutMeter] = useState(!!query.meter);
  const meters = useLoad(() => metersOf(customer), [customer]);
  const [from, meter] = [query.from ?? `${thisMonth()}-01`, query.meter ?? meters.value?.[0]];
  const to = query.to ?? (/^\d{4}-\d\d/.test(from) ? `${monthAfter(from.slice(0, 7), 1)}-01` : "");
  const fields = {
    customer,
    meter,
    from,
    to,
    window: query.window ?? "day",
    zone: query.zone,
    group_by: query.split === "none" ? "" : (query.split ?? "account"),
    account: query.account,
    region: query.region,
  };
  const recordsQuery = {
    customer,
    meter,
    from,
    to,
    account: query.account,
    where: query.region && `region=${query.region}`,
  };
  const request = requestOf("Bills.QueryUsage", fields);
  const python = Object.entries(fields)
    .filter(([name, value]) => value && name !== "customer")
    .map(
      ([name, value]) =>
        `${name.replace(/^from$/, "from_")}=${JSON.stringify(["group_by", "account", "region"].includes(name) ? [value] : value)}`,
    );
  const actions = !fixed && meter && (
    <Opener label="Copy as…">
      <div class="stack">
        <h3>curl</h3>
        <Copy text={asCurl(request)} />
        <h3>Python</h3>
        <Copy text={`client.api.bills_query_usage(${[JSON.stringify(customer), ...python].join(", ")})`} />
        <h3>CSV</h3>
        <Copy text={`${location.origin}${request.url}&format=csv`} />
      </div>
    </Opener>
  );
  return (
    <Page
      title="Usage"
      above={fixed && <a href="#/">‹ All bills</a>}
      lead="Quantities are in the meter's unit."
      actions={actions}
    >
      {!fixed && (
        <div class="filters">
          <Input label="Customer" name="customer" value={customer} />
        </div>
      )}
      {/* A link to one meter, such as that of a bill's line, leads straight to its quantities. */}
      {customer && !isAboutMeter && <CostChart customer={customer} />}
      <Card
        title="Usage of one meter"
        actions={meter && <RecordsButton query={recordsQuery}>Records of this meter</RecordsButton>}
      >
        <div class="filters">
          <Select
            label="Meter"
            name="meter"
            value={meter}
            of={[...new Set([...(meters.value ?? []), ...(meter ? [meter] : [])])]}
          />
          <Input label="From" name="from" type="date" value={from} />
          <Input label="To (exclusive)" name="to" type="date" value={to} />
          <Select label="Interval" name="window" value={fields.window} of={["hour", "day", "week", "month"]} />
          <Select label="Group by" name="split" value={query.split ?? "account"} of={[...SPLITS, "none"]} />
          <Input label="Account" name="account" value={query.account} hint="any" />
          <Input label="Region" name="region" value={query.region} hint="any" />
          <Input label="Time zone" name="zone" value={query.zone} hint="UTC" />
        </div>
      </Card>
      <Loaded state={first.value === undefined ? { problem: first.problem } : meters}>
        {() =>
          meter ? (
            <Counted fields={fields} isChosen={!!query.window} />
          ) : (
            <Card>
              <p class="quiet empty">No recent usage.</p>
            </Card>
          )
        }
      </Loaded>
      {customer && isAboutMeter && <CostChart customer={customer} />}
    </Page>
  );
}

/** The meters that have counted this month or last, then the others of the price list. */
async function metersOf(customer: string): Promise<string[]> {
  if (!customer) return [];
  const months = await Promise.all(
    [0, -1].map((step) =>
      call("Bills.GetUsage", { customer, cycle: monthAfter(thisMonth(), step) }).catch((problem) =>
        problem.status === 409 ? undefined : Promise.reject(problem),
      ),
    ),
  );
  const counted = months.flatMap((own) => own?.counters.map((counter) => counter.meter) ?? []).sort();
  if (!may("Documents.ShowCatalogue")) return [...new Set(counted)];
  const name = (await call("Documents.ListAccounts.2", { customer, page_size: 1 })).customers[0].catalogue;
  const { meters } = (await call("Documents.ShowCatalogue", { name })).document as { meters: { id: string }[] };
  return [...new Set([...counted, ...meters.map((own) => own.id)])];
}

function Counted({ fields, isChosen }: { fields: Record<string, string | undefined>; isChosen: boolean }) {
  // Unless somebody asked for days, a meter of months is shown by months, and says why.
  const read = async () => {
    try {
      return { ...(await call("Bills.QueryUsage", fields)), window: fields.window!, coarse: "" };
    } catch (problem: any) {
      if (problem.reason !== "WINDOW_TOO_FINE" || isChosen) throw problem;
      return {
        ...(await call("Bills.QueryUsage", { ...fields, window: "month" })),
        window: "month",
        coarse: problem.message as string,
      };
    }
  };
  const state = useLoad(read, [fields, isChosen], 3);
  const nameOf = (row: Schemas["UsageWindow"]) =>
    SPLITS.map((split) => row[split]).find((own) => own !== undefined) || (fields.group_by ? "none" : "all");
  return (
    <Loaded state={state}>
      {({ rows, additive, window, coarse }) => {
        if (!rows.length)
          return (
            <Card>
              <p class="quiet empty">Meter {fields.meter} has no usage in this period.</p>
            </Card>
          );
        const whole = (all: string[]) => (additive ? sum(all) : all.toSorted(descending)[0]);
        const series = groups(rows, nameOf)
          .map(([name, own]) => ({ name, own, total: whole(own.map((row) => row.quantity)) }))
          .sort((one, other) => descending(one.total, other.total));
        const windows = series[0].own.map((row) =>
          row.from.slice(0, { hour: 16, month: 7 }[window] ?? 10).replace("T", " "),
        );
        const begun = windows.map((_, at) => at).filter((at) => new Date(series[0].own[at].from) <= new Date());
        return (
          <>
            {coarse && <Notice tone="quiet">{sentence(coarse)}</Notice>}
            <Card title={`${fields.meter} by ${window}`}>
              <Chart
                label={`${fields.meter} by ${window}`}
                windows={windows.map((own) => (window === "month" ? own : own.slice(5)))}
                series={series.map(({ name, own }) => [name, own.map((row) => Number(row.quantity))])}
              />
            </Card>
            <div class="columns narrow-first">
              <Card title={additive ? "Total" : "Maximum"}>
                <Table
                  label="Totals"
                  rows={series}
                  columns={[
                    {
                      name: fields.group_by || "Usage",
                      as: "prose",
                      cell: (own) => (
                        <>
                          {fields.group_by === "account" && series.length > 1 ? (
                            <button class="plain" onClick={() => filter({ account: own.name })}>
                              {own.name}
                            </button>
                          ) : (
                            own.name
                          )}
                          <Bar share={Number(own.total) / Number(series[0].total)} />
                        </>
                      ),
                    },
                    { name: "Quantity", as: "number", cell: (own) => number(own.total) },
                  ]}
                />
              </Card>
              <Card title={`Usage per ${window}`}>
                <Table
                  label="Quantities"
                  rows={begun.reverse()}
                  least={10}
                  columns={[
                    { name: "Start", cell: (at) => windows[at] },
                    ...series
                      .slice(0, 20)
                      .map(({ name, own }) => ({ name, as: "number", cell: (at: number) => number(own[at].quantity) })),
                  ]}
                />
              </Card>
            </div>
          </>
        );
      }}
    </Loaded>
  );
}
