// The form that adds a SKU or changes the price of one.
import { useState } from "preact/hooks";
import { Problem } from "../api";
import { link, type Query, useLoad } from "../hooks";
import { cycleOr, monthAfter, monthName, thisMonth } from "../numbers";
import { Loaded, Notice, Page, yamlOf } from "../ui";
import { type Catalogue, latestPlans, readCatalogue, type Sku } from "./catalogue";
import { CatalogueNotes } from "./catalogue-notes";
import { DocumentForm } from "./document-form";
import { CheckField, ChoiceField, Rows, TextField } from "./fields";
import {
  draftOf,
  isEditable,
  MODELS,
  NEW_METER,
  type PriceDraft,
  priceChangeOf,
  priceOf,
  sharersOf,
  type SkuDraft,
  withPrice,
  withSku,
} from "./price-draft";

export function PricePage({ query }: { query: Query }) {
  const { catalogue: name = "", sku: id } = query;
  const state = useLoad(() => readCatalogue(name), [name]);
  const form = ({ catalogue }: { catalogue: Catalogue }) => {
    const sku = catalogue.skus?.find((own) => own.id === id);
    if (id && !sku) return <Notice tone="bad">This catalogue has no SKU with the ID {id}.</Notice>;
    if (sku && !isEditable(priceOf(catalogue, sku))) {
      return (
        <Notice tone="quiet">
          This form edits flat rates, graduated tiers and volume tiers. This price has another charge model, or tiers
          that depend on other meters. <a href={link(["prices", "change"], { catalogue: name })}>Edit it as YAML.</a>
        </Notice>
      );
    }
    const cycle = cycleOr(query.cycle, monthAfter(thisMonth(), -1));
    return <PriceForm key={id} catalogue={catalogue} sku={sku} cycle={cycle} />;
  };
  return (
    <Page
      title={id ? `Change the price of ${id}` : "Add a SKU"}
      above={<a href={link(["prices"], { catalogue: name })}>Prices</a>}
      lead={`The change becomes a new version of catalogue ${name}. Preview its effect before you apply it.`}
    >
      <Loaded state={state}>{form}</Loaded>
    </Page>
  );
}

