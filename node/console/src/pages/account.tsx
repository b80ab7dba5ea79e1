// What the console and a customer's own page both show of one customer: its open months, what is left, and its bills.
import type { ComponentChildren as Children } from "preact";
import { useState } from "preact/hooks";
import { call, download, print, printedNumber, type Schemas } from "../api";
import { DueAndStatus, PaymentStatus, unpaidPart } from "../collection/bill-status";
import { link, useLoad } from "../hooks";
import { amountIn, count, groups, money, monthName, number, round, rounded, sum } from "../numbers";
import { Action, Bar, Card, Day, Figures, labelOf, Loaded, Status, Table, Time } from "../ui";

/** The estimates of those of some cycles that have one. */
export function SoFar({ customer, cycles, revision }: { customer: string; cycles: string[]; revision?: number }) {
  const read = () =>
    Promise.all(
      cycles.map((cycle) =>
        call("Bills.Estimate", { customer, cycle }).then(
          (own) => own.bills,
          (problem) => (problem.reason === "CYCLE_NOT_OPEN" ? [] : Promise.reject(problem)),
        ),
      ),
    );
  const state = useLoad(read, [customer, cycles], 3, revision);
  return (
    <Loaded state={state}>
      {(bills) => (
        <Figures
          of={groups(
            bills.flat().map((own) => own.detail!),
            (own) => `${own.cycle} ${own.currency}`,
          ).map(([, all]) => {
            const [{ cycle, currency }, payable] = [all[0], sum(all.map((own) => own.payable))];
            return [
              `${monthName(cycle)}, unbilled`,
              `${currency}\u00a0${money(payable, currency)}`,
              <a href={link(["estimates", customer, cycle])}>View estimate</a>,
            ];
          })}
        />
      )}
    </Loaded>
  );
}

const month = (bill: Schemas["BillSummary"]) =>
  monthName(bill.cycle) + (bill.kind === "anniversary" ? "" : `, ${labelOf(bill.kind)}`);

export function BillList({ customer, revision }: { customer: string; revision?: number }) {
  const [size, setSize] = useState(24);
  const state = useLoad(() => call("Bills.List", { customer, page_size: size }), [customer, size], 15, revision);
  return (
    <Card title="Bills">
      <Loaded state={state}>
        {({ bills, next_page_token }) => (
          <>
            <Table
              label="Bills"
              rows={bills}
              least={size}
              empty="No bills have been issued yet."
              columns={[
                {
                  name: "Number",
                  cell: (bill) =>
                    bill.status === "lost" ? (
                      <Status of="lost" />
                    ) : (
                      <>
                        <a href={link(["bills", customer, bill.number])}>{printedNumber(bill)}</a>
                        {["voided", "shadow"].includes(bill.status) && (
                          <>
                            {" "}
                            <Status of={bill.status} />
                          </>
                        )}
                        <div class="narrow quiet">{month(bill)}</div>
                        <div class="narrow">
                          <DueAndStatus of={bill} />
                        </div>
                      </>
                    ),
                },
                {
                  name: "Month",
                  as: "wide wrap",
                  cell: month,
                },
                { name: "Issued", as: "wide", cell: (bill) => <Time at={bill.issued_at} dayOnly /> },
                { name: "Due", as: "wide", cell: (bill) => <Day of={bill.due} /> },
                { name: "Payment", as: "wide", cell: (bill) => <PaymentStatus of={bill} /> },
                {
                  name: "Total",
                  as: "number",
                  cell: (bill) => (
                    <>
                      {`${bill.currency}\u00a0${money(bill.payable, bill.currency)}`}
                      <div class="quiet wrap">{unpaidPart(bill, bill.payable, bill.currency)}</div>
                    </>
                  ),
                },
                {
                  name: "Invoice",
                  as: "number",
                  cell: ({ number }) =>
                    number && (
                      <div class="actions stacked">
                        <Action label="Print" action={() => print(customer, number)} />
                        <Action
                          label="PDF"
                          action={() => download("Bills.Print", { customer, number, format: "pdf" })}
                        />
                      </div>
                    ),
                },
              ]}
            />
            {next_page_token && size < 10_000 && (
              <p class="more">
                <button onClick={() => setSize(Math.min(10 * size, 10_000))}>Show older bills</button>
              </p>
            )}
          </>
        )}
      </Loaded>
    </Card>
  );
}

