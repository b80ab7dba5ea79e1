// The parts of a catalogue document that the forms read. Documents have more fields, which the forms must keep.
import { call } from "../api";

export type Meter = { id: string; service: string; usage_type: string; operation?: string; region?: string };

export type Sku = {
  id: string;
  name?: string;
  match: object;
  unit: string;
  convert?: { divide?: string };
  rate?: string;
  price?: string;
};

export type Tier = { up_to?: string; rate?: string; flat?: string };

export type Price = {
  id: string;
  model: string;
  rate?: string;
  tiers?: Tier[];
  bound?: string;
  changes?: { from: string; rate?: string; tiers?: Tier[] }[];
  reached_by?: unknown[];
};

export type Fee = {
  id: string;
  name?: string;
  amount?: string;
  model?: string;
  tiers?: { up_to?: string; amount: string }[];
  period: string;
  in?: string;
  per_seat?: boolean;
  free_seats?: string;
};

export type Allowance = {
  id: string;
  units: string;
  skus?: string[];
  period?: string;
  per_seat?: boolean;
};

export type Plan = {
  kind: "Plan";
  name: string;
  catalogue: string;
  effective: string;
  for?: string;
  trial_days?: number | string;
  notice_days?: number | string;
  fees?: Fee[];
  allowances?: Allowance[];
  prices?: Price[];
};

export type Catalogue = {
  kind: "Catalogue";
  name: string;
  currency: string;
  effective: string;
  not_for?: string[];
  meters?: Meter[];
  skus?: Sku[];
  prices?: Price[];
  plans?: Plan[];
};

/** The newest version of a catalogue. */
export async function readCatalogue(name: string) {
  const reply = await call("Documents.ShowCatalogue", { name });
  return { catalogue: reply.document as Catalogue, etag: reply.etag };
}

/** The latest version of each plan. A catalogue lists the versions of a plan oldest first. */
export const latestPlans = (catalogue: Catalogue) => [
  ...new Map(catalogue.plans?.map((plan) => [plan.name, plan])).values(),
];
