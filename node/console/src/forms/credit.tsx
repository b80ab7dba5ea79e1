// The form that grants a credit to a customer.
import { call, events, may, Problem, type Schemas } from "../api";
import type { Values } from "../confirm";
import { useLoad } from "../hooks";
import { amountIn, monthAfter, monthName, thisMonth } from "../numbers";
import { Field, Loaded, Notice, Options, sentence, yamlOf } from "../ui";
import { positiveAmount } from "./amount";
import { BeforeAfter } from "./before-after";
import { RequestForm } from "./request-form";

type Customer = Schemas["Hierarchy"];
type Grant = { id: string; amount: string; text: string; effective: string; months?: number; stage: string };

/** A credit can start in an unclosed month, but not before the newest contract version. */
async function startMonths({ customer, cycles, first_cycle }: Customer): Promise<string[]> {
  const { contracts } = await call("Documents.ShowDocuments", { customer, recent: true });
  const unclosed = cycles.find(({ state }) => state === "open" || state === "grace")?.cycle ?? thisMonth();
  const first = [unclosed, first_cycle, contracts.at(-1)?.effective ?? ""].sort().at(-1)!;
  const months = [first];
  while (months.at(-1)! <= thisMonth() || months.length < 12) months.push(monthAfter(months.at(-1)!, 1));
  return months;
}

/** The call has no dry run. Instead, the credit's first month is priced under the contract with the same clause. */
async function priceFirstMonth(customer: string, grant: Grant): Promise<Schemas["EffectRow"][]> {
  const { id, amount, effective, stage } = grant;
  const { contracts } = await call("Documents.ShowDocuments", { customer, recent: true });
  const contract: { clauses?: object[] } = Object(
    contracts.at(-1)?.document ?? { kind: "Contract", customer, effective },
  );
  const clauses = [...(contract.clauses ?? []), { mechanism: "credit", id, amount, effective, stage }];
  const text = yamlOf({ ...contract, clauses });
  for await (const [name, data] of events("Reports.TotalEffect", { cycle: effective }, undefined, text)) {
    if (name === "problem") throw new Problem(data.detail);
    const summary: Schemas["EffectSummary"] = data;
    if (summary.failed.length) throw new Problem(summary.failed[0].problem);
    if (summary.done) return summary.currencies.flatMap((currency) => currency.changes);
  }
  throw new Problem("the node stopped before it had priced the credit; try again");
}

async function firstMonthEffect({ customer, cycles }: Customer, grant: Grant) {
  const month = monthName(grant.effective);
  if (grant.effective > thisMonth() || !cycles.some(({ cycle }) => cycle === grant.effective)) {
    return <p>{month} has not started, so there are no charges to compare yet.</p>;
  }
  if (!may("Reports.TotalEffect")) return <p>Your token cannot preview the effect on {month}.</p>;
  const rows = await priceFirstMonth(customer, grant);
  if (!rows.length) return <p>The credit does not change the charges of {month} so far.</p>;
  const name = (payer: string) => `${month}, with usage so far${payer === customer ? "" : ` (payer ${payer})`}`;
  return <BeforeAfter rows={rows.map((row) => ({ ...row, name: name(row.payer) }))} />;
}

export function CreditForm({ of }: { of: Customer }) {
  const { customer, currency } = of;
  const preview = async ({ amount, text, effective, months, stage }: Values, id: string) => {
    const grant: Grant = {
      id,
      amount: positiveAmount(amount),
      text,
      effective,
      months: Number(months) || undefined,
      stage,
    };
    const effect = (
      <>
        <p>
          {customer} will get a credit of <strong>{amountIn(amount, currency)}</strong> before tax for “{text}”. It pays
          for charges from {monthName(effective)} until it is used up
          {grant.months && `, and expires after ${monthName(monthAfter(effective, grant.months - 1))}`}.
        </p>
        {await firstMonthEffect(of, grant)}
      </>
    );
    return { fields: { customer, ...grant }, effect };
  };
  const result = ({ warnings }: Schemas["GrantReply"]) => (
    <Notice tone={warnings.length ? "warn" : "good"}>The credit was granted. {warnings.map(sentence).join(" ")}</Notice>
  );
  const form = (months: string[]) => (
    <RequestForm operation="Amendments.GrantCredit" submit="Grant credit" preview={preview} result={result}>
      <div class="pair">
        <Field label={`Amount in ${currency}, before tax`}>
          <input name="amount" inputMode="decimal" autocomplete="off" required />
        </Field>
        <Field label="Description (visible on bills)">
          <input name="text" maxLength={200} required />
        </Field>
        <Field label="First month">
          <select name="effective">
            <Options of={months.map((month) => [month, monthName(month)])} chosen={thisMonth()} />
          </select>
        </Field>
        <Field label="Expires after (months)">
          <input name="months" type="number" min={1} max={1200} placeholder="never" />
        </Field>
      </div>
      <Field label="Applied">
        <select name="stage">
          <Options
            of={[
              ["before", "Before coupons and prepayments"],
              ["after", "After all discounts and fees"],
            ]}
          />
        </select>
      </Field>
    </RequestForm>
  );
  return <Loaded state={useLoad(() => startMonths(of), [customer])}>{form}</Loaded>;
}
