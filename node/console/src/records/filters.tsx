// The filters of the records page, which are kept in its address.
import { useLayoutEffect, useRef } from "preact/hooks";
import { link, type Query, route } from "../hooks";
import { Field } from "../ui";

const FIELDS = [
  ["cycle", "Billing cycle", "YYYY-MM"],
  ["id", "Record ID", "any"],
  ["meter", "Meter", "any"],
  ["account", "Account", "any"],
  ["from", "From", "YYYY-MM-DD or time"],
  ["to", "To (exclusive)", "YYYY-MM-DD or time"],
  ["by", "Group by", "property or attribute"],
];

/** An address has each name once, so the conditions are `where`, `where2` and so on. */
const isCondition = (name: string) => /^where\d*$/.test(name);

export const conditionsOf = (query: Query) =>
  Object.entries(query).flatMap(([name, value]) => (isCondition(name) && value ? [value] : []));

/** The address of the first page with other filters. */
export function refined(changes: Query, conditions = conditionsOf(route().query)): string {
  const { path, query } = route();
  const kept = Object.entries(query).filter(([name]) => !isCondition(name) && name !== "page" && name !== "record");
  const numbered = [...new Set(conditions)].map((condition, at) => [`where${at ? at + 1 : ""}`, condition]);
  return link(path, { ...Object.fromEntries([...kept, ...numbered]), ...changes });
}

/** The address of the records with these values. Conditions on one name are alternatives, so earlier ones are dropped. */
export function narrowed(values: [name: string, value: string][], changes: Query = {}): string {
  const others = conditionsOf(route().query).filter((text) => !values.some(([name]) => text.startsWith(`${name}=`)));
  return refined({ by: "", ...changes }, [...others, ...values.map(([name, value]) => `${name}=${value}`)]);
}

/** Each search scans the archive, so the fields apply together. `onRepeat` runs if none has changed. */
export function Filters({ query, onRepeat }: { query: Query; onRepeat(): void }) {
  const [form, conditions] = [useRef<HTMLFormElement>(null), conditionsOf(query)];
  const current = refined({});
  useLayoutEffect(() => form.current!.reset(), [current]);
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    const entries = [...new FormData(form.current!)].map(([name, value]) => [name, String(value).trim()]);
    const { condition, ...fields } = Object.fromEntries(entries);
    const target = refined(fields, condition ? [...conditions, condition] : conditions);
    if (target === current) onRepeat();
    location.hash = target;
  };
  return (
    <form ref={form} onSubmit={submit}>
      <div class="filters">
        {FIELDS.filter(([name]) => name !== "cycle" || !query.bill).map(([name, label, hint]) => (
          <Field key={name} label={label}>
            <input name={name} defaultValue={query[name] ?? ""} placeholder={hint} />
          </Field>
        ))}
        <Field label="Add a condition">
          <input name="condition" placeholder="name=value" />
        </Field>
        <button class="primary">Show records</button>
      </div>
      <div class="actions">
        {conditions.map((condition) => (
          <a
            key={condition}
            class="button condition"
            aria-label={`Remove ${condition}`}
            href={refined(
              {},
              conditions.filter((other) => other !== condition),
            )}
          >
            {condition} <span aria-hidden="true">×</span>
          </a>
        ))}
      </div>
    </form>
  );
}