export type Subscription = Schemas["SubscriptionSummary"];

export const useSubscriptions = (customer: string, revision?: number) =>
  useLoad(() => call("Bills.ListSubscriptions", { customer }), [customer], 15, revision);

export const useAllowances = (customer: string, revision?: number) =>
  useLoad(() => call("Bills.Allowance", { customer }), [customer], 5, revision);

export const isBalance = ({ kind }: Schemas["AllowanceRow"]) => kind === "credit" || kind === "prepayment";

/** The dates that matter next for a subscription. */
function Schedule({ of }: { of: Subscription }) {
  const { status, next_plan, next_seats, renewal_amount, currency } = of;
  const next = [
    next_plan || of.plan,
    next_seats && next_seats !== of.seats && `with ${count(Number(next_seats), "seat")}`,
  ];
  const dates: [string, string | false][] = [
    ["Starts on", status === "scheduled" && of.started_on],
    ["Trial ends on", status === "trial" && of.trial_until],
    [`Changes to ${next.filter(Boolean).join(" ")} on`, of.changes_on],
    [renewal_amount ? `Renews for ${amountIn(renewal_amount, currency)} on` : "Renews on", of.renews_on],
    [status === "ended" ? "Ended on" : "Ends on", of.ends_on],
  ];
  return (
    <>
      {dates.map(
        ([text, day]) =>
          day && (
            <div>
              {text} <Day of={day} />
            </div>
          ),
      )}
    </>
  );
}

export function Plans({ state, actions }: { state: ReturnType<typeof useSubscriptions>; actions?: Children }) {
  return (
    <Card title="Plans" actions={actions}>
      <Loaded state={state}>
        {({ subscriptions }) => (
          <Table
            label="Subscriptions"
            rows={subscriptions}
            empty="No subscriptions."
            columns={[
              { name: "Plan", as: "wrap", cell: (own) => own.plan },
              subscriptions.some(({ seats }) => seats !== "1") && {
                name: "Seats",
                as: "number",
                cell: (own) => number(own.seats),
              },
              { name: "Status", cell: (own) => <Status of={own.status} /> },
              { name: "Dates", as: "prose", cell: (own) => <Schedule of={own} /> },
            ]}
          />
        )}
      </Loaded>
    </Card>
  );
}

const ALLOWANCE_KINDS: Record<string, string> = {
  allowance: "Included",
  free_units: "Free units",
  credit: "Credit",
  prepayment: "Prepaid credit",
};

/** What is left of allowances, credits and prepayments. */
export function Allowances({ of }: { of?: Schemas["AllowanceReply"] }) {
  if (!of?.allowances.length) return null;
  const shown = (row: Schemas["AllowanceRow"], decimal: string) =>
    isBalance(row) ? rounded(decimal, row.unit) : number(round(decimal, 3));
  return (
    <Card title={`Remaining in ${monthName(of.cycle, false)}`}>
      <Table
        label="Allowances"
        rows={of.allowances}
        columns={[
          {
            name: "Description",
            as: "prose",
            cell: (own) => (
              <>
                {ALLOWANCE_KINDS[own.kind] ?? labelOf(own.kind)}{" "}
                {own.id !== "prepaid" && <span class="quiet">{own.id}</span>}
                {own.left && <Bar share={Number(own.left) / Number(own.granted)} />}
                {own.lots?.some((lot) => lot.expires_on) &&
                  own.lots.map((lot) => (
                    <div class="quiet" key={lot.id}>
                      {shown(own, lot.left)} {own.unit} {lot.expires_on ? "expire on " : "do not expire"}
                      <Day of={lot.expires_on ?? ""} />
                    </div>
                  ))}
              </>
            ),
          },
          { name: "Remaining", as: "number", cell: (own) => own.left && shown(own, own.left) },
          {
            name: "Granted",
            as: "number wrap",
            cell: (own) => `${shown(own, own.granted)} ${/^\d/.test(own.unit) ? "× " : ""}${own.unit}`,
          },
        ]}
      />
    </Card>
  );
}
