// One bill or estimate. A line opens into why it is so; each step leads on to the price, the clause or the counter.
import { call, download, may, print, printedNumber, type Schemas } from "../api";
import { paymentFigures } from "../collection/bill-status";
import { CreditNoteForm } from "../forms/credit-note";
import { ResendForm, VoidForm } from "../forms/invoices";
import { changed, filter, link, type Query, useLoad } from "../hooks";
import {
  count,
  cycleOr,
  descending,
  exact,
  groups,
  money,
  monthAfter,
  monthName,
  number,
  round,
  rounded,
  sum,
} from "../numbers";
import { useRecordsLink } from "../records/link";
import {
  Action,
  Badge,
  Bar,
  Card,
  Code,
  Figures,
  Form,
  Input,
  labelOf,
  Loaded,
  Notice,
  Opener,
  Page,
  Select,
  sentence,
  Table,
  Time,
  yamlOf,
} from "../ui";

type Bill = Schemas["Bill"] & { detail: Schemas["BillDetail"] };
type Line = Schemas["BillLine"];

/** What lines are summed up by. Taxes, credits and rounding stand apart in each. */
const VIEWS: Record<string, (line: Line) => string> = {
  service: (line) => line.service,
  account: (line) => line.account,
  sku: (line) => line.sku,
};
const APART: Record<string, string> = {
  tax: "Taxes",
  credit: "Credits",
  prepaid: "Prepaid",
  rounding: "Rounding",
};

const FILE_FORMATS = { pdf: "PDF", ubl: "UBL", peppol: "Peppol", xrechnung: "XRechnung", csv: "CSV" };

export function IssuedBill({ customer, number, query }: { customer: string; number: string; query: Query }) {
  const read = async () => {
    const bill = (await call("Bills.Show", { customer, number })).bills[0] as Bill;
    const listed = await call("Bills.List", { customer, payer: bill.detail.payer, cycle: bill.detail.cycle });
    const shown = listed.bills
      .filter((own) => own.kind === "refund" || own.kind === "void")
      .map((own) => call("Bills.Show", { customer, number: own.number }));
    const refunds = (await Promise.all(shown))
      .map((own) => own.bills[0] as Bill)
      .filter((own) => refunded(own) === bill.number);
    return { bill, refunds, left: sum([bill, ...refunds].map((own) => own.detail.payable)) };
  };
  const state = useLoad(read, [customer, number]);
  const sendsMail = useLoad(() => call("Collection.GetCollectionSettings"), []).value?.mail;
  const { bill, left = "0" } = state.value ?? {};
  const actions = bill && (
    <>
      <Action label="Print" action={() => print(customer, number)} />
      {Object.entries(FILE_FORMATS).map(([format, label]) => (
        <Action key={format} label={label} action={() => download("Bills.Print", { customer, number, format })} />
      ))}
      {may("Bills.Refund") && exact(left) > 0n && (
        <Opener label="Credit note…" title={`Credit note for ${printedNumber(bill)}`} onClose={state.reload}>
          <CreditNoteForm bill={bill} left={left} />
        </Opener>
      )}
      {may("Invoices.Void") && bill.status === "issued" && !bill.detail.refund && (
        <Opener label="Void…" title={`Void ${printedNumber(bill)}`} onClose={state.reload}>
          <VoidForm bill={bill} />
        </Opener>
      )}
      {may("Collection.RetryMail") && sendsMail && bill.status === "issued" && (
        <Opener label="Resend…" title={`Resend ${printedNumber(bill)}`}>
          <ResendForm bill={bill} />
        </Opener>
      )}
    </>
  );
  return (
    <Page
      title={bill ? printedNumber(bill) : number}
      above={<Above customer={customer} cycle={bill?.detail.cycle} />}
      actions={actions}
    >
      <Loaded state={state}>
        {({ bill, refunds }) => (
          <>
            {refunds.map(({ detail, ...note }) => (
              <Notice tone="warn">
                Credit note <a href={link(["bills", customer, note.number])}>{printedNumber(note)}</a>{" "}
                {note.kind === "void" ? "voided" : "credited"} {detail.currency}{" "}
                {money(detail.payable.replace("-", ""), detail.currency)}: {detail.refund!.reason}
              </Notice>
            ))}
            <Body bill={bill} query={query} />
          </>
        )}
      </Loaded>
    </Page>
  );
}

