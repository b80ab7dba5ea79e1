// What the console and a customer's own page both show of one customer: its open months, what is left, and its bills.
import type { ComponentChildren as Children } from "preact";
import { useState } from "preact/hooks";
import { call, download, print, printedNumber, type Schemas } from "../api";
import { DueAndStatus, PaymentStatus, unpaidPart } from "../collection/bill-status";
import { link, useLoad } from "../hooks";
import { groups, money, monthName, number, rounded, sum } from "../numbers";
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

/** Plans, and what is left of allowances, credits and prepayments. */
export function Terms(props: {
  customer: string;
  revision?: number;
  planActions?(phases: Schemas["SubscriptionPhase"][]): Children;
}) {
  const { customer, revision } = props;
  const plans = useLoad(() => call("Bills.ListSubscriptions", { customer }), [customer], 15, revision);
  const left = useLoad(() => call("Bills.Allowance", { customer }), [customer], 5, revision);
  const shown = (kind: string, decimal: string, unit: string) =>
    kind === "credit" || kind === "prepayment" ? rounded(decimal, unit) : number(decimal);
  return (
    <div class="stack">
      <Card title="Plans" actions={plans.value && props.planActions?.(plans.value.phases)}>
        <Loaded state={plans}>
          {({ phases }) => (
            <Table
              label="Subscriptions"
              rows={phases}
              empty="No subscriptions."
              columns={[
                { name: "Plan", cell: (own) => own.plan },
                { name: "Seats", as: "number", cell: (own) => number(own.seats) },
                { name: "Status", cell: (own) => <Status of={own.status} /> },
                { name: "Period", as: "prose", cell: (own) => `from ${own.from}${own.to && `, ends ${own.to}`}` },
              ]}
            />
          )}
        </Loaded>
      </Card>
      {!!left.value?.allowances.length && (
        <Card title={`Remaining in ${monthName(left.value.cycle, false)}`}>
          <Table
            label="Allowances"
            rows={left.value.allowances}
            columns={[
              {
                name: "Description",
                as: "prose",
                cell: (own) => (
                  <>
                    {own.id} <span class="quiet">{own.kind.replace("_", " ")}</span>
                    {own.left && <Bar share={Number(own.left) / Number(own.granted)} />}
                  </>
                ),
              },
              { name: "Remaining", as: "number", cell: (own) => own.left && shown(own.kind, own.left, own.unit) },
              { name: "Granted", as: "number", cell: (own) => `${shown(own.kind, own.granted, own.unit)} ${own.unit}` },
            ]}
          />
        </Card>
      )}
    </div>
  );
}
