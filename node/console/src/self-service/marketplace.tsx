// The sellers' public offers that a customer can accept.
import { call, type Schemas } from "../api";
import { Offer } from "../confirm";
import { amountIn, exact, number, times } from "../numbers";
import { Badge, Card, Form, labelOf, Notice, Table } from "../ui";

type SellerOffer = Schemas["SellerOffer"];

export function Marketplace({ customer, choices }: { customer: string; choices: Schemas["SelfServiceChoices"] }) {
  const subscribe = ({ service, name, prices }: SellerOffer) => {
    const accept = async () => {
      await call("SelfService.AcceptOffer", { customer, service });
      return <Notice tone="good">You have subscribed to {name}.</Notice>;
    };
    return (
      <Offer needs="SelfService.AcceptOffer" label="Subscribe…" title={`Subscribe to ${name}`}>
        <Form submit="Subscribe" action={accept}>
          <Table
            label="Prices"
            rows={prices}
            empty="This service has no usage prices."
            columns={[
              { name: "Usage", as: "prose", cell: (price) => price.name },
              { name: "List price", as: "prose", cell: (price) => <Price of={price} currency={choices.currency} /> },
            ]}
          />
          <p>Your usage of {name} will appear on your bills, plus any tax. Credit does not pay for it.</p>
        </Form>
      </Offer>
    );
  };
  return (
    <Card title="Marketplace">
      <Table
        label="Offers"
        rows={choices.offers}
        columns={[
          { name: "Service", as: "prose", cell: (offer) => offer.name },
          {
            name: "Subscription",
            as: "number",
            cell: (offer) => (offer.accepted ? <Badge tone="good">subscribed</Badge> : subscribe(offer)),
          },
        ]}
      />
    </Card>
  );
}

function Price({ of: { model, unit, tiers }, currency }: { of: Schemas["OfferPrice"]; currency: string }) {
  if (model === "dynamic") return <>Set by the seller for each use</>;
  const rateText = (rate: string) =>
    model.endsWith("percentage") ? `${number(times(rate, "100"))}\u00a0%` : `${amountIn(rate, currency)} / ${unit}`;
  return (
    <>
      {tiers.map(({ up_to, rate = "0", flat = "0" }) => (
        <div>
          {rateText(`${rate}`)}
          {exact(`${flat}`) > 0n && ` + ${amountIn(`${flat}`, currency)}`}
          {tiers.length > 1 && (up_to ? ` up to ${number(up_to)}` : ` above that (${labelOf(model)})`)}
        </div>
      ))}
    </>
  );
}
