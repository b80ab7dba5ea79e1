// Sends a customer to the payment provider's hosted page to save a card or pay, and reports the result on return.
import { useEffect } from "preact/hooks";
import { call, Problem, type Schemas } from "../api";
import { useAction } from "../hooks";
import { Action, Notice, sentence } from "../ui";

type Payer = Schemas["Payer"];
type Purpose = "save" | "pay";
type PendingCheckout = { customer: string; payer: string; id: string; purpose: Purpose };

/** The tab's storage survives the visit to the provider, as the token does. */
const PENDING_KEY = "reckoner checkout";

async function startCheckout({ customer, payer }: Payer, purpose: Purpose, currency?: string) {
  // The provider stores this address, so it must not include the fragment, which can hold the token.
  const return_url = location.origin + location.pathname;
  const { id, url } = await call("Collection.CreateCheckout", { customer, payer, purpose, currency, return_url });
  if (!/^https?:\/\//i.test(url))
    throw new Problem("the payment provider returned an invalid address; try again later");
  sessionStorage.setItem(PENDING_KEY, JSON.stringify({ customer, payer, id, purpose } satisfies PendingCheckout));
  location.assign(url);
}

export function PayByCardButtons({ payer }: { payer: Payer }) {
  const payable = payer.items.filter((item) => item.state === "open" || item.state === "overdue");
  const currencies = [...new Set(payable.map((item) => item.currency))];
  return (
    <>
      {currencies.map((currency) => (
        <Action
          key={currency}
          label={currencies.length > 1 ? `Pay ${currency} by card` : "Pay by card"}
          tone={payer.instruments.some(({ state }) => state === "new" || state === "good") ? undefined : "primary"}
          action={() => startCheckout(payer, "pay", currency)}
        />
      ))}
    </>
  );
}

/** The new card replaces the payer's other cards. */
export function SaveCardButton({ payer }: { payer: Payer }) {
  const hasCard = payer.instruments.some(({ kind }) => kind === "card");
  return <Action label={hasCard ? "Replace card" : "Save a card"} action={() => startCheckout(payer, "save")} />;
}

const SUCCESS: Record<Purpose, string> = {
  save: "Your card was saved.",
  pay: "Thank you. Your payment was submitted and your card was saved.",
};

/** Completes the checkout that this tab started, if there is one. */
export function CheckoutResult({ customer, onComplete }: { customer: string; onComplete(): void }) {
  const completion = useAction(async () => {
    const pending: PendingCheckout | null = JSON.parse(sessionStorage.getItem(PENDING_KEY) ?? "null");
    if (pending?.customer !== customer) return undefined;
    const { purpose, ...checkout } = pending;
    const { state } = await call("Collection.CompleteCheckout", checkout).catch((problem: Problem) => {
      if (problem.status === 404) sessionStorage.removeItem(PENDING_KEY);
      throw problem;
    });
    sessionStorage.removeItem(PENDING_KEY);
    onComplete();
    return { purpose, state };
  });

  // The browser's Back button can restore this page without loading it again.
  useEffect(() => {
    const restore = (event: PageTransitionEvent) => event.persisted && completion.run();
    completion.run();
    addEventListener("pageshow", restore);
    return () => removeEventListener("pageshow", restore);
  }, [customer]);

  const { value, problem } = completion;
  if (problem) {
    return (
      <Notice tone="bad">
        The result of your card checkout could not be confirmed. {sentence(problem.message)} If you paid, do not pay
        again: the payment will be recorded automatically. <button onClick={() => completion.run()}>Check again</button>
      </Notice>
    );
  }
  if (!value) return null;
  if (value.state === "complete") return <Notice tone="good">{SUCCESS[value.purpose]}</Notice>;
  return <Notice tone="warn">The checkout was not completed. You can start it again below.</Notice>;
}
