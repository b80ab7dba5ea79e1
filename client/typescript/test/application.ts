// An application that uses the installed package against a real node. package.test.mjs compiles and runs it.

import { Reckoner, ReckonerError, type Refusal, type UsageWindow } from "reckoner";

const PRICES = `
currency: USD
effective: 2024-09
meters:
  - { id: calls, service: api, usage_type: calls, scale: 1, attributes: [model] }
skus:
  - { id: calls, match: { usage_type: calls }, unit: call, rate: "0.5" }
pools:
  - { id: free, units: "100", skus: [calls] }
`;

export async function bill() {
  const refusals: Refusal[] = [];
  const reckoner = new Reckoner({ producer: "shop", onRefused: (refusal) => refusals.push(refusal) });
  await reckoner.api.documentsPutCatalogue("shop", PRICES);
  const cycles = { first: "2024-09", close: "manual" };
  const customer = await reckoner.signup("hooli", { catalogue: "shop", accounts: ["web"], cycles });

  const time = new Date("2024-09-03T10:00:00Z");
  for (let at = 0; at < 1_200; at++) reckoner.record("calls", "web", "0.1", { time, attributes: { model: "small" } });
  for (let at = 0; at < 2; at++) {
    reckoner.record("calls", "web", 7n, { id: "once", time, attributes: { model: "large" } });
    await reckoner.flush();
  }
  reckoner.record("cals", "web", 1, { time });
  await reckoner.close();

  const query = { from: "2024-09-01", to: "2024-10-01", group_by: ["attribute:model"] };
  const rows: UsageWindow[] = await customer.usage("calls", query);
  const unknown: unknown = await reckoner.api.billsList("nobody").catch((error: unknown) => error);
  return {
    usage: Object.fromEntries(rows.map((row) => [row.attributes[0].value, row.quantity])),
    payable: (await customer.estimate()).payable,
    granted: (await customer.allowance("calls")).map((row) => row.granted),
    bills: await customer.bills(),
    refusals: refusals.map((refusal) => [refusal.event.type, refusal.reason]),
    unknown: unknown instanceof ReckonerError && unknown.reason,
  };
}

/** Takes a customer from sign-up to erasure, under the prices of examples/saas. */
export async function manage() {
  const reckoner = new Reckoner();
  const details = { catalogue: "saas", name: "Müller AG", address: ["Weg 1"], metadata: { crm: "7", tier: "a" } };
  const customer = await reckoner.signup("c-17", details);
  const { address, metadata } = await customer.updateProfile({ address: [], metadata: { crm: null } });
  const found = (await reckoner.searchCustomers("muller")).map((own) => own.customer);
  await customer.subscribe("starter");
  await customer.changeSubscription({ plan: "team", seats: 3 });
  await Promise.all([
    customer.grantCredit(20, { id: "outage" }),
    customer.grantCoupon({ id: "launch", percent: 25, months: 3 }),
    customer.addAccount("c-17-eu"),
  ]);
  await customer.issueInvoices();
  // The fee is invoiced at once, and later invoices adjust it.
  const invoices = await Promise.all((await customer.invoices()).map(({ number }) => customer.invoice(number)));
  const payable = invoices.reduce((sum, { detail }) => sum + Number(detail?.payable), 0).toFixed(2);
  const replies = [
    await customer.cancelSubscription(),
    await customer.topUp("99.50", { id: "order" }),
    await customer.setAutoTopUp(50, { below: 1 }),
    await customer.stopAutoTopUp(),
    await (await reckoner.signup("typo", details)).delete(),
  ];
  const idle = await reckoner.signup("idle", details);
  const verdicts = [...replies.map((own) => own.verdict), (await idle.end()).state, (await idle.erase()).verdict];
  return { address, metadata, found, payable, verdicts, erasedName: (await idle.profile()).name };
}

/** The reason why a call with this token fails, or "ok". */
export function tryToken(token: string): Promise<string> {
  return new Reckoner({ token, patienceMs: 0 }).api.accessWhoAmI().then(
    () => "ok",
    (error: ReckonerError) => error.detail,
  );
}

// @ts-expect-error The declarations must not decay to `any`: a usage query needs a meter.
export const withoutMeter = (reckoner: Reckoner) => reckoner.api.billsQueryUsage("hooli", {});
