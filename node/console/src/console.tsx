// The console: signing in, the bar, the keys, and which page an address means.
import { render } from "preact";
import { useEffect, useLayoutEffect, useState } from "preact/hooks";
import { call, may, type Operation, session } from "./api";
import { PlanPage } from "./forms/plan";
import { PricePage } from "./forms/price";
import { Frame, Nowhere } from "./frame";
import { link, type Query, useLoad, useRoute } from "./hooks";
import { MonthEnd } from "./month-end/page";
import * as oidc from "./oidc";
import { Access } from "./pages/access";
import { Estimate, IssuedBill } from "./pages/bill";
import { Bills } from "./pages/bills";
import { Cluster } from "./pages/cluster";
import { Customer, Customers, findCustomers } from "./pages/customers";
import { Events } from "./pages/events";
import { Jobs } from "./pages/jobs";
import { PriceChange, Prices } from "./pages/prices";
import { Reference } from "./pages/reference";
import { Usage } from "./pages/usage";
import { Work } from "./pages/work";
import { Receivables } from "./receivables/page";
import { Revenue } from "./receivables/revenue";
import { Records } from "./records/page";
import { SignInPage } from "./sign-in";
import { Dialog, Field, Opener, Table, Time } from "./ui";

/** Address, name, the key after `g`, and the calls of which a token needs one. */
const SECTIONS: [string, string, string, Operation[]][] = [
  ["bills", "Bills", "b", ["Bills.Overview"]],
  ["receivables", "Receivables", "r", ["Receivables.Ageing"]],
  ["revenue", "Revenue", "v", ["Receivables.Revenue"]],
  ["month-end", "Month-end", "m", ["Accounting.Reconciliation"]],
  ["prices", "Prices", "p", ["Documents.ListCatalogues"]],
  ["customers", "Customers", "c", ["Documents.ListAccounts"]],
  ["usage", "Usage", "u", ["Documents.ListAccounts"]],
  ["work", "Exceptions", "w", ["Payments.ListWork"]],
  ["events", "Events", "e", ["Usage.ListRefusals"]],
  ["api", "API", "i", ["Access.WhoAmI"]],
  ["cluster", "Cluster", "l", ["Cluster.Status"]],
  ["jobs", "Jobs", "j", ["Documents.ListJobs"]],
  ["access", "Access", "a", ["Access.ListTokens", "Access.ReadAudit"]],
];
const sections = () => SECTIONS.filter(([, , , calls]) => calls.some(may));

function pageOf([section, first, second]: string[], query: Query) {
  switch (section) {
    case "bills":
      return second ? <IssuedBill customer={first} number={second} query={query} /> : <Bills query={query} />;
    case "estimates":
      return <Estimate customer={first} cycle={second} query={query} />;
    case "receivables":
      return <Receivables query={query} />;
    case "revenue":
      return <Revenue query={query} />;
    case "month-end":
      return <MonthEnd query={query} />;
    case "prices":
      if (!first) return <Prices query={query} />;
      if (!may("Documents.Effect")) return <Nowhere />;
      if (first === "price") return <PricePage query={query} />;
      if (first === "plan") return <PlanPage query={query} />;
      return first === "change" ? <PriceChange query={query} /> : <Nowhere />;
    case "customers":
      return first ? <Customer customer={first} query={query} /> : <Customers query={query} />;
    case "usage":
      return first === "records" && query.customer ? (
        <Records customer={query.customer} query={query} />
      ) : (
        <Usage query={query} />
      );
    case "work":
      return <Work />;
    case "events":
      return <Events query={query} />;
    case "api":
      return <Reference query={query} />;
    case "cluster":
      return <Cluster />;
    case "jobs":
      return <Jobs query={query} />;
    case "access":
      return <Access query={query} />;
  }
}

/** Tabs of one node share their token: a new one asks, and signing out ends it in all. */
const tabs = new BroadcastChannel("reckoner");

