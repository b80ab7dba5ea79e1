// Price lists by version, and a change of documents: nothing is applied before its effect on real usage has been seen.
import { useState } from "preact/hooks";
import { parseAllDocuments } from "yaml";
import { call, may, Problem, type Schemas } from "../api";
import { changed, link, type Query, useAction, useLoad } from "../hooks";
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
  signed,
  sum,
  thisMonth,
} from "../numbers";
import { EffectReport } from "../report";
import {
  Card,
  Code,
  Failure,
  Field,
  Figures,
  Form,
  Input,
  Loaded,
  Notice,
  Opener,
  Page,
  Select,
  sentence,
  Table,
  yamlOf,
} from "../ui";

/** A document has the fields that `reckoner schema` prints. */
type Document = Record<string, any>;

/** Customers that are priced before somebody asks for more. */
const CUSTOMERS_AT_ONCE = 2000;
const PAGE = 100;

/** Letters of a draft that is kept: a tab stores a few million. */
const DRAFT_MAX = 200_000;

const catalogue = async (name: string, version?: number) =>
  (await call("Documents.ShowCatalogue", { name, version })).document as Document;

export function Prices({ query }: { query: Query }) {
  const list = useLoad(() => call("Documents.ListCatalogues"), [], 15);
  const all = list.value?.versions ?? [];
  const name = query.catalogue ?? all[0]?.version!.name;
  const versions = all.filter((own) => own.version!.name === name).reverse();
  const version = Number(query.version) || versions[0]?.version!.version;
  const actions = (
    <>
      {all.length > 0 && (
        <Select
          label="Catalogue"
          name="catalogue"
          resets="version"
          value={name}
          of={[...new Set(all.map((own) => own.version!.name))]}
        />
      )}
      {all.length > 0 && (
        <Select
          label="Version"
          name="version"
          value={String(version)}
          of={versions.map((own) => [String(own.version!.version), `${own.version!.version}, from ${own.effective}`])}
        />
      )}
      {may("Documents.Effect") && (
        <a class="button primary" href={link(["prices", "change"], { catalogue: name })}>
          Change prices…
        </a>
      )}
    </>
  );
  return (
    <Page title="Prices" actions={actions}>
      <Loaded state={list}>
        {() =>
          name ? (
            <Catalogue name={name} version={version} query={query} />
          ) : (
            <Card>
              <p class="quiet empty">
                No catalogues yet. Create one with <code>reckoner apply</code>.
              </p>
            </Card>
          )
        }
      </Loaded>
    </Page>
  );
}

