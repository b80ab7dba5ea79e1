// Records that were refused lately, and a form that sends one. The feed and its endpoints are tabs beside them.
import { call, may, type Operation, requestOf, send, session } from "../api";
import { link, type Query, useLoad } from "../hooks";
import { number } from "../numbers";
import { Card, Code, Field, Form, Input, Loaded, Notice, Opener, Page, Select, sentence, Table, Time } from "../ui";
import { Endpoints, Feed } from "./feed";

const VERDICTS: Record<string, string> = {
  accepted: "the event was counted",
  duplicate: "the event is a duplicate and was not counted again",
  late: "the event was counted; its billing cycle is closed, so it will be billed in a correction",
};

/** Name in the address, text, the call that a token needs, and what the tab is for. */
const TABS: [string, string, Operation, string][] = [
  [
    "",
    "Rejected usage",
    "Usage.ListRefusals",
    "Recently rejected usage records. They were not counted. Fix the cause and send them again.",
  ],
  ["feed", "Event feed", "Events.ListAllEvents", "Events for bills, payments and payers, and usage alerts."],
  ["endpoints", "Webhooks", "Events.ListEndpoints", "The endpoints that receive events as webhooks."],
];

export function Events({ query }: { query: Query }) {
  const tabs = TABS.filter(([, , operation]) => may(operation));
  const [tab, , , lead] = tabs.find(([name]) => name === query.tab) ?? TABS[0];
  const actions = !tab && may("Usage.Events") && (
    <Opener label="Send usage event…" tone="primary">
      <Send />
    </Opener>
  );
  return (
    <Page title="Events" lead={lead} actions={actions}>
      {tabs.length > 1 && (
        <nav class="tabs" aria-label="Event sections">
          {tabs.map(([name, text]) => (
            <a href={link(["events"], { tab: name })} aria-current={name === tab ? "page" : undefined}>
              {text}
            </a>
          ))}
        </nav>
      )}
      {tab === "feed" ? <Feed query={query} /> : tab === "endpoints" ? <Endpoints /> : <Refusals query={query} />}
    </Page>
  );
}

function Refusals({ query }: { query: Query }) {
  const state = useLoad(() => call("Usage.ListRefusals", { producer: query.producer }), [query.producer], 3);
  const reasons = [
    ...new Set([...(state.value?.refusals.map((own) => own.reason) ?? []), ...(query.reason ? [query.reason] : [])]),
  ];
  return (
    <Card>
      <div class="filters">
        <Input label="Producer" name="producer" value={query.producer} hint="any" />
        <Select label="Reason" name="reason" value={query.reason} of={[["", "any"], ...reasons]} />
      </div>
      <Loaded state={state}>
        {({ refusals, silent }) => (
          <>
            {silent.length > 0 && (
              <Notice tone="warn">Node {silent.join(", ")} did not respond, so this list is incomplete.</Notice>
            )}
            <Table
              label="Rejected usage"
              rows={refusals.filter((own) => !query.reason || own.reason === query.reason)}
              empty="No usage records have been rejected since the nodes started."
              columns={[
                { name: "Time", as: "wide", cell: (own) => <Time at={own.at} /> },
                { name: "Producer", as: "prose", cell: (own) => own.producer },
                { name: "First ID", as: "prose wide", cell: (own) => own.id },
                { name: "Records", as: "number wide", cell: (own) => number(own.records) },
                {
                  name: "Reason",
                  as: "prose",
                  cell: (own) => (
                    <>
                      <code>{own.reason}</code>
                      <div>{sentence(own.detail)}</div>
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

function Send() {
  const push = async ({ quantity, ...fields }: Record<string, string>) => {
    const event = { specversion: "1.0", ...fields, data: { quantity } };
    const answer = await (
      await send(requestOf("Usage.Events", {}, JSON.stringify(event)), "application/cloudevents+json")
    ).json();
    const [said] = answer.events ?? [answer];
    return (
      <>
        <Notice tone={said.detail ? "bad" : "good"}>{sentence(said.detail ?? VERDICTS[said.verdict])}</Notice>
        <Code text={JSON.stringify(event, null, 2)} />
      </>
    );
  };
  return (
    <Form submit="Send" action={push} stays>
      <p>This event counts as real usage and will be billed.</p>
      <div class="filters">
        <Field label="Account">
          <input name="subject" required />
        </Field>
        <Field label="Meter">
          <input name="type" required />
        </Field>
        <Field label="Quantity">
          <input name="quantity" inputMode="decimal" defaultValue="1" required />
        </Field>
        <Field label="Producer">
          <input name="source" defaultValue={session.me!.token!.grant!.producers[0] ?? "console"} required />
        </Field>
        <Field label="ID">
          <input name="id" defaultValue={`try-${Date.now()}`} required />
        </Field>
        <Field label="Time">
          <input name="time" defaultValue={`${new Date().toISOString().slice(0, 19)}Z`} required />
        </Field>
      </div>
    </Form>
  );
}
