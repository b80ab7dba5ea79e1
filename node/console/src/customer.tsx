// A customer's own page, opened by a link whose secret stands behind `#`.
import { render } from "preact";
import { useState } from "preact/hooks";
import { call, session } from "./api";
import { Frame } from "./frame";
import { useLoad, useRoute } from "./hooks";
import { Estimate, IssuedBill } from "./pages/bill";
import { Sales } from "./pages/sales";
import { Usage } from "./pages/usage";
import { Records } from "./records/page";
import { Overview } from "./self-service/overview";
import { Loaded, Notice, Page } from "./ui";

function takeToken() {
  const isGiven = location.hash.startsWith("#rk_");
  if (isGiven) ((session.token = location.hash.slice(1)), history.replaceState(null, "", "#/"));
  return isGiven;
}

async function read() {
  session.me = await call("Access.WhoAmI");
  const [customer] = session.me.token!.grant!.customers;
  return { customer, ...(await call("Bills.Parties", { customer })) };
}

function OwnPage() {
  const [{ path, query }, [hasEnded, setEnded]] = [useRoute(), useState(!session.token)];
  session.onEnd = () => setEnded(true);
  const state = useLoad(async () => (hasEnded ? undefined : read()), []);
  if (hasEnded) {
    return (
      <main class="alone">
        <Page title="This link is no longer valid">
          <Notice tone="quiet">Open the original link again, or ask the sender for a new link.</Notice>
        </Page>
      </main>
    );
  }
  const { customer = "", issuer, name = "", is_seller } = state.value ?? {};
  const [section, first, second] = path;
  const bar = (
    <>
      <span class="brand">{issuer}</span>
      <nav aria-label="Sections">
        <a href="#/" aria-current={section !== "usage" && section !== "sales" ? "page" : undefined}>
          {is_seller ? "Statements" : "Overview"}
        </a>
        {is_seller && (
          <a href="#/sales" aria-current={section === "sales" ? "page" : undefined}>
            Sales
          </a>
        )}
        <a href="#/usage" aria-current={section === "usage" ? "page" : undefined}>
          Usage
        </a>
      </nav>
    </>
  );
  const page = () =>
    section === "usage" && first === "records" ? (
      <Records customer={customer} query={query} />
    ) : section === "usage" ? (
      <Usage customer={customer} query={query} />
    ) : section === "sales" ? (
      <Page title={name}>
        <Sales customer={customer} query={query} />
      </Page>
    ) : section === "bills" && second ? (
      <IssuedBill customer={customer} number={second} query={query} />
    ) : section === "estimates" ? (
      <Estimate customer={customer} cycle={second} query={query} />
    ) : (
      <Overview customer={customer} name={name} />
    );
  return (
    <Frame path={path} bar={bar}>
      <Loaded state={state}>{page}</Loaded>
    </Frame>
  );
}

takeToken();
addEventListener("hashchange", () => takeToken() && location.reload());
render(<OwnPage />, document.body);