function Catalogue({ name, version, query }: { name: string; version: number; query: Query }) {
  const state = useLoad(
    () => Promise.all([catalogue(name, version), version > 1 ? catalogue(name, version - 1) : undefined]),
    [name, version],
  );
  const found = (all: Document[] = []) =>
    all.filter((own) =>
      JSON.stringify(own)
        .toLowerCase()
        .includes(query.q?.toLowerCase() ?? ""),
    );
  const fee = (own: Document) =>
    `${own.amount}${own.per_seat ? " per seat" : ""}${own.period === "once" ? ", one-time" : `, every ${own.period ?? "month"}`}`;
  return (
    <Loaded state={state}>
      {([document, before]) => (
        <>
          {before && (
            <Card title={`Changes since version ${version - 1}`}>
              <Changes before={before} after={document} />
            </Card>
          )}
          <Card
            title={`Usage prices in ${document.currency}, effective ${monthName(document.effective)}`}
            actions={<Input label="Search" name="q" type="search" value={query.q} />}
          >
            <Table
              label="SKUs"
              rows={found(
                document.skus.map((own: Document) => ({
                  ...own,
                  pools: document.pools?.filter((pool: Document) => pool.skus?.includes(own.id)),
                })),
              )}
              empty="No SKUs match your search."
              columns={[
                { name: "SKU", cell: (sku) => sku.id },
                { name: "Name", as: "wide", cell: (sku) => sku.name },
                { name: "Unit", as: "prose", cell: (sku) => sku.unit },
                {
                  name: "Price",
                  as: "prose",
                  cell: (sku) => (
                    <Price
                      of={document.prices?.find((own: Document) => own.id === sku.price) ?? sku}
                      pools={sku.pools}
                    />
                  ),
                },
              ]}
            />
          </Card>
          {document.plans && (
            <Card title="Plans">
              <Table
                label="Plans"
                rows={document.plans as Document[]}
                columns={[
                  { name: "Plan", cell: (plan) => plan.name },
                  { name: "Effective", as: "wide", cell: (plan) => plan.effective.slice(0, 10) },
                  {
                    name: "Fees",
                    as: "prose",
                    cell: (plan) => plan.fees?.map((own: Document) => <div>{fee(own)}</div>),
                  },
                  {
                    name: "Included",
                    as: "prose",
                    cell: (plan) =>
                      plan.allowances?.map((own: Document) => (
                        <div>
                          {number(own.units)} of {own.id}
                          {own.per_seat && " per seat"}
                        </div>
                      )),
                  },
                ]}
              />
            </Card>
          )}
          {document.fees && (
            <Card title="Fees">
              <Table
                label="Fees"
                rows={document.fees as Document[]}
                columns={[
                  { name: "Fee", cell: (own) => own.name ?? own.id },
                  { name: "Amount", cell: fee },
                ]}
              />
            </Card>
          )}
          <Card
            title="Catalogue document"
            actions={<a href={changed({ text: query.text ? "" : "yes" })}>{query.text ? "Hide" : "Show"} YAML</a>}
          >
            {query.text && <Code text={yamlOf(document)} />}
          </Card>
        </>
      )}
    </Loaded>
  );
}

/** A plain rate and plain tiers in words; any other price as it is written, so that nothing of it is hidden. */
function Price({ of, pools = [] }: { of: Document; pools?: Document[] }) {
  const hasOnly = (own: Document, fields: string[]) => Object.keys(own).every((field) => fields.includes(field));
  const isPlain =
    hasOnly(of, ["id", "model", "rate", "tiers"]) &&
    (of.tiers ?? []).every((tier: Document) => hasOnly(tier, ["up_to", "rate"]));
  return (
    <>
      {"unit" in of || (isPlain && !of.tiers) ? (
        <strong>{of.rate}</strong>
      ) : !isPlain ? (
        <Code text={yamlOf(of)} />
      ) : (
        of.tiers.map((tier: Document) => (
          <div>
            <strong>{tier.rate}</strong> {tier.up_to ? `up to ${number(tier.up_to)}` : `above that (${of.model})`}
          </div>
        ))
      )}
      {pools.map((pool) => (
        <div class="quiet">
          free units: {number(pool.units)} of {pool.id}
        </div>
      ))}
    </>
  );
}

/** Each value of a document by its path; an item of a list goes by its id where it has one. */
function leaves(value: any, path = ""): [string, string][] {
  if (value === null || typeof value !== "object") return [[path, String(value)]];
  const key = (name: string, own: any) =>
    !Array.isArray(value)
      ? `${path && `${path}.`}${name}`
      : `${path}[${own?.id ?? (own?.kind === "Plan" ? `${own.name} ${own.effective.slice(0, 10)}` : name)}]`;
  return Object.entries(value).flatMap(([name, own]) => leaves(own, key(name, own)));
}

function Changes({ before, after }: { before: Document; after: Document }) {
  const [old, now] = [before, after].map((own) => new Map(leaves(own)));
  const paths = [...new Set([...now.keys(), ...old.keys()])].filter((path) => old.get(path) !== now.get(path));
  const value = (side: Map<string, string>) => (path: string) =>
    side.get(path)?.slice(0, 80) ?? <span class="quiet">none</span>;
  return (
    <Table
      label="Changed fields"
      rows={paths}
      least={12}
      empty="No fields changed."
      columns={[
        { name: "Field", as: "prose", cell: (path) => <code>{path}</code> },
        { name: "Before", as: "prose", cell: value(old) },
        { name: "After", as: "prose strong", cell: value(now) },
      ]}
    />
  );
}