/** Takes a token out of the address, where `reckoner console` puts it. */
function takeToken() {
  const [, given] = /^#token=(.+)$/.exec(location.hash) ?? [];
  if (given) ((session.token = given), history.replaceState(null, "", "#/"));
  return !!given;
}

/** `failure` says why a return from the identity provider did not sign the user in. */
function Console({ failure }: { failure: string }) {
  const [[why, setWhy], [round, setRound]] = [useState(failure), useState(0)];
  const refresh = () => setRound((own) => own + 1);
  const end = (text: string) => ((session.token = ""), oidc.forget(), setWhy(text), refresh());
  const { value: me, problem } = useLoad(
    async () => (session.me = session.token ? await call("Access.WhoAmI") : undefined) ?? null,
    [round],
  );
  useLayoutEffect(() => {
    session.onEnd = (text) => {
      if (oidc.hasExpired()) end("your sign-in has expired; sign in again to return to this page");
      else if (session.me) end(text);
    };
    tabs.onmessage = ({ data }) => {
      if (data === "ask" && session.me) tabs.postMessage({ token: session.token, signIn: oidc.current() });
      if (data === "out") end("");
      if (data.token && !session.token) {
        if (data.signIn) oidc.adopt(data.signIn);
        else session.token = data.token;
        refresh();
      }
    };
    if (!session.token) tabs.postMessage("ask");
    addEventListener("hashchange", () => takeToken() && refresh());
  }, []);
  const signOut = () => {
    if (oidc.current()) oidc.askForLogin();
    tabs.postMessage("out");
    end("");
  };
  if (me) return <Workplace onSignOut={signOut} />;
  const signIn = async (token: string) => {
    session.token = token.replace(/^.*(Bearer |#token=)/, "");
    await call("Access.WhoAmI");
    refresh();
  };
  return me === undefined && !problem ? null : <SignInPage notice={problem?.message ?? why} onToken={signIn} />;
}

function Workplace({ onSignOut }: { onSignOut(): void }) {
  const [{ path: written, query }, { token, console_name, console_colour }] = [useRoute(), session.me!];
  const path = written.length
    ? written
    : [may("Cluster.Status") && !may("Bills.Overview") ? "cluster" : sections()[0][0]];
  const [section, [dialog, setDialog]] = [path[0] === "estimates" ? "bills" : path[0], useState("")];
  const [hasKeys, setKeys] = useState(localStorage.getItem("keys") !== "off");
  useEffect(() => document.documentElement.style.setProperty("--cluster", console_colour), []);
  // Keys work as soon as the page is seen, not a frame later.
  useLayoutEffect(() => {
    let last = "";
    const press = (event: KeyboardEvent) => {
      if (
        (event.target as Element).closest("input, textarea, select, dialog") ||
        event.ctrlKey ||
        event.metaKey ||
        event.altKey
      )
        return;
      const target = last === "g" && sections().find(([, , key]) => key === event.key);
      if (target) location.hash = link([target[0]]);
      if (event.key === "?" || (event.key === "/" && may("Documents.ListAccounts")))
        (event.preventDefault(), setDialog(event.key));
      last = event.key;
    };
    if (hasKeys) addEventListener("keydown", press);
    return () => removeEventListener("keydown", press);
  }, [hasKeys]);

  const bar = (
    <>
      <a class="brand" href="#/">
        Reckoner
      </a>
      {console_name && <span class="badge quiet">{console_name}</span>}
      <nav aria-label="Sections">
        {sections().map(([name, text]) => (
          <a href={link([name])} aria-current={name === section ? "page" : undefined}>
            {text}
          </a>
        ))}
      </nav>
      <div class="actions">
        {may("Documents.ListAccounts") && (
          <button onClick={() => setDialog("/")}>
            Search <kbd aria-hidden="true">/</kbd>
          </button>
        )}
        <Opener label={token!.name}>
          <div class="stack">
            <p>
              Roles: {token!.grant!.roles.join(", ")}.{" "}
              {token!.expires_at && !oidc.current()?.refreshToken && (
                <>
                  Your token expires on <Time at={token!.expires_at} />.
                </>
              )}
            </p>
            <label>
              <input
                type="checkbox"
                checked={hasKeys}
                onChange={() => (localStorage.setItem("keys", hasKeys ? "off" : "on"), setKeys(!hasKeys))}
              />{" "}
              Enable keyboard shortcuts (press <kbd>?</kbd> to list them)
            </label>
            <p>
              <button onClick={onSignOut}>Sign out</button>
            </p>
          </div>
        </Opener>
      </div>
      {dialog === "/" && (
        <Dialog title="Search" onClose={() => setDialog("")}>
          <Find onGo={() => setDialog("")} />
        </Dialog>
      )}
      {dialog === "?" && (
        <Dialog title="Keyboard shortcuts" onClose={() => setDialog("")}>
          <Table
            label="Keyboard shortcuts"
            rows={[
              ["/", "Search for a customer, account or bill"],
              ...sections().map(([, text, key]) => [`g ${key}`, text]),
              ["Esc", "Close a dialog"],
            ]}
            columns={[
              { name: "Shortcut", cell: ([keys]) => <kbd>{keys}</kbd> },
              { name: "Action", as: "prose", cell: ([, text]) => text },
            ]}
          />
        </Dialog>
      )}
    </>
  );
  return (
    <Frame path={path} bar={bar}>
      {sections().some(([name]) => name === section) ? pageOf(path, query) : <Nowhere />}
    </Frame>
  );
}

/** Customers by ID, name or e-mail address, an account by its whole name, and a bill by its ID or invoice number. */
async function find(text: string): Promise<[name: string, kind: string, target: string][]> {
  if (!text) return [];
  const ownerOf = (account?: string) =>
    account
      ? call("Documents.ShowAccount", { account }).then(
          (own) => own.memberships.at(-1)?.hierarchy?.customer,
          () => undefined,
        )
      : undefined;
  const [{ customers }, owner, biller, invoice] = await Promise.all([
    findCustomers(text, undefined, 8),
    ownerOf(text),
    ownerOf(/^(.+)-\d{4,}$/.exec(text)?.[1]),
    may("Numbers.Find") && /\d/.test(text) && call("Numbers.Find", { invoice_number: text }).catch(() => undefined),
  ]);
  const found = customers.map(({ customer, name }): [string, string, string] => [
    customer,
    name || "customer",
    link(["customers", customer]),
  ]);
  if (owner && owner !== text)
    found.unshift([text, `account of ${owner}`, link(["usage"], { customer: owner, account: text })]);
  if (biller) found.unshift([text, `bill for ${biller}`, link(["bills", biller, text])]);
  if (invoice) found.unshift([text, `bill for ${invoice.customer}`, link(["bills", invoice.customer, invoice.number])]);
  return found;
}

function Find({ onGo }: { onGo(): void }) {
  const [text, setText] = useState("");
  const found = useLoad(() => find(text), [text]).value;
  const go = async (event: Event) => {
    event.preventDefault();
    const [first] = found ?? (await find(text).catch(() => []));
    if (first) ((location.hash = first[2]), onGo());
  };
  return (
    <form class="stack" onSubmit={go}>
      <Field label="Customer, account or bill number">
        <input type="search" onInput={(event) => setText(event.currentTarget.value.trim())} />
      </Field>
      <ul class="found" aria-live="polite">
        {found?.map(([name, kind, target]) => (
          <li>
            <a href={target} onClick={onGo}>
              {name}
            </a>{" "}
            <span class="quiet">{kind}</span>
          </li>
        ))}
        {text && found?.length === 0 && <li class="quiet">No results.</li>}
      </ul>
    </form>
  );
}

takeToken();
const failure = await oidc.start().then(
  () => "",
  (problem) => problem.message,
);
render(<Console failure={failure} />, document.body);
