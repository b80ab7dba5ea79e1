// Shows how proposed documents would change each payer's bill, and applies them.
import type { ComponentChildren as Children } from "preact";
import { parseAllDocuments } from "yaml";
import { call, type Fields, Problem, type Schemas } from "../api";
import { link } from "../hooks";
import { change, count, descending, exact, groups, money, monthName, number, signed, sum } from "../numbers";
import { EffectReport } from "../report";
import { Card, Copy, Figures, Form, Notice, Opener, sentence, Table } from "../ui";
import { Changes } from "./changes";

type Row = Schemas["EffectRow"];

/** The fields that identify a document. */
type Header = { kind?: string; name?: string; customer?: string; for?: string };

export type Proposal = {
  /** The documents, as YAML. */
  text: string;
  /** The document that the proposal replaces. */
  before?: Header;
  /** The ETag of the catalogue or customer that the documents were built from. */
  etag?: string;
  /** Whether the user wrote the text, instead of filling in a form. */
  isWritten?: boolean;
  /** The fields of a dated price change. It is applied instead of the text, which then only shows the effect. */
  priceChange?: Fields;
  /** Further facts about the change, shown above the affected payers. */
  notes?: Children;
};

export type Effect = Proposal & {
  /** The job ID. Every attempt to apply one preview uses it, so that a retry applies nothing twice. */
  job: string;
  /** The result of `check`. */
  findings: Children;
  cycle: string;
  rows: Row[];
  /** The page token of the customers that have not been priced yet. */
  next: string;
};

/** The warnings that applying would give, or its rejection. */
export async function check({ text, priceChange }: Proposal): Promise<Children> {
  const checked = priceChange
    ? call("Changes.SetPrice", { ...priceChange, dry_run: true })
    : call("Changes.CheckText", {}, text);
  return checked.then(
    ({ warnings }) =>
      warnings.map((warning) => (
        <Notice key={warning} tone="warn">
          {sentence(warning)}
        </Notice>
      )),
    (problem: Problem) => <Notice tone="bad">This change cannot be applied. {sentence(problem.message)}</Notice>,
  );
}

async function apply({ job, text, etag, priceChange }: Effect) {
  const applied = priceChange
    ? call("Changes.SetPrice", { ...priceChange, job }, undefined, etag)
    : call("Documents.ApplyText", { job }, text, etag);
  const { state } = await applied.catch((problem: Problem) => {
    throw problem.status === 412
      ? new Problem("the document has changed since this preview; preview the effect again")
      : problem;
  });
  return (
    <Notice tone="good">
      {state === "done" ? "The documents were applied" : "The documents are being applied"}:{" "}
      <a href={link(["jobs"], { job })}>view job</a>.
    </Notice>
  );
}

export function EffectView({ effect, onMore }: { effect: Effect; onMore(): void }) {
  const { text, before, cycle, rows, next } = effect;
  const documents = parseAllDocuments(text, { schema: "failsafe" }).map((parsed): Header => parsed.toJS() ?? {});
  const idOf = ({ kind, customer, name }: Header) => `${kind} ${customer ?? name}`;
  const after = before && documents.find((document) => idOf(document) === idOf(before));
  const failed = rows.filter((row) => row.problem);
  const sparesSubscribers =
    effect.isWritten && documents.some((own) => own.kind === "Plan" && (own.for ?? "new") === "new");
  const actions = (
    <Opener label="Apply…" title="Apply documents" tone="primary">
      <Form submit="Apply" action={() => apply(effect)}>
        <p>
          Each document takes effect on its <code>effective</code> date. Issued bills do not change.
        </p>
      </Form>
    </Opener>
  );
  return (
    <>
      {next && <EffectReport cycle={cycle} text={text} />}
      <Totals cycle={cycle} rows={rows} />
      {next && (
        <Notice tone="quiet">
          These figures and the list below cover customers up to {next}. <button onClick={onMore}>Load more</button>
        </Notice>
      )}
      {failed.length > 0 && (
        <Notice tone="bad">
          {count(failed.length, "customer")} could not be priced. {failed[0].customer}: {sentence(failed[0].problem)}
        </Notice>
      )}
      {sparesSubscribers && (
        <Notice tone="warn">
          A new plan version applies to existing subscribers only if it sets <code>for: all</code> or{" "}
          <code>for: renewal</code>.
        </Notice>
      )}
      {effect.findings}
      {effect.notes}
      {after && (
        <Card title="Document changes">
          <div class="stack">
            <Changes before={before} after={after} />
            {!effect.isWritten && (
              <details>
                <summary>Show document</summary>
                <Copy text={text} />
              </details>
            )}
          </div>
        </Card>
      )}
      <Card title="Affected payers" actions={actions}>
        <AffectedPayers cycle={cycle} rows={rows} />
      </Card>
    </>
  );
}

const direction = (row: Row) => Math.sign(Number(row.difference));

function Totals({ cycle, rows }: { cycle: string; rows: Row[] }) {
  const payers = (sign: number) => number(rows.filter((row) => !row.problem && direction(row) === sign).length);
  const totals = groups(rows, (row) => row.currency).map(([currency, own]): [string, string, string] => {
    const total = (field: "before" | "after" | "difference") => sum(own.map((row) => row[field]));
    return [
      `${monthName(cycle, false)} would change by`,
      `${currency}\u00a0${signed(total("difference"), currency)}`,
      change(total("before"), total("after")),
    ];
  });
  return (
    <Figures of={[...totals, ["Payers paying more", payers(1), `${payers(-1)} paying less, ${payers(0)} unchanged`]]} />
  );
}

function AffectedPayers({ cycle, rows }: { cycle: string; rows: Row[] }) {
  // Increases come first, because those payers are the most likely to ask about the change.
  const size = (row: Row) => row.difference.replace("-", "");
  const affected = rows
    .filter((row) => exact(row.difference) !== 0n)
    .sort((one, other) => direction(other) - direction(one) || descending(size(one), size(other)));
  return (
    <Table
      label="Effect by payer"
      rows={affected}
      least={12}
      empty={
        rows.length
          ? "No payer's total would change."
          : `The documents do not apply to any customer with a billing cycle in ${monthName(cycle)}.`
      }
      columns={[
        {
          name: "Payer",
          cell: (row) => (
            <a href={link(["customers", row.customer])} target="_blank">
              {row.payer}
            </a>
          ),
        },
        { name: "Current", as: "number wide", cell: (row) => money(row.before, row.currency) },
        { name: "Proposed", as: "number wide", cell: (row) => money(row.after, row.currency) },
        { name: "Difference", as: "number strong", cell: (row) => signed(row.difference, row.currency) },
        {
          name: "Main causes",
          as: "prose quiet",
          cell: (row) =>
            row.because
              .slice(0, 2)
              .map((cause) => cause.what)
              .join(", "),
        },
      ]}
    />
  );
}
