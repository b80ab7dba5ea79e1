// What happened to bills, payments and payers; the endpoints that are told; and what is watched of a customer's usage.
import { useState } from "preact/hooks";
import { call, Problem, type Schemas } from "../api";
import { Confirmed, Offer, Offers, type Values } from "../confirm";
import { link, type Query, useLoad } from "../hooks";
import { dayAfter, dayOr, monthName, number, today } from "../numbers";
import { Card, Copy, Field, Form, Input, Loaded, Notice, Options, Select, Status, Table, Time } from "../ui";

/** Events that a page keeps: one page of the feed. */
const EVENTS_MAX = 1_000;

/** A customer's feed begins so many days back, so that it has the last monthly bill. */
const CUSTOMER_DAYS = 35;

const TYPES: [string, string][] = [
  ["", "any"],
  ["signal.*", "signals"],
  ["bill.*", "bills"],
  ["payment.*", "payments"],
  ["payment.refused", "refused payments"],
  ["payment.returned", "returned payments"],
  ["payback.*", "money back"],
  ["dispute.*", "disputes"],
  ["payer.*", "steps, holds, openings"],
  ["instrument.*", "instruments"],
  ["subscription.*", "subscriptions"],
  ["bank.*", "bank entries"],
];

/**
 * Newest first. The feed is read oldest first, so that of one customer is read to its end and loses its beginning; that
 * of all customers comes slot by slot, and is left where it has too many.
 */
async function readFeed(fields: { customer?: string; types?: string; from: string; until?: string }) {
  const operation = fields.customer ? "Events.ListEvents" : "Events.ListAllEvents";
  let [events, page_token, isCut] = [[] as Schemas["Event"][], "", false];
  do {
    const page = await call(operation, { ...fields, page_token });
    isCut ||= events.length + page.events.length > EVENTS_MAX;
    [events, page_token] = [[...events, ...page.events].slice(-EVENTS_MAX), page.next_page_token];
  } while (page_token && (fields.customer || !isCut));
  return { isCut, events: events.reverse().sort((one, other) => Date.parse(other.at) - Date.parse(one.at)) };
}

/** One day of all customers, or one customer from a day on. */
export function Feed({ customer, query }: { customer?: string; query: Query }) {
  const from = dayOr(query.day, customer ? dayAfter(today(), -CUSTOMER_DAYS) : today());
  const fields = { customer, types: query.type, from, until: customer ? undefined : dayAfter(from, 1) };
  const state = useLoad(() => readFeed(fields), [fields], customer ? 5 : 15);
  const customerLink = (own: Schemas["Event"]) =>
    own.customer && <a href={link(["customers", own.customer], { tab: "payments" })}>{own.customer}</a>;
  return (
    <Card title={customer && "Feed"}>
      <div class="filters">
        <Input label={customer ? "From, in UTC" : "Day, in UTC"} name="day" type="date" value={from} />
        <Select label="Type" name="type" value={query.type} of={TYPES} />
      </div>
      <Loaded state={state}>
        {({ events, isCut }) => (
          <>
            {isCut && (
              <Notice tone="warn">
                There are more than {number(EVENTS_MAX)} events, and these are{" "}
                {customer ? "the newest" : "those of some customers only"}. Choose a type, or read all with{" "}
                <code>reckoner events list</code>.
              </Notice>
            )}
            <Table
              label="Feed"
              rows={events}
              least={customer ? 10 : undefined}
              empty="Nothing has happened."
              columns={[
                { name: "When", as: "wide", cell: (own) => <Time at={own.at} /> },
                !customer && { name: "Customer", as: "wide", cell: customerLink },
                { name: "Type", as: "wide", cell: (own) => <code>{own.type}</code> },
                {
                  name: "What",
                  as: "prose",
                  cell: (own) => (
                    <>
                      <div class="narrow quiet">
                        <Time at={own.at} /> {!customer && customerLink(own)}
                      </div>
                      {own.text}
                    </>
                  ),
                },
              ]}
            />
          </>
        )}
      </Loaded>
    </Card>
  );
}

