// The form that creates a plan or a new version of one.
import { useState } from "preact/hooks";
import { Problem } from "../api";
import { link, type Query, useLoad } from "../hooks";
import { amountIn, cycleOr, dayAfter, exact, monthAfter, sum, thisMonth, times, today } from "../numbers";
import { Card, Loaded, Notice, Page, Table, yamlOf } from "../ui";
import { type Allowance, type Catalogue, type Fee, latestPlans, type Plan, readCatalogue } from "./catalogue";
import { CatalogueNotes } from "./catalogue-notes";
import { DocumentForm } from "./document-form";
import { CheckField, ChoiceField, Rows, TextField } from "./fields";

const PERIODS: Record<string, string> = {
  month: "Monthly",
  quarter: "Quarterly",
  year: "Yearly",
  week: "Weekly",
  day: "Daily",
  once: "One-time",
};

const AUDIENCES: Record<string, string> = {
  new: "New subscribers only",
  renewal: "Also existing subscribers, at their next renewal",
  all: "All subscribers, from the effective date",
};

/** The numbers of seats for which the preview adds up per-seat fees. */
const EXAMPLE_SEATS = [1, 10];

function latestVersion(catalogue: Catalogue, name?: string): Plan | undefined {
  const plan = latestPlans(catalogue).find((own) => own.name === name);
  return plan && { ...plan, effective: plan.effective.slice(0, 10) };
}

export function PlanPage({ query }: { query: Query }) {
  const { catalogue: name = "", plan } = query;
  const state = useLoad(() => readCatalogue(name), [name]);
  const form = ({ catalogue }: { catalogue: Catalogue }) => {
    const previous = latestVersion(catalogue, plan);
    if (plan && !previous) return <Notice tone="bad">This catalogue has no plan with the name {plan}.</Notice>;
    const cycle = cycleOr(query.cycle, monthAfter(thisMonth(), -1));
    return <PlanForm key={plan} catalogue={catalogue} previous={previous} cycle={cycle} />;
  };
  return (
    <Page
      title={plan ? `New version of plan ${plan}` : "New plan"}
      above={<a href={link(["prices"], { catalogue: name })}>Prices</a>}
      lead={`The plan belongs to catalogue ${name}. Preview its effect before you apply it.`}
    >
      <Loaded state={state}>{form}</Loaded>
    </Page>
  );
}

function firstDraft(catalogue: Catalogue, previous?: Plan): Plan {
  // A plan is stored in the newest catalogue version, so it cannot be used before that version starts.
  const earliest = (...days: string[]) => [...days, `${catalogue.effective}-01`].sort().at(-1)!;
  if (previous) {
    const effective = earliest(`${monthAfter(thisMonth(), 1)}-01`, dayAfter(previous.effective, 1));
    return { ...previous, effective, for: undefined };
  }
  const fees = [{ id: "base", amount: "", period: "month", in: "advance" }];
  return { kind: "Plan", name: "", catalogue: catalogue.name, effective: earliest(today()), fees };
}

