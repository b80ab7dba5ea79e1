// All customers, and one of them: its months, bills, accounts and contract.
import { call, may, Problem } from "../api";
import { changed, link, type Query, useLoad } from "../hooks";
import { count, monthName, number } from "../numbers";
import {
  Card,
  Code,
  Copy,
  Field,
  Form,
  Input,
  Loaded,
  Notice,
  Opener,
  Options,
  Page,
  Select,
  Status,
  Table,
  Time,
  yamlOf,
} from "../ui";
import { BillList, SoFar, Terms } from "./account";
import { Feed, Watches } from "./feed";
import { Payments } from "./payments";

const PAGE = 50;
const TABS = [
  ["", "Overview"],
  ["payments", "Payments"],
  ["accounts", "Accounts"],
  ["contract", "Contract"],
];

/** The customers whose names begin with a text. A page token is the name before its page. */
export async function customersFrom(start: string, after?: string, page_size = PAGE) {
  const page = await call("Documents.ListAccounts", { page_size, page_token: after ?? start });
  const customers = page.customers.filter((own) => own.customer.startsWith(start));
  const next = customers.length === page.customers.length ? page.next_page_token : "";
  const exactly =
    start && !after
      ? await call("Documents.ListAccounts.2", { customer: start, page_size: 1 }).catch(() => undefined)
      : undefined;
  return { customers: [...(exactly?.customers ?? []), ...customers], next };
}

export function Customers({ query }: { query: Query }) {
  const after = query.after?.startsWith(query.q ?? "") ? query.after : undefined;
  const state = useLoad(() => customersFrom(query.q ?? "", after), [query.q, after], 15);
  return (
    <Page
      title="Customers"
      actions={
        may("Documents.PutCustomer") &&
        may("Documents.ListCatalogues") && (
          <Opener label="New customer…" tone="primary">
            <SignUp />
          </Opener>
        )
      }
    >
      <Card>
        <div class="filters">
          <Input label="Name starts with" name="q" type="search" value={query.q} />
        </div>
        <Loaded state={state}>
          {({ customers, next }) => (
            <>
              <Table
                label="Customers"
                rows={customers}
                least={PAGE + 1}
                empty={query.q ? "No customers match your search." : "No customers yet."}
                columns={[
                  { name: "Customer", cell: (own) => <a href={link(["customers", own.customer])}>{own.customer}</a> },
                  { name: "Catalogue", as: "wide", cell: (own) => own.catalogue },
                  { name: "Since", as: "wide", cell: (own) => monthName(own.first_cycle) },
                  { name: "Accounts", as: "number wide", cell: (own) => number(own.accounts) },
                  {
                    name: "Oldest open month",
                    cell: (own) =>
                      own.cycles
                        .filter((cycle) => cycle.state !== "issued")
                        .slice(0, 1)
                        .map((cycle) => (
                          <>
                            {monthName(cycle.cycle)} <Status of={cycle.state} />
                          </>
                        )),
                  },
                ]}
              />
              <Pages after={after} next={next} />
            </>
          )}
        </Loaded>
      </Card>
    </Page>
  );
}

const Pages = ({ after, next }: { after?: string; next: string }) => (
  <p class="more">
    {after && (
      <a class="button" href={changed({ after: "" })}>
        First page
      </a>
    )}
    {next && (
      <a class="button" href={changed({ after: next })}>
        Next page ›
      </a>
    )}
  </p>
);

function SignUp() {
  const state = useLoad(() => call("Documents.ListCatalogues"), []);
  const signUp = async ({ customer, catalogue }: Record<string, string>) => {
    const { verdict } = await call("Documents.PutCustomer", { customer }, JSON.stringify({ catalogue }));
    if (verdict === "same") throw new Problem(`customer ${customer} already exists; choose another name`);
    return (
      <Notice tone="good">
        Customer <a href={link(["customers", customer])}>{customer}</a> was created. Billing starts this month.
      </Notice>
    );
  };
  return (
    <Loaded state={state}>
      {({ versions }) =>
        !versions.length ? (
          <p>
            A customer requires a catalogue. <a href="#/prices/change">Create a catalogue first.</a>
          </p>
        ) : (
          <Form submit="Create customer" action={signUp}>
            <Field label="Name (cannot be changed later)">
              <input name="customer" required />
            </Field>
            <Field label="Catalogue">
              <select name="catalogue" required>
                <Options of={[...new Set(versions.map((own) => own.version!.name))]} />
              </select>
            </Field>
          </Form>
        )
      }
    </Loaded>
  );
}