function PriceForm({ catalogue, sku, cycle }: { catalogue: Catalogue; sku?: Sku; cycle: string }) {
  // A version cannot take effect before the newest one, or in a closed month. Last month may still be open.
  const latest = (step: number) => [catalogue.effective, monthAfter(thisMonth(), step)].sort()[1];
  const months = Array.from({ length: 15 }, (_, step) => monthAfter(latest(-1), step));
  const [draft, setDraft] = useState(() => draftOf(sku && priceOf(catalogue, sku), latest(sku ? 1 : 0)));
  const [newSku, setNewSku] = useState<SkuDraft>({ meter: catalogue.meters?.length ? "" : NEW_METER });
  const edit = (fields: Partial<PriceDraft>) => setDraft({ ...draft, ...fields });

  const propose = async () => {
    const { catalogue: newest, etag } = await readCatalogue(catalogue.name);
    const current = newest.skus?.find(({ id }) => id === sku?.id);
    if (sku && current && JSON.stringify(priceOf(newest, current)) !== JSON.stringify(priceOf(catalogue, sku))) {
      throw new Problem(`the price of ${sku.id} has changed since you opened this form; reload the page`);
    }
    // The cluster keeps the plans of a catalogue that omits them.
    const before = { ...newest, plans: undefined };
    const after = withPrice(sku ? before : withSku(before, newSku), sku?.id ?? newSku.id!, draft);
    const priceChange = sku && priceChangeOf(catalogue, sku, draft);
    const notes = (
      <>
        {priceChange && (
          <Notice tone="quiet">
            The new price starts on {draft.day ?? "each customer's billing day"}. The figures apply it to a whole month.
          </Notice>
        )}
        <Notes catalogue={newest} sku={sku} cycle={cycle} />
      </>
    );
    return { text: yamlOf(after), before: priceChange ? undefined : before, etag, priceChange, notes };
  };

  const sharers = sku ? sharersOf(catalogue, sku) : [];
  const rateLabel = `Rate in ${catalogue.currency}`;
  return (
    <DocumentForm draft={JSON.stringify([draft, newSku])} cycle={cycle} propose={propose}>
      {sku ? (
        <p>
          <strong>{sku.name ?? sku.id}</strong> is priced per unit of “{sku.unit}”.
        </p>
      ) : (
        <SkuFields catalogue={catalogue} draft={newSku} onChange={setNewSku} />
      )}
      <ChoiceField
        label="Charge model"
        value={draft.model}
        of={Object.entries(MODELS)}
        onChange={(model) => edit({ model })}
      />
      {draft.model === "per_unit" ? (
        <TextField label={rateLabel} format="decimal" value={draft.rate} onChange={(rate) => edit({ rate })} required />
      ) : (
        <Rows
          noun="Tier"
          items={draft.tiers}
          least={1}
          onAdd={() => edit({ tiers: [...draft.tiers, {}] })}
          onChange={(tiers) => edit({ tiers })}
        >
          {(tier, editTier, index) => {
            const isLast = index === draft.tiers.length - 1;
            return (
              <>
                <TextField
                  label="Up to (units)"
                  format="decimal"
                  value={isLast ? "" : tier.up_to}
                  hint={isLast ? "no limit" : undefined}
                  disabled={isLast}
                  onChange={(up_to) => editTier({ up_to })}
                  required
                />
                <TextField
                  label={rateLabel}
                  format="decimal"
                  value={tier.rate}
                  onChange={(rate) => editTier({ rate })}
                />
                <TextField
                  label="Flat fee"
                  format="decimal"
                  value={tier.flat}
                  hint="none"
                  onChange={(flat) => editTier({ flat })}
                />
              </>
            );
          }}
        </Rows>
      )}
      {sharers.length > 0 && (
        <CheckField
          label={`Also change the SKUs that share this price: ${sharers.join(", ")}`}
          checked={draft.changesShared}
          onChange={(changesShared) => edit({ changesShared })}
        />
      )}
      <ChoiceField
        label="Effective from"
        value={draft.effective}
        of={months.map((month) => [month, monthName(month)])}
        onChange={(effective) => edit({ effective })}
      />
      {sku && <TextField label="Or from a day" format="date" value={draft.day} onChange={(day) => edit({ day })} />}
    </DocumentForm>
  );
}

function SkuFields(props: { catalogue: Catalogue; draft: SkuDraft; onChange(draft: SkuDraft): void }) {
  const bind = (field: keyof SkuDraft) => ({
    value: props.draft[field] ?? "",
    onChange: (value: string | undefined) => props.onChange({ ...props.draft, [field]: value }),
  });
  const meters = (props.catalogue.meters ?? []).map(({ id, service, usage_type }): [string, string] => [
    id,
    `${id} (${service}, ${usage_type})`,
  ]);
  return (
    <>
      <div class="pair">
        <TextField label="SKU ID" {...bind("id")} required />
        <TextField label="Display name" {...bind("name")} hint="optional" />
      </div>
      <ChoiceField
        label="Meter"
        {...bind("meter")}
        of={[["", "Select a meter"], ...meters, [NEW_METER, "New meter that sums usage by day"]]}
        required
      />
      {props.draft.meter === NEW_METER && (
        <div class="pair">
          <TextField label="Service of the usage records" {...bind("service")} required />
          <TextField label="Usage type of the usage records" {...bind("usage_type")} required />
        </div>
      )}
      <div class="pair">
        <TextField label="Priced unit" {...bind("unit")} hint="such as GB" required />
        <TextField label="Metered units in one priced unit" format="decimal" {...bind("divide")} hint="1" />
      </div>
    </>
  );
}

/** Reasons why the effect may differ from what the user expects. */
function Notes({ catalogue, sku, cycle }: { catalogue: Catalogue; sku?: Sku; cycle: string }) {
  const overriding = latestPlans(catalogue).filter((plan) => plan.prices?.some(({ id }) => id === sku?.id));
  return (
    <>
      <CatalogueNotes catalogue={catalogue} cycle={cycle} />
      {overriding.length > 0 && (
        <Notice tone="quiet">
          These plans have their own price for this SKU, which does not change:{" "}
          {overriding.map((plan) => plan.name).join(", ")}.
        </Notice>
      )}
    </>
  );
}
