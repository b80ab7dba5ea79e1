// Controlled inputs, and an editable list of rows.
import type { ComponentChildren as Children } from "preact";
import { Field, Options } from "../ui";

type InputProps = {
  label: string;
  value: string | number | undefined;
  /** Receives `undefined` for an empty field, which a document then omits. */
  onChange(value: string | undefined): void;
  required?: boolean;
  hint?: string;
};

export const DECIMAL = {
  inputMode: "decimal",
  pattern: "\\d+(\\.\\d{1,12})?",
  title: "A number such as 12.50, with a decimal point and no thousands separators",
} as const;

const FORMATS = {
  text: {},
  decimal: DECIMAL,
  integer: { inputMode: "numeric", pattern: "\\d+", title: "A whole number" },
  date: { type: "date" },
} as const;

export function TextField(props: InputProps & { format?: keyof typeof FORMATS; disabled?: boolean }) {
  return (
    <Field label={props.label}>
      <input
        {...(FORMATS[props.format ?? "text"] as object)}
        value={props.value ?? ""}
        required={props.required}
        disabled={props.disabled}
        placeholder={props.hint}
        autocomplete="off"
        onInput={(event) => props.onChange(event.currentTarget.value || undefined)}
      />
    </Field>
  );
}

export function ChoiceField(props: {
  label: string;
  value: string;
  of: Parameters<typeof Options>[0]["of"];
  onChange(value: string): void;
  required?: boolean;
}) {
  return (
    <Field label={props.label}>
      <select
        value={props.value}
        required={props.required}
        onChange={(event) => props.onChange(event.currentTarget.value)}
      >
        <Options of={props.of} chosen={props.value} />
      </select>
    </Field>
  );
}

export function CheckField(props: { label: string; checked?: boolean; onChange(checked: boolean): void }) {
  return (
    <label class="check">
      <input
        type="checkbox"
        checked={!!props.checked}
        onChange={(event) => props.onChange(event.currentTarget.checked)}
      />{" "}
      {props.label}
    </label>
  );
}

/** One group of fields for each item. An edit keeps the fields of the item that the form does not show. */
export function Rows<T>(props: {
  /** The name of one item, such as `Tier`. */
  noun: string;
  items: T[];
  /** The number of items that cannot be removed. */
  least?: number;
  onAdd(): void;
  onChange(items: T[]): void;
  children(item: T, edit: (fields: Partial<T>) => void, index: number): Children;
}) {
  const { noun, items, onChange } = props;
  return (
    <>
      {items.map((item, index) => (
        <fieldset class="row" key={index}>
          <legend>
            {noun} {index + 1}
          </legend>
          <div class="filters">
            {props.children(item, (fields) => onChange(items.with(index, { ...item, ...fields })), index)}
            {items.length > (props.least ?? 0) && (
              <button type="button" onClick={() => onChange(items.toSpliced(index, 1))}>
                Remove
              </button>
            )}
          </div>
        </fieldset>
      ))}
      <p>
        <button type="button" onClick={props.onAdd}>
          Add {noun.toLowerCase()}
        </button>
      </p>
    </>
  );
}
