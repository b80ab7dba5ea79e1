// The way from a bill or from usage to the records behind it.
import type { ComponentChildren as Children } from "preact";
import { call, session } from "../api";
import { link, type Query, useLoad } from "../hooks";

/** An operator always gets the link, because its page says how to start a usage archive. */
export function useRecordsLink(): (query: Query) => string | undefined {
  const { grant, allow } = session.me!.token!;
  const isOperator = !grant!.roles.includes("customer");
  const state = useLoad(
    async () => !isOperator && allow.includes("records") && (await call("Records.Availability")).available,
    [],
  );
  return (query) => (isOperator || state.value ? link(["usage", "records"], query) : undefined);
}

export function RecordsButton({ query, children }: { query: Query; children: Children }) {
  const target = useRecordsLink()(query);
  return target ? (
    <a class="button" href={target}>
      {children}
    </a>
  ) : null;
}
