// A customer's records in the usage archive: those behind a bill line or in a cycle, as a list or in groups.
import { call, callExact, type Schemas } from "../api";
import { changed, link, type Query, useLoad } from "../hooks";
import { monthName } from "../numbers";
import { Card, Loaded, Notice, Page, sentence } from "../ui";
import { conditionsOf, Filters, refined } from "./filters";
import { GroupTable, RecordTable } from "./tables";

const PAGE_SIZE = 100;

export function Records({ customer, query }: { customer: string; query: Query }) {
  const { bill, line } = query;
  const availability = useLoad(() => call("Records.Availability"), []);
  const above = bill ? (
    <a href={link(["bills", customer, bill], { line })}>‹ Bill {bill}</a>
  ) : (
    <a href={link(["usage"], { customer, meter: query.meter })}>‹ Usage of {customer}</a>
  );
  const wholeBill = bill && line && (
    <a class="button" href={refined({ line: "" })}>
      All lines
    </a>
  );
  return (
    <Page title={bill ? `Records of ${line ? `line ${line}` : bill}` : "Records"} above={above} actions={wholeBill}>
      <Loaded state={availability}>
        {({ available, reason }) =>
          available ? <Search customer={customer} query={query} /> : <Notice tone="quiet">{sentence(reason)}</Notice>
        }
      </Loaded>
    </Page>
  );
}

function Search({ customer, query }: { customer: string; query: Query }) {
  const { cycle, bill, line, id, meter, account, from, to, by, page } = query;
  const where = conditionsOf(query);
  const fields = { customer, cycle, bill, line, id, meter, account, from, to, by, where, page_size: PAGE_SIZE };

  // Only the first page has the totals, so it stays loaded. Nothing refreshes on a timer, because each call is a scan.
  const first = useLoad(() => callExact("Records.List", fields), [fields]);
  const later = useLoad(
    async () => (page ? callExact("Records.List", { ...fields, page_token: page }) : undefined),
    [fields, page],
  );
  return (
    <>
      <Card>
        <Filters query={query} onRepeat={first.reload} />
      </Card>
      {first.value && <Summary reply={first.value} />}
      <Loaded state={page ? later : first}>
        {(reply) => (
          <Card title={titleOf(reply.cycles)}>
            {reply.by.length ? (
              <GroupTable reply={reply} />
            ) : (
              <RecordTable records={reply.records} open={query.record} />
            )}
            <p class="more">
              {page && (
                <a class="button" href={refined({})}>
                  First page
                </a>
              )}
              {reply.next_page_token && (
                <a class="button" href={changed({ page: reply.next_page_token, record: "" })}>
                  Next page ›
                </a>
              )}
            </p>
          </Card>
        )}
      </Loaded>
    </>
  );
}

const titleOf = (cycles: string[]) =>
  [...new Set([...cycles.slice(0, 1), ...cycles.slice(-1)])].map((cycle) => monthName(cycle)).join(" to ");

function Summary({ reply }: { reply: Schemas["ListRecordsReply"] }) {
  const tone = reply.differs ? "warn" : reply.compared_with && reply.totals.length ? "good" : "quiet";
  // With several meters, each sentence starts with a meter's ID, which keeps its case.
  const sentences = reply.summary.map((text) => (reply.totals.length > 1 ? `${text}.` : sentence(text)));
  return (
    <>
      <Notice tone={tone}>{sentences.join("\n")}</Notice>
      {reply.warnings.map((warning) => (
        <Notice key={warning} tone="warn">
          {sentence(warning)}
        </Notice>
      ))}
    </>
  );
}
