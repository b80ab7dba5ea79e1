// The calls about one customer.

import type {
  AddAccountReply,
  AllowanceReply,
  AllowanceRow,
  Api,
  Bill,
  BillDetail,
  BillSummary,
  Checkout,
  CustomerProfile,
  EndCustomerReply,
  GrantReply,
  QueryCostsReply,
  RemovalReply,
  SubscriptionPhase,
  SubscriptionReply,
  SubscriptionSummary,
  UsageWindow,
} from "./api.js";
import { Unavailable } from "./errors.js";
import type { Logger } from "./log.js";
import { sum, type Decimal, type Quantity } from "./values.js";

/** The options of a call about a customer, without those that a method takes by position. */
type Options<Name extends keyof Api, Positional extends string = never> = Omit<
  NonNullable<Parameters<Api[Name]>[1]>,
  Positional
>;

type SubscriptionRequest = Parameters<Api["billsChangeSubscription"]>[2];

/** The options of every subscription change, and some `Fields` of the request. */
export type SubscriptionOptions<Fields extends keyof SubscriptionRequest = never> = {
  /** The id of the subscription. The default is "main". */
  id?: string;
  /** The day of the change, such as "2026-09-11". The default is today. */
  on?: string;
} & Pick<SubscriptionRequest, Fields | "dry_run" | "expect" | "after_payment">;

