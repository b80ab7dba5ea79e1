// The first page that a customer sees. It shows only the changes that the catalogue and the link allow.
import { useState } from "preact/hooks";
import { call } from "../api";
import { CheckoutResult } from "../collection/checkout";
import { Offer, Offers } from "../confirm";
import { useLoad } from "../hooks";
import { monthAfter, thisMonth } from "../numbers";
import { Allowances, BillList, Plans, SoFar, useAllowances, useSubscriptions } from "../pages/account";
import { hasBooks, isOpen, isOwed, OpenBills, type Payer, Statement, usePayers } from "../pages/books";
import { Failure, Loaded, Page } from "../ui";
import { BuyCredits } from "./credits";
import { BillingAddress, PaymentMethods } from "./details";
import { Marketplace } from "./marketplace";
import { PlanButtons } from "./plan";
import { Summary } from "./summary";

const owes = (payer: Payer) => payer.items.some((item) => isOwed(item) && isOpen(item));

export function Overview({ customer, name }: { customer: string; name: string }) {
  const [revision, setRevision] = useState(0);
  const refresh = () => setRevision((last) => last + 1);
  const books = usePayers(customer, revision);
  const plans = useSubscriptions(customer, revision);
  const left = useAllowances(customer, revision);
  const offered = useLoad(() => call("SelfService.ListChoices", { customer }), [customer], 15, revision);
  const hasCheckout = !!useLoad(() => call("Collection.GetCollectionSettings"), []).value?.checkout;

  const [payers, choices] = [books.value?.filter(hasBooks) ?? [], offered.value];
  const [subscriptions, sells] = [plans.value?.subscriptions ?? [], choices?.credits.length ? choices.currency : ""];
  const buyCredits = choices && sells && (
    <Offer needs="SelfService.BuyCredits" label="Buy credit…" title="Buy credit" tone="primary">
      <BuyCredits customer={customer} choices={choices} payers={payers} />
    </Offer>
  );
  const openBills = (payer: Payer) => <OpenBills key={payer.payer} payer={payer} hasCheckout={hasCheckout} />;
  return (
    <Offers onClose={refresh}>
      <Page title={name} actions={buyCredits}>
        <CheckoutResult customer={customer} onComplete={refresh} />
        <Failure of={books.problem ?? offered.problem} />
        <Loaded state={plans}>
          {() => (
            <Summary
              subscriptions={subscriptions}
              payers={payers}
              allowances={left.value?.allowances ?? []}
              sells={sells}
            />
          )}
        </Loaded>
        {payers.filter(owes).map(openBills)}
        <div class="columns">
          <div class="stack">
            {(subscriptions.length > 0 || !!choices?.plans.length) && (
              <Plans
                state={plans}
                actions={
                  choices && (
                    <PlanButtons customer={customer} choices={choices} subscriptions={subscriptions} payers={payers} />
                  )
                }
              />
            )}
            <Allowances of={left.value} />
          </div>
          <div class="stack">
            {payers.map((payer) => (
              <PaymentMethods key={payer.payer} payer={payer} hasCheckout={hasCheckout} />
            ))}
            {choices?.address && <BillingAddress customer={customer} address={choices.address} />}
            {!!choices?.offers.length && <Marketplace customer={customer} choices={choices} />}
          </div>
        </div>
        <SoFar customer={customer} cycles={[monthAfter(thisMonth(), -1), thisMonth()]} revision={revision} />
        <BillList customer={customer} revision={revision} />
        {payers.filter((payer) => !owes(payer)).map(openBills)}
        {payers.map((payer) => (
          <Statement key={payer.payer} payer={payer} />
        ))}
      </Page>
    </Offers>
  );
}
