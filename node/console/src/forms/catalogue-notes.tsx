// Facts about the newest catalogue version that affect every change built on it.
import { monthName } from "../numbers";
import { Notice } from "../ui";
import type { Catalogue } from "./catalogue";

export function CatalogueNotes({ catalogue, cycle }: { catalogue: Catalogue; cycle: string }) {
  return (
    <>
      {catalogue.effective > cycle && (
        <Notice tone="quiet">
          The newest catalogue version starts in {monthName(catalogue.effective)}. The figures include all changes since{" "}
          {monthName(cycle)}, not only this one.
        </Notice>
      )}
      {!!catalogue.not_for?.length && (
        <Notice tone="warn">
          These customers are excluded from the newest catalogue version and stay excluded:{" "}
          {catalogue.not_for.join(", ")}.
        </Notice>
      )}
    </>
  );
}