/** The number of the bill that a refund pays back of. */
const refunded = ({ detail }: Bill) =>
  detail.refund && `${detail.payer}-${String(detail.refund.number).padStart(4, "0")}`;

export function Estimate({ customer, cycle: written, query }: { customer: string; cycle: string; query: Query }) {
  const cycle = cycleOr(written);
  const read = async () => {
    const [estimate, issued] = await Promise.all([
      call("Bills.Estimate", { customer, cycle }),
      call("Bills.List", { customer, cycle }),
    ]);
    return { bills: estimate.bills.filter((own) => own.kind !== "shortfall") as Bill[], issued: issued.bills };
  };
  const state = useLoad(read, [customer, cycle], 3);
  const bills = state.value?.bills ?? [];
  const bill =
    bills.find((own) => own.detail.payer === (query.payer ?? customer)) ?? (query.payer ? undefined : bills[0]);
  const issue = async () => {
    const reply = await call("Bills.Issue", { customer, cycle });
    return (
      <p>
        Issued:{" "}
        {reply.bills.map((own) => (
          <a href={link(["bills", customer, own.number])}>{printedNumber(own)} </a>
        ))}
      </p>
    );
  };
  const actions = (
    <>
      {bills.length > 1 && (
        <Select
          label="Payer"
          name="payer"
          resets="line"
          value={bill?.detail.payer}
          of={bills.map((own) => own.detail.payer)}
        />
      )}
      {may("Bills.Issue") && (
        <Opener label="Bill now…" onClose={state.reload}>
          <Form submit="Issue bill" action={issue}>
            <p>
              This bills all unbilled charges for the month. It issues an interim bill if the month is not closed yet,
              or a correction if it is.
            </p>
          </Form>
        </Opener>
      )}
    </>
  );
  return (
    <Page
      title={`Estimate for ${monthName(cycle)}`}
      above={<Above customer={customer} cycle={cycle} />}
      lead="These charges will be billed if no more usage arrives."
      actions={actions}
    >
      <Loaded state={state}>
        {({ issued }) => (
          <>
            {issued.length > 0 && (
              <Notice tone="quiet">
                Already billed and not included in this estimate:{" "}
                {issued.map((own) => (
                  <>
                    <a href={link(["bills", customer, own.number])}>{printedNumber(own)}</a>{" "}
                  </>
                ))}
              </Notice>
            )}
            {bill ? (
              <Body bill={bill} query={query} />
            ) : (
              <Card>
                <p class="quiet empty">No unbilled charges.</p>
              </Card>
            )}
          </>
        )}
      </Loaded>
    </Page>
  );
}

function Above({ customer, cycle }: { customer: string; cycle?: string }) {
  if (!may("Bills.Overview")) return <a href="#/">‹ All bills</a>;
  return (
    <>
      <a href={link(["bills"], { cycle })}>Bills</a> / <a href={link(["customers", customer])}>{customer}</a>
    </>
  );
}

