// Turns the fields of the price form into the next catalogue version. Everything else in the catalogue stays as it is.
import { type Fields, Problem } from "../api";
import { exact } from "../numbers";
import type { Catalogue, Meter, Price, Sku, Tier } from "./catalogue";

export const MODELS: Record<string, string> = {
  per_unit: "Flat rate per unit",
  graduated: "Graduated tiers: each unit at its tier's rate",
  volume: "Volume tiers: all units at the rate reached",
};

export type PriceDraft = {
  effective: string;
  /** A first day, which replaces `effective`. */
  day?: string;
  model: string;
  rate?: string;
  tiers: Tier[];
  /** Whether the other SKUs that share the price change too. */
  changesShared: boolean;
};

export type SkuDraft = {
  id?: string;
  name?: string;
  unit?: string;
  /** The number of metered units in one priced unit. */
  divide?: string;
  /** The ID of an existing meter, or `NEW_METER`. */
  meter: string;
  service?: string;
  usage_type?: string;
};

/** No meter has this ID, because IDs cannot contain spaces. */
export const NEW_METER = "new meter";

export const priceOf = (catalogue: Catalogue, sku: Sku): Price =>
  catalogue.prices?.find((price) => price.id === sku.price) ?? { id: sku.id, model: "per_unit", rate: sku.rate };

/** Tiers reached by other meters would override what the form shows. */
export const isEditable = (price: Price) => price.model in MODELS && !price.reached_by?.length;

/** The IDs of the other SKUs that have the same price. */
export const sharersOf = (catalogue: Catalogue, sku: Sku) =>
  (catalogue.skus ?? []).filter((other) => other !== sku && sku.price && other.price === sku.price).map(({ id }) => id);

export function draftOf(price: Price | undefined, effective: string): PriceDraft {
  const model = price?.model ?? "per_unit";
  const { rate, tiers } = price?.changes?.at(-1) ?? price ?? {};
  return { effective, model, rate: rate ?? tiers?.[0].rate, tiers: tiers ?? [{ rate }, {}], changesShared: false };
}

function checkedTiers(tiers: Tier[]): Tier[] {
  const bounds = ["0", ...tiers.slice(0, -1).map((tier) => tier.up_to ?? "0")];
  const wrong = bounds.findIndex((bound, index) => index > 0 && exact(bound) <= exact(bounds[index - 1]));
  if (wrong > 0) throw new Problem(`the upper bound of tier ${wrong} must be above ${bounds[wrong - 1]}`);
  const empty = tiers.findIndex((tier) => !tier.rate && !tier.flat);
  if (empty >= 0) throw new Problem(`tier ${empty + 1} needs a rate or a flat fee; enter 0 if its units are free`);
  return tiers.with(-1, { ...tiers.at(-1), up_to: undefined });
}

/** A SKU with its own `rate` also occupies a price ID. */
function unusedPriceId({ prices = [], skus = [] }: Catalogue, sku: Sku): string {
  const taken = new Set([...prices, ...skus.filter((other) => other !== sku && other.rate)].map(({ id }) => id));
  let id = sku.id;
  for (let suffix = 2; taken.has(id); suffix++) id = `${sku.id}-${suffix}`;
  return id;
}

/** The catalogue with a new price for one of its SKUs. */
export function withPrice(catalogue: Catalogue, skuId: string, draft: PriceDraft): Catalogue {
  const { skus = [], prices = [] } = catalogue;
  const sku = skus.find(({ id }) => id === skuId);
  if (!sku) throw new Problem(`catalogue ${catalogue.name} no longer has the SKU ${skuId}`);
  const old = priceOf(catalogue, sku);
  if (!isEditable(old)) throw new Problem(`the price of ${skuId} can now be changed only in the YAML editor`);

  const next = { ...catalogue, effective: draft.effective };
  const skusWith = (fields: Partial<Sku>) => skus.with(skus.indexOf(sku), { ...sku, ...fields });
  const isFlat = draft.model === "per_unit";
  if (isFlat && !sku.price) return { ...next, skus: skusWith({ rate: draft.rate }) };

  const price: Price = isFlat
    ? { ...old, model: draft.model, rate: draft.rate, tiers: undefined, bound: undefined, changes: undefined }
    : { ...old, model: draft.model, rate: undefined, tiers: checkedTiers(draft.tiers), changes: undefined };
  if (sku.price && (draft.changesShared || !sharersOf(catalogue, sku).length)) {
    return { ...next, prices: prices.with(prices.indexOf(old), price) };
  }

  // A deep copy, because YAML would write an object that two prices share as an alias.
  const id = unusedPriceId(catalogue, sku);
  return {
    ...next,
    skus: skusWith({ rate: undefined, price: id }),
    prices: [...prices, structuredClone({ ...price, id })],
  };
}

/** The request for a price that has or gets a dated change. The node chooses the catalogue versions for it. */
export function priceChangeOf(catalogue: Catalogue, sku: Sku, draft: PriceDraft): Fields | undefined {
  const price = priceOf(catalogue, sku);
  if (!draft.day && !price.changes?.length) return undefined;
  if (draft.model !== price.model)
    throw new Problem("a price with dated changes keeps its charge model; to change the model, use the YAML editor");
  const amounts = price.model === "per_unit" ? { rate: draft.rate } : { tiers: checkedTiers(draft.tiers) };
  return {
    name: catalogue.name,
    sku: draft.changesShared ? price.id : sku.id,
    from: draft.day ?? draft.effective,
    ...amounts,
  };
}

/** The catalogue with a further SKU, which has no price yet, and with its meter if that is new. */
export function withSku(catalogue: Catalogue, draft: SkuDraft): Catalogue {
  const { id = "", name, unit = "", divide } = draft;
  const { skus = [], meters = [] } = catalogue;
  if (skus.some((sku) => sku.id === id)) throw new Problem(`the SKU ${id} already exists; choose another ID`);

  const existing = meters.find((meter) => meter.id === draft.meter);
  if (!existing && meters.some((meter) => meter.id === id)) {
    throw new Problem(`a meter with the ID ${id} already exists; select that meter, or choose another SKU ID`);
  }
  const added = { id, service: draft.service ?? "", usage_type: draft.usage_type ?? "", bucket: "day" };
  const meter: Meter = existing ?? added;
  const { service, usage_type, operation, region } = meter;
  const convert = divide && exact(divide) !== exact("1") ? { divide } : undefined;
  return {
    ...catalogue,
    meters: existing ? meters : [...meters, meter],
    skus: [...skus, { id, name, match: { service, usage_type, operation, region }, unit, convert }],
  };
}