/** The newest version of a price list or a contract. Plans stay as they are where a price list leaves them out. */
async function current({ catalogue: name, customer }: Query): Promise<Document | undefined> {
  if (customer) {
    const newest = (await call("Documents.ShowDocuments", { customer })).contracts.at(-1)?.document as Document;
    return newest ?? { kind: "Contract", customer, effective: thisMonth(), clauses: [] };
  }
  if (!name) return undefined;
  const { plans: _, ...rest } = await catalogue(name);
  return rest;
}

export function PriceChange({ query }: { query: Query }) {
  const state = useLoad(async () => ({ before: await current(query) }), [query.catalogue, query.customer]);
  const above = query.customer ? (
    <a href={link(["customers", query.customer])}>{query.customer}</a>
  ) : (
    <a href={link(["prices"], { catalogue: query.catalogue })}>Prices</a>
  );
  return (
    <Page
      title={query.customer ? "Change contract" : "Change prices"}
      above={above}
      lead="Edit the document or upload files. You must preview the effect on actual usage before you can apply the change."
    >
      <Loaded state={state}>
        {({ before }) => <Editor before={before} cycle={cycleOr(query.cycle, monthAfter(thisMonth(), -1))} />}
      </Loaded>
    </Page>
  );
}

/** The same from next month on. A contract and its clauses go on with the years that they have begun. */
function successor(before: Document): Document {
  const effective = [before.effective, monthAfter(thisMonth(), 1)].sort()[1];
  if (before.kind !== "Contract") return { ...before, effective };
  const hasYears = (own: Document) => own.mechanism === "commitment" || own.period === "contract_year";
  const clauses = before.clauses.map((own: Document) =>
    hasYears(own) ? { ...own, starts: own.starts ?? own.effective ?? before.effective } : own,
  );
  return { ...before, effective, clauses, starts: before.starts ?? before.effective };
}

type Effect = { text: string; cycle: string; rows: Schemas["EffectRow"][]; next: string };

function Editor({ before, cycle }: { before?: Document; cycle: string }) {
  // A draft outlives a look at another page, until the document that it began with changes.
  const first = before ? `${yamlOf(successor(before))}\n` : "";
  const key = `draft ${before?.customer ?? before?.name}`;
  const [began, kept] = JSON.parse(sessionStorage.getItem(key) ?? "[]");
  const [text, setText] = useState<string>(began === first ? kept : first);
  // The change itself stores it: an effect waits for the next frame, and never runs on a page that is left before.
  const edit = (draft: string) => {
    setText(draft);
    if (Math.max(draft.length, first.length) < DRAFT_MAX) sessionStorage.setItem(key, JSON.stringify([first, draft]));
    else sessionStorage.removeItem(key);
  };
  const [priced, setPriced] = useState(0);
  const effect = useAction(async (earlier?: Effect): Promise<Effect> => {
    if (!text.trim()) throw new Problem("the editor is empty; enter a document or upload a file");
    let [rows, after] = [earlier?.rows ?? [], earlier?.next ?? ""];
    for (let pages = 0; pages < CUSTOMERS_AT_ONCE / PAGE; pages++) {
      setPriced(rows.length);
      const page = await call("Documents.Effect", { cycle, page_size: PAGE, page_token: after }, text);
      rows = rows.concat(page.rows);
      if (!(after = page.next_page_token)) break;
    }
    return { text, cycle, rows, next: after };
  });
  const seen = effect.value?.text === text && effect.value.cycle === cycle ? effect.value : undefined;
  const choose = async (files: FileList | null) =>
    edit((await Promise.all([...(files ?? [])].map((file) => file.text()))).join("\n---\n"));
  const months = [0, -1, -2, -3].map((step) => monthAfter(thisMonth(), step));
  return (
    <div class="columns">
      <Card>
        <div class="stack">
          <Field label="Documents (YAML or JSON)">
            <textarea
              rows={22}
              spellcheck={false}
              wrap="off"
              value={text}
              onInput={(event) => edit(event.currentTarget.value)}
            />
          </Field>
          <Field label="Or upload files">
            <input
              type="file"
              multiple
              accept=".yaml,.yml,.json"
              onChange={(event) => choose(event.currentTarget.files)}
            />
          </Field>
          <div class="filters">
            <Select
              label="Use usage from"
              name="cycle"
              value={cycle}
              of={[...new Set([...months, cycle])].map((own) => [own, monthName(own)])}
            />
            <button class={seen ? "" : "primary"} aria-busy={effect.isBusy} onClick={() => effect.run()}>
              Preview effect
            </button>
          </div>
        </div>
      </Card>
      <div class="stack">
        <Failure of={effect.problem} />
        {effect.isBusy && <Notice tone="quiet">{count(priced, "payer")} priced so far…</Notice>}
        {seen ? (
          <EffectOf effect={seen} before={before} onMore={() => effect.run(seen)} />
        ) : (
          !effect.isBusy &&
          !effect.problem && (
            <Card>
              <p class="quiet empty">The effect on each customer will appear here.</p>
            </Card>
          )
        )}
      </div>
    </div>
  );
}