function Body({ bill, query }: { bill: Bill; query: Query }) {
  const { detail } = bill;
  const [currency, view] = [detail.exchange?.from ?? detail.currency, query.by! in VIEWS ? query.by! : "service"];
  const sums = groups(detail.lines, (line) => APART[line.kind] ?? (VIEWS[view](line) || "Credit note")).map(
    ([name, lines]) => ({
      name,
      isApart: lines[0].kind in APART,
      amount: sum(lines.map((line) => line.amount)),
    }),
  );
  sums.sort((one, other) => +one.isApart - +other.isApart || descending(one.amount, other.amount));
  const most = Math.max(...sums.map((own) => Number(own.amount)));
  const lines = detail.lines.filter((line) =>
    `${line.account} ${line.service} ${what(line)} ${attributesOf(line)}`
      .toLowerCase()
      .includes(query.q?.toLowerCase() ?? ""),
  );
  const isOpen = (line: Line) => String(line.id) === query.line;
  const paidBack = refunded(bill);
  return (
    <>
      <Figures
        of={[
          [
            bill.number ? "Total" : "Estimated total",
            `${detail.currency}\u00a0${money(detail.payable, detail.currency)}`,
            detail.exchange && `1 ${currency} = ${detail.exchange.rate} ${detail.currency}`,
          ],
          ["Payer", detail.payer, !!bill.invoice_number && `bill ${bill.number}`],
          ["Month", monthName(detail.cycle), bill.kind !== "anniversary" && labelOf(bill.kind)],
          !!bill.issued_at && [
            "Issued",
            <Time at={bill.issued_at} dayOnly />,
            <span title={bill.body_hash}>hash {bill.body_hash.slice(0, 12)}</span>,
          ],
          ...paymentFigures(bill, detail),
        ]}
      />
      {bill.status === "shadow" && (
        <Notice tone="quiet">This is a shadow bill, which is used to check a migration. It is not payable.</Notice>
      )}
      {paidBack && (
        <Notice tone="quiet">
          This is a credit note for{" "}
          <a href={link(["bills", detail.customer, paidBack])}>{bill.credited_invoice_number || paidBack}</a>:{" "}
          {detail.refund!.reason}
        </Notice>
      )}
      {detail.unpriced
        .map((own) => (
          <Notice tone="warn">
            {own.account} used {number(own.quantity)} {own.usage_type} of {own.service}, which has no price (
            {own.reason.replaceAll("_", " ")}).
          </Notice>
        ))
        .slice(0, 5)}
      {detail.unpriced.length > 5 && (
        <Notice tone="warn">
          There is also unpriced usage in {count(detail.unpriced.length - 5, "more counter")}.
        </Notice>
      )}
      <div class="columns narrow-first">
        <Card
          title="Summary"
          actions={<Select label="Group by" name="by" value={view} of={["service", "account", ["sku", "SKU"]]} />}
        >
          <Table
            label="Summary"
            rows={sums.filter((own) => own.name !== APART.rounding)}
            columns={[
              {
                name: "Description",
                as: "prose",
                cell: (own) => (
                  <>
                    {own.name}
                    {!own.isApart && <Bar share={Number(own.amount) / most} />}
                  </>
                ),
              },
              {
                name: currency,
                as: "number",
                cell: (own) => <span title={own.amount}>{rounded(own.amount, currency)}</span>,
              },
            ]}
          />
        </Card>
        <Card
          title={count(detail.lines.length, "line")}
          actions={
            <>
              <Select
                label="Precision"
                name="digits"
                value={query.digits}
                of={[
                  ["", "rounded"],
                  ["all", "exact"],
                ]}
              />
              <Input label="Search" name="q" type="search" value={query.q} />
            </>
          }
        >
          <Table
            label="Lines"
            rows={lines}
            least={lines.findIndex(isOpen) + 50}
            empty="No lines match your search."
            below={(line) => isOpen(line) && <Why bill={bill} line={line} />}
            columns={[
              { name: "Line", as: "quiet wide", cell: (line) => line.id },
              { name: "Account", as: "wide", cell: (line) => line.account },
              {
                name: "Description",
                as: "prose",
                cell: (line) => (
                  <>
                    <button
                      class="disclose"
                      aria-expanded={isOpen(line)}
                      onClick={() => filter({ line: isOpen(line) ? "" : String(line.id) })}
                    >
                      {what(line)}
                    </button>{" "}
                    {line.kind !== "usage" && line.kind !== "rounding" && (
                      <Badge tone="quiet">{LINE_KINDS[line.kind] ?? labelOf(line.kind)}</Badge>
                    )}
                    {line.attributes.length > 0 && <div class="quiet">{attributesOf(line)}</div>}
                  </>
                ),
              },
              {
                name: "Quantity",
                as: "number wide",
                cell: (line) =>
                  line.quantity && (
                    <>
                      {number(query.digits ? line.quantity : round(line.quantity, 3))}{" "}
                      <span class="quiet">{line.unit.replace(/^\d+/, (own) => `× ${number(own)}`)}</span>
                    </>
                  ),
              },
              {
                name: "Rate",
                as: "number wide",
                cell: (line) =>
                  line.percent
                    ? `${line.percent}\u00a0%`
                    : line.rate && (line.stage === "private_rates" ? "now " : "") + line.rate,
              },
              {
                name: currency,
                as: "number",
                cell: (line) => (
                  <span title={line.amount}>{(query.digits ? money : rounded)(line.amount, currency)}</span>
                ),
              },
            ]}
          />
        </Card>
      </div>
    </>
  );
}

