// Queries about one customer.

import type { AllowanceRow, Api, BillDetail, BillSummary, UsageWindow } from "./api.js";
import { sum, type Decimal } from "./values.js";

/** The bills that will be issued if no more usage arrives, one for each payer and currency. */
export class Estimate {
  constructor(readonly bills: BillDetail[]) {}

  /** The total payable amount of the bills. */
  get payable(): Decimal {
    if (new Set(this.bills.map((bill) => bill.currency)).size > 1) {
      throw new RangeError("the bills are in several currencies; read the amount of each item in `bills` instead");
    }
    return sum(this.bills.map((bill) => bill.payable));
  }
}

/** A handle for a customer. Its queries include all usage that has been flushed. */
export class Customer {
  readonly #api: Api;

  constructor(
    api: Api,
    readonly id: string,
  ) {
    this.#api = api;
  }

  /** Estimates the bills of a cycle such as "2026-09". The default is the oldest open cycle. */
  async estimate(options: { cycle?: string; payer?: string } = {}): Promise<Estimate> {
    const { bills } = await this.#api.billsEstimate(this.id, options);
    return new Estimate(bills.flatMap((bill) => bill.detail ?? []));
  }

  /** Returns this month's remaining free units of a SKU, and the remaining credits and prepayments. */
  async allowance(sku?: string): Promise<AllowanceRow[]> {
    return (await this.#api.billsAllowance(this.id, { sku })).allowances;
  }

  /** Returns the usage of a meter. */
  async usage(meter: string, query: Omit<Parameters<Api["billsQueryUsage"]>[1], "meter"> = {}): Promise<UsageWindow[]> {
    return (await this.#api.billsQueryUsage(this.id, { ...query, meter })).rows;
  }

  /** Returns all issued bills, newest cycle first. */
  async bills(): Promise<BillSummary[]> {
    const bills: BillSummary[] = [];
    let token: string | undefined;
    do {
      const page = await this.#api.billsList(this.id, { page_token: token });
      bills.push(...page.bills);
      token = page.next_page_token;
    } while (token);
    return bills;
  }
}