function EffectOf({
  effect: { text, cycle, rows, next },
  before,
  onMore,
}: {
  effect: Effect;
  before?: Document;
  onMore(): void;
}) {
  const documents = parseAllDocuments(text, { schema: "failsafe" }).map((own) => own.toJS() as Document);
  const after =
    before &&
    documents.find(
      (own) => own?.kind === before.kind && (own.customer ?? own.name) === (before.customer ?? before.name),
    );
  const having = (sign: number) =>
    rows.filter((row) => !row.problem && Math.sign(Number(row.difference)) === sign).length;
  const size = (row: Schemas["EffectRow"]) => row.difference.replace("-", "");
  const failed = rows.filter((row) => row.problem);

  // Those who would pay more come first: they are the ones who will call.
  const shown = rows.filter((row) => exact(row.difference) !== 0n);
  shown.sort(
    (one, other) =>
      Math.sign(Number(other.difference)) - Math.sign(Number(one.difference)) || descending(size(one), size(other)),
  );
  const sums = groups(rows, (row) => row.currency).map(([currency, own]) => {
    const [was, is, difference] = (["before", "after", "difference"] as const).map((field) =>
      sum(own.map((row) => row[field])),
    );
    return [
      `${monthName(cycle, false)} would change by`,
      `${currency}\u00a0${signed(difference, currency)}`,
      change(was, is),
    ] as [string, string, string];
  });
  const apply = async () => {
    const { job, state } = await call("Documents.ApplyText", {}, text);
    return (
      <Notice tone="good">
        {state === "done" ? "The documents were applied" : "The documents are being applied"}:{" "}
        <a href={link(["jobs"], { job })}>view job</a>.
      </Notice>
    );
  };
  const actions = (
    <Opener label="Apply…" title="Apply documents" tone="primary">
      <Form submit="Apply" action={apply}>
        <p>
          Each document takes effect on its <code>effective</code> date. Issued bills do not change.
        </p>
      </Form>
    </Opener>
  );
  return (
    <>
      {next && <EffectReport cycle={cycle} text={text} />}
      <Figures
        of={[
          ...sums,
          [
            "Payers paying more",
            number(having(1)),
            `${number(having(-1))} paying less, ${number(having(0))} unchanged`,
          ],
        ]}
      />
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
      {documents.some((own) => own?.kind === "Plan" && (own.for ?? "new") === "new") && (
        <Notice tone="warn">
          A new plan version applies to existing subscribers only if it sets <code>for: all</code> or{" "}
          <code>for: renewal</code>.
        </Notice>
      )}
      {after && (
        <Card title="Document changes">
          <Changes before={before} after={after} />
        </Card>
      )}
      <Card title="Affected payers" actions={actions}>
        <Table
          label="Effect by payer"
          rows={shown}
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
                  .map((own) => own.what)
                  .join(", "),
            },
          ]}
        />
      </Card>
    </>
  );
}