export function Endpoints() {
  const state = useLoad(() => call("Events.ListEndpoints"), [], 15);
  const put = async ({ types, ...fields }: Values) => {
    const { secret } = await call("Events.PutEndpoint", { ...fields, types: types.split(/[\s,]+/).filter(Boolean) });
    return (
      <>
        <Copy text={secret} />
        <p>The secret is shown this once. The receiver checks each webhook with it, by Standard Webhooks.</p>
      </>
    );
  };

  // The call would give a known endpoint another address without a word.
  const review = ({ name, url, types, customer }: Values) => {
    if (state.value?.endpoints.some((own) => own.name === name)) {
      throw new Problem(`there is an endpoint ${name} already; choose another name`);
    }
    return `From now on ${url} gets ${types ? `the events ${types}` : "all events"} of ${customer || "all customers"}.`;
  };
  const add = state.value && (
    <Offer needs="Events.PutEndpoint" label="New endpoint…" title="New endpoint" tone="primary">
      <Confirmed submit="Add the endpoint" review={review} action={put}>
        <Field label="Name">
          <input name="name" required />
        </Field>
        <Field label="Address">
          <input name="url" type="url" placeholder="https://" required />
        </Field>
        <Field label="Only these types, with commas; payment.* is a pattern">
          <input name="types" />
        </Field>
        <Field label="Only this customer">
          <input name="customer" />
        </Field>
      </Confirmed>
    </Offer>
  );
  const remove = ({ name, url }: Schemas["Endpoint"]) => (
    <Offer needs="Events.RemoveEndpoint" label="Remove…" title={`Remove ${name}`}>
      <Confirmed
        submit="Remove"
        tone="danger"
        review={() => `${url} gets nothing more, not even the events that still wait for it.`}
        action={async () => (
          await call("Events.RemoveEndpoint", { name }),
          (<Notice tone="good">The endpoint is removed.</Notice>)
        )}
      />
    </Offer>
  );
  return (
    <Offers onClose={state.reload}>
      <Card title="Endpoints" actions={add}>
        <Loaded state={state}>
          {({ endpoints }) => (
            <Table
              label="Endpoints"
              rows={endpoints}
              empty="No event is sent anywhere."
              columns={[
                { name: "Name", as: "prose", cell: (own) => own.name },
                { name: "Address", as: "prose", cell: (own) => own.url },
                {
                  name: "Gets",
                  as: "prose wide",
                  cell: (own) => `${own.types.join(", ") || "all"}${own.customer && ` of ${own.customer}`}`,
                },
                { name: "Since", as: "wide", cell: (own) => <Time at={own.since} /> },
                {
                  name: "State",
                  as: "number",
                  cell: (own) => (
                    <>
                      <Status of={own.state} /> {remove(own)}
                    </>
                  ),
                },
              ]}
            />
          )}
        </Loaded>
      </Card>
    </Offers>
  );
}

/** What each kind watches, and what its amount is. */
const WATCHES: Record<string, [what: string, amount: string]> = {
  budget: ["a month's estimate", "Money"],
  limit: ["a meter's sum in a month", "Quantity"],
  burst: ["an hour that costs far more than usual", "The least rise that is told, in money"],
};

export function Watches({ customer }: { customer: string }) {
  const state = useLoad(() => call("Events.ListWatches", { customer }), [customer], 15);
  const add = (
    <Offer needs="Events.PutWatch" label="New watch…" title={`Watch the usage of ${customer}`}>
      <NewWatch customer={customer} />
    </Offer>
  );
  const end = ({ name }: Schemas["UsageWatch"]) => (
    <Offer needs="Events.RemoveWatch" label="End…" title={`End ${name}`}>
      <Confirmed
        submit="End the watch"
        tone="danger"
        review={() => `The watch “${name}” raises no more signals.`}
        action={async () => (
          await call("Events.RemoveWatch", { customer, name }),
          (<Notice tone="good">The watch has ended.</Notice>)
        )}
      />
    </Offer>
  );
  return (
    <Offers onClose={state.reload}>
      <Card title="Watches" actions={add}>
        <Loaded state={state}>
          {({ watches }) => (
            <Table
              label="Watches"
              rows={watches}
              empty="Nothing is watched."
              columns={[
                {
                  name: "Watch",
                  as: "prose",
                  cell: (own) => (
                    <>
                      {own.name} <span class="quiet">{own.kind + (own.meter && ` of ${own.meter}`)}</span>
                    </>
                  ),
                },
                {
                  name: "Last told",
                  as: "prose",
                  cell: (own) => (own.cycle ? `${own.percent}\u00a0% in ${monthName(own.cycle)}` : "nothing"),
                },
                {
                  name: "Amount",
                  as: "number",
                  cell: (own) => (
                    <>
                      {number(own.amount)} {end(own)}
                    </>
                  ),
                },
              ]}
            />
          )}
        </Loaded>
      </Card>
    </Offers>
  );
}

function NewWatch({ customer }: { customer: string }) {
  const [kind, setKind] = useState("budget");
  const put = async (fields: Values) => (
    await call("Events.PutWatch", { ...fields, customer }),
    (<Notice tone="good">Its signals will stand in the feed. No usage is refused for it.</Notice>)
  );
  return (
    <Form submit="Watch" action={put}>
      <Field label="Name; the same one again replaces a watch">
        <input name="name" required />
      </Field>
      <Field label="Kind">
        <select name="kind" value={kind} onChange={(event) => setKind(event.currentTarget.value)}>
          <Options of={Object.entries(WATCHES).map(([name, [what]]) => [name, `${name}: ${what}`])} chosen={kind} />
        </select>
      </Field>
      {kind === "limit" && (
        <Field label="Meter">
          <input name="meter" required />
        </Field>
      )}
      <Field label={WATCHES[kind][1]}>
        <input name="amount" inputMode="decimal" required={kind !== "burst"} />
      </Field>
    </Form>
  );
}
