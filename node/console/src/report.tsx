// Reports over all customers, for clusters with more customers than a page reads at once.
import { useEffect, useState } from "preact/hooks";
import { events, type Fields, type Operation, Problem, type Schemas } from "./api";
import { link, type State } from "./hooks";
import { change, count, money, monthAfter, monthName, number, signed, sum } from "./numbers";
import { Card, Failure, Figures, Notice, sentence, Table } from "./ui";

const SLOTS = 4096;

/** The latest message of a report. The node stops computing it when the page is left. */
function useReport<T extends { done: boolean }>(operation: Operation, fields: Fields, text?: string): State<T> {
  const [state, setState] = useState<State<T>>({});
  useEffect(() => {
    const stop = new AbortController();
    const read = async () => {
      for await (const [name, data] of events(operation, fields, stop.signal, text)) {
        if (name === "problem") throw new Problem(data.detail);
        setState({ value: data });
        if (data.done) return;
      }
      throw new Problem("the node stopped before it had read all customers; reload the page");
    };
    setState({});
    read().catch((problem: Problem) => stop.signal.aborted || setState({ problem }));
    return () => stop.abort();
  }, [operation, JSON.stringify(fields), text]);
  return state;
}

function Progress({ state }: { state: State<{ slots: number }> }) {
  if (state.problem) return <Failure of={state.problem} />;
  return <progress aria-label="Customers read" value={state.value?.slots ?? 0} max={SLOTS} />;
}

function Failed({ customers, first }: { customers: number; first?: { customer: string; problem: string } }) {
  if (!first) return null;
  return (
    <Notice tone="bad">
      The totals exclude {count(customers, "customer")} with errors. {first.customer}: {sentence(first.problem)}
    </Notice>
  );
}

const amount = (decimal: string, currency: string) => `${currency}\u00a0${money(decimal, currency)}`;

const payerLink = (row: { customer: string; payer: string }) => (
  <a href={link(["customers", row.customer])}>{row.payer}</a>
);

/** A month's totals and largest payers. */
export function CycleReport({ cycle }: { cycle: string }) {
  const state = useReport<Schemas["CycleSummary"]>("Reports.Summary", { cycle });
  const [summary, before] = [state.value?.done ? state.value : undefined, monthName(monthAfter(cycle, -1), false)];
  const total = (own: { billed: string; unbilled: string }) => sum([own.billed, own.unbilled]);
  return (
    <Card title="All customers">
      {!summary && <Progress state={state} />}
      {summary && (
        <div class="stack">
          <Figures
            of={[
              ...summary.currencies.map((own): [string, string, string] => [
                summary.closed_customers < summary.customers ? "Total so far" : "Billed",
                amount(total(own), own.currency),
                `${before}: ${money(own.previous, own.currency)}`,
              ]),
              ["Closed", `${number(summary.closed_customers)} of ${number(summary.customers)}`],
              summary.unpriced_customers > 0 && ["With unpriced usage", number(summary.unpriced_customers)],
            ]}
          />
          <Failed customers={summary.failed_customers} first={summary.failed[0]} />
          <Table
            label="Largest payers"
            rows={summary.currencies.flatMap((own) => own.largest)}
            empty="No payer has charges in this month."
            columns={[
              { name: "Largest payers", cell: payerLink },
              { name: before, as: "number wide", cell: (row) => amount(row.previous, row.currency) },
              { name: monthName(cycle, false), as: "number strong", cell: (row) => amount(total(row), row.currency) },
            ]}
          />
        </div>
      )}
    </Card>
  );
}

/** The effect of proposed documents, with the largest changes. */
export function EffectReport({ cycle, text }: { cycle: string; text: string }) {
  const state = useReport<Schemas["EffectSummary"]>("Reports.TotalEffect", { cycle }, text);
  const effect = state.value?.done ? state.value : undefined;
  return (
    <Card title="All customers">
      {!effect && <Progress state={state} />}
      {effect && (
        <div class="stack">
          <Figures
            of={effect.currencies.map((own) => [
              `${monthName(cycle, false)} would be`,
              `${amount(own.after, own.currency)} ${change(own.before, own.after)}`,
              `${number(own.paying_more)} paying more, ${number(own.paying_less)} paying less`,
            ])}
          />
          <Failed customers={effect.failed_customers} first={effect.failed[0]} />
          <Table
            label="Largest changes"
            rows={effect.currencies.flatMap((own) => own.changes)}
            empty="No payer's total would change."
            columns={[
              { name: "Largest changes", cell: payerLink },
              { name: "Current", as: "number wide", cell: (row) => amount(row.before, row.currency) },
              { name: "Difference", as: "number strong", cell: (row) => signed(row.difference, row.currency) },
            ]}
          />
        </div>
      )}
    </Card>
  );
}