/** Omitted fields keep their values, and an empty value removes one. */
export interface ProfileChanges extends Options<"profilesUpdate"> {
  /** The whole postal address, in up to 8 lines. */
  address?: string[];
  metadata?: Record<string, string | null>;
}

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
  readonly #logger: Logger;

  constructor(
    api: Api,
    readonly id: string,
    logger: Logger = console,
  ) {
    this.#logger = logger;
    this.#api = api;
  }

  /** Returns the customer's legal and contact details. */
  profile(): Promise<CustomerProfile> {
    return this.#api.profilesShow(this.id);
  }

  /**
   * Returns the URL of the customer's own page, valid for an hour by default. Create one for each visit. Every link can
   * read bills, pay them and replace the card. `allow` adds changes that the catalogue's `self_service` offers.
   * `records` shows the customer's records in the usage archive, with all their properties.
   */
  async link(
    options: { allow?: ("credits" | "plans" | "cancel" | "offers" | "address" | "records")[]; minutes?: number } = {},
  ): Promise<string> {
    return (await this.#api.selfServiceCreateSession(this.id, options)).url;
  }

  /** Changes the profile, starting with the next bill. */
  async updateProfile(changes: ProfileChanges): Promise<CustomerProfile> {
    const address = changes.address?.length === 0 ? [""] : changes.address;
    const entries = Object.entries(changes.metadata ?? {}).map(([key, value]) => [key, value === null ? "" : value]);
    const reply = await this.#api.profilesUpdate(this.id, {
      ...changes,
      address,
      metadata: Object.fromEntries(entries),
    });
    reply.warnings.forEach((warning) => this.#logger.warn(warning));
    return reply.profile!;
  }

  /**
   * Subscribes to a plan. `at_once: false` defers advance fees to the cycle's bill. An add-on has an `id` of its own,
   * and ends with the subscription that `parent` names.
   */
  subscribe(
    plan: string,
    options: SubscriptionOptions<"seats" | "account" | "trial_until" | "at_once" | "parent"> = {},
  ): Promise<SubscriptionReply> {
    return this.#change("start", { ...options, plan });
  }

  /**
   * Changes the plan or the seats. By default, an upgrade is prorated and a downgrade awaits the next period.
   * `trial_until` starts, extends or shortens a trial. It is the first paid day, or "now".
   */
  changeSubscription(
    options: SubscriptionOptions<"plan" | "seats" | "settle" | "trial_until">,
  ): Promise<SubscriptionReply> {
    return this.#change("change", options);
  }

  /** Cancels at the end of the period or, with `settle: "time"`, as soon as the plan's notice period is over. */
  cancelSubscription(options: SubscriptionOptions<"settle"> = {}): Promise<SubscriptionReply> {
    return this.#change("cancel", options);
  }

  /** Returns a subscription's plan, status and renewal date as of today, if there is one with this id. */
  async subscription(id = "main"): Promise<SubscriptionSummary | undefined> {
    const { subscriptions } = await this.#api.billsListSubscriptions(this.id);
    return subscriptions?.find((summary) => summary.id === id);
  }

  /** Returns the plan, seats and status of each subscription over time. */
  async subscriptions(): Promise<SubscriptionPhase[]> {
    return (await this.#api.billsListSubscriptions(this.id)).phases;
  }

  /** Grants a credit, once for each `id`. It pays for charges until it is used up, or expires after `months`. */
  async grantCredit(
    amount: Quantity,
    options: Options<"amendmentsGrantCredit", "amount"> & { id: string },
  ): Promise<GrantReply> {
    return this.#api.amendmentsGrantCredit(this.id, { ...withId(options), amount });
  }

  /** Takes `percent` or `amount` off this cycle, off several `months` or `forever`, once for each `id`. */
  async grantCoupon(options: Options<"amendmentsGrantCoupon"> & { id: string }): Promise<GrantReply> {
    return this.#api.amendmentsGrantCoupon(this.id, withId(options));
  }

  /** Ends a credit or a coupon. `until` is the first cycle without it, and defaults to the next one. */
  endGrant(id: string, options: { until?: string } = {}): Promise<GrantReply> {
    return this.#api.amendmentsEndGrant(this.id, id, options);
  }

  /** Adds to the customer's prepayment or sells it a first one, once for each `id`. */
  async topUp(amount: Quantity, options: Options<"amendmentsTopUp", "amount"> & { id: string }): Promise<GrantReply> {
    return this.#api.amendmentsTopUp(this.id, { ...withId(options), amount });
  }

  /** Buys `amount` whenever the prepaid balance is `below` a threshold, at most `limit` times in a cycle. */
  setAutoTopUp(amount: Quantity, options: Options<"amendmentsSetAutoTopUp", "amount">): Promise<GrantReply> {
    return this.#api.amendmentsSetAutoTopUp(this.id, { ...options, amount });
  }

  /** Stops automatic top-ups. The balance remains. */
  stopAutoTopUp(options: Options<"amendmentsStopAutoTopUp"> = {}): Promise<GrantReply> {
    return this.#api.amendmentsStopAutoTopUp(this.id, options);
  }

  /** Adds an account, whose usage is billed to this customer. */
  addAccount(id: string, options: Options<"amendmentsAddAccount", "id"> = {}): Promise<AddAccountReply> {
    return this.#api.amendmentsAddAccount(this.id, { ...options, id });
  }

  /** Raises the event "signal.raised" whenever the credits and prepayments that are left fall below an amount. */
  async setLowBalanceAlert(below: Quantity): Promise<void> {
    await this.#api.eventsPutWatch(this.id, "low-balance", { kind: "low_balance", amount: below });
  }

  /** Returns the payment provider's page on which the customer saves a card and, with `pay`, pays its open bills. */
  checkout(returnUrl: string, { pay = false }: { pay?: boolean } = {}): Promise<Checkout> {
    return this.#api.collectionCreateCheckout(this.id, this.id, { purpose: pay ? "pay" : "save", return_url: returnUrl });
  }

  /**
   * Ends the customer and issues its final bills. `on` is the first day without service, and defaults to now. An end
   * that makes later years of a commitment due is rejected with the amount, unless you `confirm` it.
   */
  end(on?: string, { confirm }: { confirm?: boolean } = {}): Promise<EndCustomerReply> {
    return this.#api.offboardingEnd(this.id, { on, confirm });
  }

  /** Withdraws an end that is scheduled for a later day. */
  withdrawEnd(): Promise<EndCustomerReply> {
    return this.#api.offboardingEnd(this.id, { withdraw: true });
  }

  /** Deletes a customer that has no usage, bills or payments. */
  delete(): Promise<RemovalReply> {
    return this.#api.offboardingDelete(this.id);
  }

  /** Erases the personal data of a customer that has ended. The result lists the data that remains. */
  erase(): Promise<RemovalReply> {
    return this.#api.offboardingErase(this.id);
  }

  /** Estimates the bills of a cycle such as "2026-09" or "current". The default is the oldest open cycle. */
  async estimate(options: { cycle?: string; payer?: string } = {}): Promise<Estimate> {
    const { bills } = await this.#api.billsEstimate(this.id, options);
    return new Estimate(bills.flatMap((bill) => bill.detail ?? []));
  }

  /** Returns this month's remaining free units of a SKU, and the remaining credits and prepayments. */
  async allowance(sku?: string): Promise<AllowanceRow[]> {
    return (await this.#api.billsAllowance(this.id, { sku })).allowances;
  }

  /** Returns the current plans, features, balances, caps and holds, of one account or of all. */
  entitlements(account?: string): Promise<AllowanceReply> {
    return this.#api.billsAllowance(this.id, { account });
  }

  /** Returns the usage of a meter. */
  async usage(meter: string, query: Omit<Parameters<Api["billsQueryUsage"]>[1], "meter"> = {}): Promise<UsageWindow[]> {
    return (await this.#api.billsQueryUsage(this.id, { ...query, meter })).rows;
  }

  /** Divides a cycle's usage charges by day and by dimensions like "attribute:model". The default is this cycle. */
  costs(query: Options<"costsQuery"> = {}): Promise<QueryCostsReply> {
    return this.#api.costsQuery(this.id, query);
  }

  /** Returns all issued bills, newest cycle first. */
  async bills(): Promise<BillSummary[]> {
    return this.invoices();
  }

  /** Returns the issued invoices and credit notes, newest cycle first. */
  async invoices(options: { cycle?: string; payer?: string } = {}): Promise<BillSummary[]> {
    const bills: BillSummary[] = [];
    let token: string | undefined;
    do {
      const page = await this.#api.billsList(this.id, { ...options, page_token: token });
      bills.push(...page.bills);
      token = page.next_page_token;
    } while (token);
    return bills;
  }

  /** Bills a cycle's unbilled charges now, with one invoice per payer. The default is the oldest open cycle. */
  async issueInvoices(cycle?: string): Promise<BillSummary[]> {
    if (cycle === undefined) {
      const { customers } = await this.#api.documentsShowCustomer(this.id, { page_size: 1 });
      const open = customers[0]?.cycles.find((own) => own.state !== "issued");
      return open ? this.issueInvoices(open.cycle) : [];
    }
    const { state, bills } = await this.#api.billsIssue(this.id, cycle);
    if (state !== "closing") return bills;
    throw new Unavailable(202, "OUTCOME_UNKNOWN", "the invoices are still being computed; see invoices()");
  }

  /** Returns an invoice or credit note. Its lines and totals are in `detail`. */
  async invoice(number: string): Promise<Bill> {
    return (await this.#api.billsShow(this.id, number)).bills[0]!;
  }

  /** Returns an invoice or credit note as a PDF. With `facturX`, the call fails if it would lack Factur-X data. */
  invoicePdf(number: string, { facturX = false }: { facturX?: boolean } = {}): Promise<Uint8Array> {
    return this.#api.billsPrint(this.id, number, facturX ? "factur-x" : "pdf", "application/pdf");
  }

  /** Returns an invoice or credit note as an e-invoice. `xml` is UBL in the payer's profile. */
  invoiceXml(
    number: string,
    syntax: "ubl" | "cii" | "peppol" | "xrechnung" | "xrechnung-cii" | "xml" = "ubl",
  ): Promise<Uint8Array> {
    return this.#api.billsPrint(this.id, number, syntax, "application/xml");
  }

  async #change(
    action: string,
    { id = "main", on, ...fields }: SubscriptionOptions<"plan">,
  ): Promise<SubscriptionReply> {
    return this.#api.billsChangeSubscription(this.id, id, { from: on, ...fields, action });
  }
}

/** The node would replace a missing id with the random idempotency key. */
function withId<Grant extends { id: string }>(grant: Grant): Grant {
  if ((grant?.id ?? "") !== "") return grant;
  throw new TypeError("a grant needs an `id`, such as an order number, so that a repeated call grants nothing");
}