export function Customer({ customer, query }: { customer: string; query: Query }) {
  const state = useLoad(
    () => call("Documents.ListAccounts.2", { customer, page_size: PAGE, page_token: query.after }),
    [customer, query.after],
    15,
  );
  const [own, tab] = [state.value?.customers[0], query.tab ?? ""];
  const parties = useLoad(() => call("Bills.Parties", { customer }), [customer]).value;
  const lead =
    own &&
    [
      parties?.name !== customer && parties?.name,
      `catalogue ${own.catalogue}`,
      count(own.accounts, "account"),
      `since ${monthName(own.first_cycle)}`,
    ]
      .filter(Boolean)
      .join(" · ");
  const actions = own && (
    <>
      <a class="button" href={link(["usage"], { customer })}>
        Usage
      </a>
      {may("Access.CreateLink") && (
        <Opener label="Customer link…" title={`Self-service link for ${customer}`}>
          <Links customer={customer} />
        </Opener>
      )}
    </>
  );
  return (
    <Page title={customer} above={<a href="#/customers">Customers</a>} lead={lead} actions={actions}>
      <Loaded state={state}>
        {({ accounts, next_page_token }) => (
          <>
            <nav class="tabs" aria-label="Customer sections">
              {TABS.map(([name, text]) => (
                <a href={link(["customers", customer], { tab: name })} aria-current={name === tab ? "page" : undefined}>
                  {text}
                </a>
              ))}
            </nav>
            {tab === "contract" ? (
              <Contract customer={customer} version={Number(query.version)} />
            ) : tab === "payments" ? (
              <>
                <Payments customer={customer} />
                <Feed customer={customer} query={query} />
                <Watches customer={customer} />
              </>
            ) : tab === "accounts" ? (
              <Card>
                <Table
                  label="Accounts"
                  rows={accounts}
                  columns={[
                    {
                      name: "Account",
                      cell: (row) => <a href={link(["usage"], { customer, account: row.id })}>{row.id}</a>,
                    },
                    { name: "Payer", cell: (row) => row.payer },
                    accounts.some((row) => row.group) && { name: "Billing group", cell: (row) => row.group },
                    accounts.some((row) => row.from) && { name: "From", cell: (row) => <Time at={row.from} /> },
                    accounts.some((row) => row.until) && { name: "Until", cell: (row) => <Time at={row.until} /> },
                  ]}
                />
                <Pages after={query.after} next={next_page_token} />
              </Card>
            ) : (
              <>
                <SoFar customer={customer} cycles={own!.cycles.map((cycle) => cycle.cycle)} />
                <div class="columns">
                  <BillList customer={customer} />
                  <Terms customer={customer} />
                </div>
              </>
            )}
          </>
        )}
      </Loaded>
    </Page>
  );
}

function Contract({ customer, version }: { customer: string; version: number }) {
  const state = useLoad(() => call("Documents.ShowDocuments", { customer }), [customer]);
  const all = state.value?.contracts ?? [];
  const shown = all.find((own) => own.version!.version === version) ?? all.at(-1);
  const actions = (
    <>
      {all.length > 1 && (
        <Select
          label="Version"
          name="version"
          value={String(shown!.version!.version)}
          of={all.map((own) => [String(own.version!.version), `${own.version!.version}, from ${own.effective}`])}
        />
      )}
      {may("Documents.Effect") && (
        <a class="button" href={link(["prices", "change"], { customer })}>
          Change…
        </a>
      )}
    </>
  );
  return (
    <Card title="Contract" actions={actions}>
      <Loaded state={state}>
        {() =>
          shown ? (
            <Code text={yamlOf(shown.document)} />
          ) : (
            <p class="quiet empty">This customer has no contract and pays catalogue prices.</p>
          )
        }
      </Loaded>
    </Card>
  );
}

function Links({ customer }: { customer: string }) {
  const create = async ({ days }: Record<string, string>) => {
    const { path, token } = await call("Access.CreateLink", { customer, days: Number(days) });
    return (
      <>
        <Copy text={location.origin + path} />
        <p>
          Copy the link now, because it is shown only once. It expires on <Time at={token!.expires_at} />.
        </p>
      </>
    );
  };
  const revoke = async () => (
    <Notice tone="good">
      {count((await call("Access.RevokeLinks", { customer })).tokens.length, "link")} revoked.
    </Notice>
  );
  return (
    <>
      <Form submit="Create link" action={create}>
        <p>
          Anyone with the link can view the bills and usage of this customer, including all of its payers. They can also
          pay open bills with a saved card or direct debit mandate. They cannot change anything else.
        </p>
        <Field label="Expires after (days)">
          <input name="days" type="number" min={1} max={90} defaultValue="7" required />
        </Field>
      </Form>
      <hr />
      <Form submit="Revoke all links" tone="danger" action={revoke} />
    </>
  );
}
