// A payer in a list across customers, linked to its ledger.
import { link } from "../hooks";

export function PayerLink({
  of: { customer, payer, name },
}: {
  of: { customer: string; payer: string; name: string };
}) {
  const details = [name && customer, payer !== customer && `payer ${payer}`].filter(Boolean).join(" · ");
  return (
    <>
      <a href={link(["customers", customer], { tab: "payments" })}>{name || customer}</a>
      {details && <span class="quiet wide"> {details}</span>}
    </>
  );
}