function PlanForm({ catalogue, previous, cycle }: { catalogue: Catalogue; previous?: Plan; cycle: string }) {
  const [plan, setPlan] = useState(() => firstDraft(catalogue, previous));
  const edit = (fields: Partial<Plan>) => setPlan({ ...plan, ...fields });
  const { fees = [], allowances = [] } = plan;

  const propose = async () => {
    const { catalogue: newest, etag } = await readCatalogue(catalogue.name);
    const latest = latestVersion(newest, plan.name);
    if (latest && !previous) throw new Problem(`the plan ${plan.name} already exists; choose another name`);
    if (JSON.stringify(latest) !== JSON.stringify(previous)) {
      throw new Problem(`the plan ${plan.name} has changed since you opened this form; reload the page`);
    }
    const notes = (
      <>
        <CatalogueNotes catalogue={newest} cycle={cycle} />
        {(plan.for ?? "new") === "new" && <Notice tone="quiet">Existing subscriptions are not affected.</Notice>}
        <FeeTotals before={previous} after={plan} currency={catalogue.currency} />
      </>
    );
    // A version keeps the keys that it omits, so a cleared field is stated as 0.
    const days = (key: "trial_days" | "notice_days") => Number(plan[key]) || (previous?.[key] ? 0 : undefined);
    const [trial_days, notice_days] = [days("trial_days"), days("notice_days")];
    const before = previous ?? { kind: plan.kind, name: plan.name };
    return { text: yamlOf({ ...plan, trial_days, notice_days }), before, etag, notes };
  };

  return (
    <DocumentForm draft={JSON.stringify(plan)} cycle={cycle} propose={propose}>
      <div class="pair">
        {previous ? (
          <ChoiceField
            label="Applies to"
            value={plan.for ?? "new"}
            of={Object.entries(AUDIENCES)}
            onChange={(audience) => edit({ for: audience })}
          />
        ) : (
          <TextField label="Plan name" value={plan.name} onChange={(name) => edit({ name })} required />
        )}
        <TextField
          label="Effective date"
          format="date"
          value={plan.effective}
          onChange={(effective) => edit({ effective })}
          required
        />
        <TextField
          label="Free trial (days)"
          format="integer"
          value={plan.trial_days}
          hint="0"
          onChange={(trial_days) => edit({ trial_days })}
        />
        <TextField
          label="Notice period (days)"
          format="integer"
          value={plan.notice_days}
          hint="0"
          onChange={(notice_days) => edit({ notice_days })}
        />
      </div>
      <Rows
        noun="Fee"
        items={fees}
        onAdd={() => edit({ fees: [...fees, { id: "", amount: "", period: "month", in: "advance" }] })}
        onChange={(items) => edit({ fees: items })}
      >
        {(fee, editFee) => <FeeFields fee={fee} currency={catalogue.currency} edit={editFee} />}
      </Rows>
      {!!catalogue.skus?.length && (
        <Rows
          noun="Allowance"
          items={allowances}
          onAdd={() => edit({ allowances: [...allowances, { id: "", units: "", period: "month" }] })}
          onChange={(items) => edit({ allowances: items })}
        >
          {(allowance, editAllowance) => (
            <AllowanceFields allowance={allowance} catalogue={catalogue} edit={editAllowance} />
          )}
        </Rows>
      )}
    </DocumentForm>
  );
}

function FeeFields({ fee, currency, edit }: { fee: Fee; currency: string; edit(fields: Partial<Fee>): void }) {
  return (
    <>
      <TextField label="Fee ID" value={fee.id} onChange={(id) => edit({ id })} required />
      <TextField label="Display name" value={fee.name} hint="optional" onChange={(name) => edit({ name })} />
      {fee.tiers?.map((tier, index, tiers) => (
        <TextField
          label={`${currency} per seat ${tier.up_to ? `up to ${tier.up_to}` : "above that"} (${fee.model})`}
          format="decimal"
          value={tier.amount}
          onChange={(amount = "") =>
            edit({ tiers: tiers.map((other, at) => (at === index ? { ...tier, amount } : other)) })
          }
          required
        />
      )) ?? (
        <TextField
          label={`Amount in ${currency}`}
          format="decimal"
          value={fee.amount}
          onChange={(amount) => edit({ amount })}
          required
        />
      )}
      <ChoiceField
        label="Period"
        value={fee.period}
        of={Object.entries(PERIODS)}
        onChange={(period) => edit({ period })}
      />
      <ChoiceField
        label="Billed"
        value={fee.in ?? "arrears"}
        of={[
          ["advance", "In advance"],
          ["arrears", "In arrears"],
        ]}
        onChange={(timing) => edit({ in: timing })}
      />
      {fee.per_seat && !fee.tiers && (
        <TextField
          label="Free seats"
          format="decimal"
          value={fee.free_seats}
          hint="0"
          onChange={(free_seats) => edit({ free_seats })}
        />
      )}
      {!fee.tiers && (
        <CheckField
          label="Per seat"
          checked={fee.per_seat}
          onChange={(isPerSeat) => edit({ per_seat: isPerSeat || undefined, free_seats: undefined })}
        />
      )}
    </>
  );
}

