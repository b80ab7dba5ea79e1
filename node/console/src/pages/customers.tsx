// All customers, and one of them: its months, bills, accounts and contract.
import { useState } from "preact/hooks";
import { call, may, type Schemas } from "../api";
import { Offers } from "../confirm";
import { CreditForm } from "../forms/credit";
import { EndCustomerForm } from "../forms/end-customer";
import { CouponForm, TopUpForm } from "../forms/grants";
import { InvoiceForm } from "../forms/invoices";
import { SubscriptionOffers } from "../forms/subscription";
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
  Page,
  Select,
  Status,
  Table,
  Time,
  yamlOf,
} from "../ui";
import { Allowances, BillList, Plans, SoFar, useAllowances, useSubscriptions } from "./account";
import { Feed, Watches } from "./feed";
import { Payments } from "./payments";
import { Profile, SignUp } from "./profile";
import { Sales } from "./sales";

const PAGE = 50;
const TABS = [
  ["", "Overview"],
  ["profile", "Profile"],
  ["payments", "Payments"],
  ["accounts", "Accounts"],
  ["contract", "Contract"],
  ["sales", "Sales"],
];

/** A search reads every customer, so it waits for a pause in typing. */
const TYPING_PAUSE_MS = 150;
let latestQuery = "";

/** A page of the customers that match a query. The one whose ID is the query comes first. */
export async function findCustomers(query: string, after?: string, page_size = PAGE) {
  latestQuery = query;
  if (query) await new Promise((resolve) => setTimeout(resolve, TYPING_PAUSE_MS));
  if (query && query !== latestQuery) return { customers: [], next: "" };
  const page = await call("Profiles.Search", { query, page_size, page_token: after });
  const exactly =
    query && !after
      ? await call("Documents.ListAccounts.2", { customer: query, page_size: 1 }).catch(() => undefined)
      : undefined;
  const others = page.customers.filter((own) => own.customer !== query);
  return { customers: [...(exactly?.customers ?? []), ...others], next: page.next_page_token };
}

export function Customers({ query }: { query: Query }) {
  // A page token belongs to the search that it came from.
  const search = query.q ?? "";
  const after = (query.of ?? "") === search ? query.after : undefined;
  const state = useLoad(() => findCustomers(search, after), [search, after], search ? 0 : 15);
  return (
    <Page
      title="Customers"
      actions={
        may("Profiles.Create") &&
        may("Documents.ListCatalogues") && (
          <Opener label="New customer…" tone="primary" onClose={state.reload}>
            <SignUp />
          </Opener>
        )
      }
    >
      <Card>
        <div class="filters">
          <Input label="Name, ID or e-mail" name="q" type="search" value={query.q} />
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
                  customers.some((own) => own.name) && { name: "Name", as: "prose", cell: (own) => own.name },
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
              <Pages after={after} next={next} search={search} />
            </>
          )}
        </Loaded>
      </Card>
    </Page>
  );
}

const Pages = ({ after, next, search = "" }: { after?: string; next: string; search?: string }) => (
  <p class="more">
    {after && (
      <a class="button" href={changed({ after: "" })}>
        First page
      </a>
    )}
    {next && (
      <a class="button" href={changed({ after: next, of: search })}>
        Next page ›
      </a>
    )}
  </p>
);

