// Price lists by version, and a change of documents: nothing is applied before its effect on real usage has been seen.
import { useState } from "preact/hooks";
import { parseAllDocuments } from "yaml";
import { call, may, Problem } from "../api";
import { Changes } from "../forms/changes";
import { DocumentForm } from "../forms/document-form";
import { changed, link, type Query, useLoad } from "../hooks";
import { cycleOr, monthAfter, monthName, number, thisMonth } from "../numbers";
import { Card, Code, Day, Field, Input, Loaded, Page, Select, Table, yamlOf } from "../ui";

/** A document has the fields that `reckoner schema` prints. */
type Document = Record<string, any>;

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
        <>
          {name && (
            <>
              <a class="button primary" href={link(["prices", "price"], { catalogue: name })}>
                Add SKU…
              </a>
              <a class="button" href={link(["prices", "plan"], { catalogue: name })}>
                New plan…
              </a>
            </>
          )}
          <a class="button" href={link(["prices", "change"], { catalogue: name })}>
            Edit YAML…
          </a>
        </>
      )}
    </>
  );
  return (
    <Page title="Prices" actions={actions}>
      <Loaded state={list}>
        {() =>
          name ? (
            <Catalogue
              name={name}
              version={version}
              query={query}
              canEdit={may("Documents.Effect") && version === versions[0]?.version!.version}
            />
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

function Catalogue({
  name,
  version,
  query,
  canEdit,
}: {
  name: string;
  version: number;
  query: Query;
  canEdit: boolean;
}) {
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
    `${own.amount ?? own.tiers.map((tier: Document) => tier.amount).join(" / ")}${own.per_seat ? " per seat" : ""}${own.period === "once" ? ", one-time" : `, every ${own.period ?? "month"}`}`;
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
                (document.skus ?? []).map((own: Document) => ({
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
                canEdit && {
                  name: "Action",
                  as: "number",
                  cell: (sku) => (
                    <a
                      href={link(["prices", "price"], { catalogue: name, sku: sku.id })}
                      aria-label={`Change the price of ${sku.id}`}
                    >
                      Change
                    </a>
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
                  canEdit && {
                    name: "Action",
                    as: "number",
                    cell: (plan) =>
                      plan === document.plans.findLast((own: Document) => own.name === plan.name) && (
                        <a
                          href={link(["prices", "plan"], { catalogue: name, plan: plan.name })}
                          aria-label={`Change plan ${plan.name}`}
                        >
                          Change
                        </a>
                      ),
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
  const changes: Document[] = of.changes ?? [];
  const isPlain =
    hasOnly(of, ["id", "name", "model", "rate", "tiers", "changes"]) &&
    [of, ...changes].flatMap(({ tiers = [] }) => tiers).every((tier: Document) => hasOnly(tier, ["up_to", "rate"]));
  const rates = ({ rate, tiers }: Document) =>
    tiers?.map((tier: Document) => (
      <div>
        <strong>{tier.rate}</strong> {tier.up_to ? `up to ${number(tier.up_to)}` : `above that (${of.model})`}
      </div>
    )) ?? <strong>{rate}</strong>;
  return (
    <>
      {"unit" in of || isPlain ? (
        <>
          {rates(of)}
          {changes.map((change) => (
            <div>
              from <Day of={change.from.slice(0, 10)} />: {rates(change)}
            </div>
          ))}
        </>
      ) : (
        <Code text={yamlOf(of)} />
      )}
      {pools.map((pool) => (
        <div class="quiet">
          free units: {number(pool.units)} of {pool.id}
        </div>
      ))}
    </>
  );
}

/** The newest version of a price list or a contract. Plans stay as they are where a price list leaves them out. */
async function current({ catalogue: name, customer }: Query): Promise<{ before?: Document; etag?: string }> {
  if (customer) {
    const { contracts, etag } = await call("Documents.ShowDocuments", { customer, recent: true });
    const newest = contracts.at(-1)?.document as Document;
    return { before: newest ?? { kind: "Contract", customer, effective: thisMonth(), clauses: [] }, etag };
  }
  if (!name) return {};
  const { document, etag } = await call("Documents.ShowCatalogue", { name });
  const { plans: _, ...before } = document as Document;
  return { before, etag };
}

/** The catalogue or customer that a document belongs to. */
const subjectOf = (document?: Document) =>
  document?.customer ? `customer ${document.customer}` : `catalogue ${document?.catalogue ?? document?.name}`;

export function PriceChange({ query }: { query: Query }) {
  const state = useLoad(() => current(query), [query.catalogue, query.customer]);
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
        {({ before }) => (
          <Editor query={query} before={before} cycle={cycleOr(query.cycle, monthAfter(thisMonth(), -1))} />
        )}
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

function Editor({ query, before, cycle }: { query: Query; before?: Document; cycle: string }) {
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
  const choose = async (files: FileList | null) =>
    edit((await Promise.all([...(files ?? [])].map((file) => file.text()))).join("\n---\n"));
  const propose = async () => {
    if (!text.trim()) throw new Problem("the editor is empty; enter a document or upload a file");
    const isEdited = parseAllDocuments(text, { schema: "failsafe" }).map(
      (parsed) => !parsed.errors.length && subjectOf(parsed.toJS()) === subjectOf(before),
    );
    const latest = await current(query);
    if (isEdited.includes(true) && JSON.stringify(latest.before) !== JSON.stringify(before)) {
      throw new Problem(
        `${subjectOf(before)} has changed since you opened the editor; copy your edits and reload the page`,
      );
    }
    // One ETag cannot cover other catalogues or customers.
    return { text, before, isWritten: true, etag: isEdited.includes(false) ? undefined : latest.etag };
  };
  return (
    <DocumentForm draft={text} cycle={cycle} propose={propose}>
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
        <input type="file" multiple accept=".yaml,.yml,.json" onChange={(event) => choose(event.currentTarget.files)} />
      </Field>
    </DocumentForm>
  );
}