function AllowanceFields(props: {
  allowance: Allowance;
  catalogue: Catalogue;
  edit(fields: Partial<Allowance>): void;
}) {
  const { allowance, edit } = props;
  const skus = (props.catalogue.skus ?? []).map(({ id, unit }): [string, string] => [id, `${id} (${unit})`]);
  return (
    <>
      {allowance.skus?.length ? (
        <TextField label="SKUs" value={allowance.skus.join(", ")} onChange={() => {}} disabled />
      ) : (
        <ChoiceField
          label="SKU"
          value={allowance.id}
          of={[["", "Select a SKU"], ...skus]}
          onChange={(id) => edit({ id })}
          required
        />
      )}
      <TextField
        label="Included units"
        format="decimal"
        value={allowance.units}
        onChange={(units) => edit({ units })}
        required
      />
      <ChoiceField
        label="Period"
        value={allowance.period ?? "month"}
        of={Object.entries(PERIODS)}
        onChange={(period) => edit({ period })}
      />
      <CheckField
        label="Per seat"
        checked={allowance.per_seat}
        onChange={(isPerSeat) => edit({ per_seat: isPerSeat || undefined })}
      />
    </>
  );
}

function tieredCharge({ model, tiers = [] }: Fee, seats: number): string {
  const charges = tiers.map(({ up_to, amount }, index) => {
    const [above, last] = [Number(tiers[index - 1]?.up_to ?? 0), Number(up_to ?? Infinity)];
    if (seats <= above) return "0";
    if (model === "volume") return seats <= last ? times(amount, String(seats)) : "0";
    return times(amount, (Math.min(seats, last) - above).toFixed(6));
  });
  return sum(charges);
}

/** The sum of a plan's fees of one period, for a number of seats. */
function feeTotal(plan: Plan, period: string, seats: number): string {
  const charge = (fee: Fee) => {
    if (fee.amount === undefined) return tieredCharge(fee, seats);
    if (!fee.per_seat) return fee.amount;
    const paidSeats = sum([String(seats), `-${fee.free_seats ?? 0}`]);
    return exact(paidSeats) > 0n ? times(fee.amount, paidSeats) : "0";
  };
  return sum((plan.fees ?? []).filter((fee) => fee.period === period).map(charge));
}

/** The effect on actual usage is zero for a plan without subscribers, so this shows what a subscriber would pay. */
function FeeTotals({ before, after, currency }: { before?: Plan; after: Plan; currency: string }) {
  const fees = [...(before?.fees ?? []), ...(after.fees ?? [])];
  const rows = Object.keys(PERIODS).flatMap((period) => {
    const own = fees.filter((fee) => fee.period === period);
    if (own.some((fee) => fee.per_seat)) return EXAMPLE_SEATS.map((seats) => ({ period, seats }));
    return own.length ? [{ period, seats: 0 }] : [];
  });
  const total = (plan: Plan) => (row: (typeof rows)[number]) =>
    amountIn(feeTotal(plan, row.period, row.seats), currency);
  return (
    <Card title="Fees before discounts and tax">
      <Table
        label="Fee totals"
        rows={rows}
        empty="This plan has no fees."
        columns={[
          { name: "Period", cell: (row) => PERIODS[row.period] },
          rows.some((row) => row.seats) && { name: "Seats", as: "number", cell: (row) => row.seats || "any" },
          !!before && { name: "Current", as: "number", cell: total(before) },
          { name: "Proposed", as: "number strong", cell: total(after) },
        ]}
      />
    </Card>
  );
}