export function Customer({ customer, query }: { customer: string; query: Query }) {
  const state = useLoad(
    () => call("Documents.ListAccounts.2", { customer, page_size: PAGE, page_token: query.after }),
    [customer, query.after],
    15,
  );
  // The overview is read again after each form, so that it shows the form's effect at once.
  const [revision, setRevision] = useState(0);
  const refresh = () => setRevision(revision + 1);
  const isSeller = useLoad(() => call("Bills.Parties", { customer }), [customer]).value?.is_seller;
  const [own, tab] = [state.value?.customers[0], query.tab ?? ""];
  const lead =
    own &&
    [own.name, `catalogue ${own.catalogue}`, count(own.accounts, "account"), `since ${monthName(own.first_cycle)}`]
      .filter(Boolean)
      .join(" · ");
  const actions = own && (
    <>
      <a class="button" href={link(["usage"], { customer })}>
        Usage
      </a>
      {may("Amendments.GrantCredit") && (
        <Opener label="Grant credit…" title={`Credit for ${customer}`} onClose={refresh}>
          <CreditForm of={own} />
        </Opener>
      )}
      {may("Amendments.TopUp") && (
        <Opener label="Top up…" title={`Top-up for ${customer}`} onClose={refresh}>
          <TopUpForm of={own} />
        </Opener>
      )}
      {may("Amendments.GrantCoupon") && (
        <Opener label="Grant coupon…" title={`Coupon for ${customer}`} onClose={refresh}>
          <CouponForm of={own} />
        </Opener>
      )}
      {may("Invoices.Create") && (
        <Opener label="New invoice…" title={`One-off invoice for ${customer}`} onClose={refresh}>
          <InvoiceForm of={own} />
        </Opener>
      )}
      {may("Access.CreateLink") && (
        <Opener label="Customer link…" title={`Self-service link for ${customer}`}>
          <Links customer={customer} />
        </Opener>
      )}
      {may("Offboarding.End") && (
        <Opener label="End customer…" title={`End ${customer}`} onClose={() => (refresh(), state.reload())}>
          <EndCustomerForm customer={customer} />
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
              {TABS.filter(([name]) => name !== "sales" || isSeller).map(([name, text]) => (
                <a href={link(["customers", customer], { tab: name })} aria-current={name === tab ? "page" : undefined}>
                  {text}
                </a>
              ))}
            </nav>
            {tab === "contract" ? (
              <Contract customer={customer} version={Number(query.version)} />
            ) : tab === "sales" ? (
              <Sales customer={customer} query={query} hasLinks />
            ) : tab === "profile" ? (
              <Profile customer={customer} onChange={state.reload} />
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
              <Offers onClose={refresh}>
                <SoFar customer={customer} cycles={own!.cycles.map((cycle) => cycle.cycle)} revision={revision} />
                <div class="columns wide-first">
                  <BillList customer={customer} revision={revision} />
                  <Terms of={own!} revision={revision} />
                </div>
              </Offers>
            )}
          </>
        )}
      </Loaded>
    </Page>
  );
}

function Terms({ of: { customer, catalogue }, revision }: { of: Schemas["Hierarchy"]; revision: number }) {
  const [plans, left] = [useSubscriptions(customer, revision), useAllowances(customer, revision)];
  const actions = plans.value && (
    <SubscriptionOffers customer={customer} catalogue={catalogue} subscriptions={plans.value.subscriptions} />
  );
  return (
    <div class="stack">
      <Plans state={plans} actions={actions} />
      <Allowances of={left.value} />
    </div>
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

const PERMISSIONS = {
  credits: "Buy credit",
  plans: "Choose a plan",
  cancel: "Cancel a plan",
  offers: "Subscribe to a seller's offer",
  address: "Edit the address",
};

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
  const createSession = async (allowed: Record<string, string>) => {
    const { path, expires_at } = await call("SelfService.CreateSession", { customer, allow: Object.keys(allowed) });
    return (
      <>
        <Copy text={location.origin + path} />
        <p>
          The link expires on <Time at={expires_at} />.
        </p>
      </>
    );
  };
  const revoke = async () => {
    await call("Access.RevokeLinks", { customer });
    return <Notice tone="good">All links of {customer} were revoked.</Notice>;
  };
  return (
    <>
      <Form submit="Create link" action={create}>
        <p>
          Anyone with the link can view the bills and usage of this customer, including all of its payers. They can also
          pay open bills, and save a card if your payment provider has a hosted page. They cannot change anything else.
        </p>
        <Field label="Expires after (days)">
          <input name="days" type="number" min={1} max={90} defaultValue="7" required />
        </Field>
      </Form>
      <hr />
      <Form submit="Create one-hour link" action={createSession}>
        <fieldset>
          <legend>A one-hour link can also allow these changes, if the catalogue offers them</legend>
          {Object.entries(PERMISSIONS).map(([name, text]) => (
            <label key={name}>
              <input type="checkbox" name={name} /> {text}
            </label>
          ))}
        </fieldset>
        <label>
          <input type="checkbox" name="records" /> Show the usage archive's records, with all their properties
        </label>
      </Form>
      <hr />
      <Form submit="Revoke all links" tone="danger" action={revoke} />
    </>
  );
}