const LINE_KINDS: Record<string, string> = { purchase: "top-up", prepaid: "paid from credit" };

const attributesOf = (line: Line) => line.attributes.map(({ name, value }) => `${name}: ${value}`).join(", ");

function what(line: Line): string {
  if (line.kind === "refund" && !line.account) return "amount credited";
  if (line.kind === "usage")
    return (
      line.sku +
      (!line.tier
        ? line.made_by.includes(" ")
          ? `, ${line.made_by.split(" ").at(-1)}`
          : ", free"
        : line.tier.end || line.tier.index > 1
          ? `, tier ${line.tier.index}`
          : "")
    );
  if (line.kind === "fee" && line.stage === "usage") return line.sku;
  return [line.meter ? line.sku : line.kind === "tax" && line.service, line.made_by].filter(Boolean).join(", ");
}

function Why({ bill, line }: { bill: Bill; line: Line }) {
  const { customer, payer, cycle } = bill.detail;
  const read = () =>
    call("Bills.Explain", { customer, payer, cycle, number: bill.number || "estimate", line: line.id });
  const state = useLoad(read, [bill.number, line.id], bill.number ? 0 : 3);
  const document = ({ kind, id, version }: Schemas["ExplainEntry"]) => {
    if (!version) return null;
    const isOfContract = version.hash === bill.detail.contract?.hash;
    const text = `${isOfContract ? "contract" : `catalogue ${version.name}`}, version ${version.version}`;
    const target = isOfContract
      ? link(["customers", customer], { tab: "contract", version: String(version.version) })
      : link(["prices"], { catalogue: version.name, version: String(version.version), q: kind === "price" ? id : "" });
    return may(isOfContract ? "Documents.ShowDocuments" : "Documents.ShowCatalogue") ? (
      <a href={target}>{text}</a>
    ) : (
      text
    );
  };
  const usage = (own: Schemas["UsageBehind"]) =>
    link(["usage"], {
      customer,
      meter: own.meter,
      account: own.account,
      from: `${cycle}-01`,
      to: `${monthAfter(cycle, 1)}-01`,
    });
  // An estimate has no number, so its line leads to the records of its meter and account.
  const recordsLink = useRecordsLink();
  const records = ({ meter, account }: Schemas["UsageBehind"]) =>
    !bill.detail.refund &&
    line.kind !== "fee" &&
    recordsLink(
      bill.number ? { customer, bill: bill.number, line: String(line.id) } : { customer, cycle, meter, account },
    );
  return (
    <Loaded state={state}>
      {({ why, entries, counters }) => (
        <div class="why">
          <ol>
            {why.map((own) => (
              <li>{sentence(own)}</li>
            ))}
          </ol>
          <div class="sources">
            {entries.map((own) => (
              <div>
                <p>
                  <strong>
                    {own.kind} {own.id}
                  </strong>{" "}
                  · {document(own)}
                </p>
                <Code text={yamlOf(own.entry)} />
              </div>
            ))}
            {counters
              .filter((own) => own.records > 0)
              .slice(0, 1)
              .map((own) => (
                <div>
                  <p>
                    <strong>counter {own.meter}</strong> · <a href={usage(own)}>usage by day</a>
                    {records(own) && (
                      <>
                        {" "}
                        · <a href={records(own) as string}>records</a>
                      </>
                    )}
                  </p>
                  <Code text={`account: ${own.account}\nquantity: ${own.quantity}\nrecords: ${own.records}`} />
                </div>
              ))}
          </div>
          {line.slice && (
            <p>
              This line adjusts <a href={changed({ line: String(line.slice), q: "" })}>line {line.slice}</a>.
            </p>
          )}
        </div>
      )}
    </Loaded>
  );
}
