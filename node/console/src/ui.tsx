// The parts that all pages are made of. They are real tables, buttons and dialogs, and no state is told by colour alone.
import type { ComponentChildren as Children } from "preact";
import { useEffect, useId, useLayoutEffect, useRef, useState } from "preact/hooks";
import { Document, isSeq, visit } from "yaml";
import type { Problem } from "./api";
import { filter, type State, useAction } from "./hooks";
import { number } from "./numbers";

/** Rows that are drawn before somebody asks for more. */
const ROWS_AT_ONCE = 50;

export type Tone = "good" | "warn" | "bad" | "quiet";

export function Page(props: {
  title: string;
  above?: Children;
  lead?: Children;
  actions?: Children;
  children?: Children;
}) {
  useEffect(() => void (document.title = props.title), [props.title]);
  return (
    <>
      <div class="head">
        <div>
          {props.above && <p class="quiet">{props.above}</p>}
          <h1 tabIndex={-1}>{props.title}</h1>
          {props.lead && <p class="quiet">{props.lead}</p>}
        </div>
        <div class="actions">{props.actions}</div>
      </div>
      {props.children}
    </>
  );
}

export function Card(props: { title?: string; actions?: Children; children?: Children }) {
  return (
    <section class="card">
      {props.title && (
        <div class="head">
          <h2>{props.title}</h2>
          <div class="actions">{props.actions}</div>
        </div>
      )}
      {props.children}
    </section>
  );
}

export type Figure = [name: string, value: Children, note?: Children] | false | undefined;

export function Figures({ of }: { of: Figure[] }) {
  return (
    <dl class="figures">
      {of.map(
        (own) =>
          own && (
            <div>
              <dt>{own[0]}</dt>
              <dd class="value">{own[1]}</dd>
              {own[2] && <dd class="quiet">{own[2]}</dd>}
            </div>
          ),
      )}
    </dl>
  );
}

export const Badge = (props: { tone: Tone; children: Children }) => (
  <span class={`badge ${props.tone}`}>{props.children}</span>
);

const TONES: Record<string, Tone> = {
  ...{ issued: "good", done: "good", active: "good", healthy: "good", equal: "good", ok: "good" },
  ...{ grace: "warn", closing: "warn", running: "warn", degraded: "warn", draining: "warn", paused: "warn" },
  ...{ refused: "bad", lost: "bad", unavailable: "bad", different: "bad", split: "bad" },
  ...{ received: "good", paid: "good", credited: "good", settled: "good", good: "good", on: "good" },
  ...{ contested: "warn", disputed: "warn", unknown: "warn", weak: "warn", unplaced: "warn", off: "warn" },
  ...{ overdue: "bad", returned: "bad", unclear: "bad", dead: "bad" },
};

/** Display names for the API values that differ from the usual billing term. */
const LABELS: Record<string, string> = {
  ...{ grace: "grace period", refund: "credit note", payback: "cash refund", free: "unapplied" },
  ...{ under_way: "pending", contested: "disputed", objected: "disputed", refused: "declined", dropped: "cancelled" },
  ...{ weak: "soft decline", dead: "unusable", asked: "evidence requested", taken: "funds withdrawn" },
  ...{ unplaced: "unmatched", set_aside: "undelivered", step: "dunning", terms: "collection policy" },
  ...{ dispute: "card dispute", untold: "inconclusive", one_off: "one-off invoice" },
  ...{ minimum: "below the minimum charge", anniversary: "monthly bill", purchase: "plan fee or top-up" },
  ...{ unbillable: "held bill", void: "voiding credit note", reissue: "reissued bill", interim: "interim bill" },
};
export const labelOf = (value: string) => LABELS[value] ?? value.replaceAll("_", " ");

export const Status = ({ of, label = labelOf(of) }: { of: string; label?: string }) => (
  <Badge tone={TONES[of] ?? "quiet"}>{label}</Badge>
);

export const Notice = (props: { tone: Tone; children: Children }) => (
  <p class={`notice ${props.tone}`} role={props.tone === "bad" ? "alert" : "status"}>
    {props.children}
  </p>
);

export const sentence = (text: string) =>
  text.charAt(0).toUpperCase() + text.slice(1) + (/[.?]$/.test(text) ? "" : ".");

export const Failure = ({ of }: { of?: Problem }) => (of ? <Notice tone="bad">{sentence(of.message)}</Notice> : null);

/** What was loaded, or that it is on its way, and what went wrong. */
export function Loaded<T>({ state, children }: { state: State<T>; children: (value: T) => Children }) {
  return (
    <>
      <Failure of={state.problem} />
      {state.value !== undefined
        ? children(state.value)
        : !state.problem && (
            <p class="quiet" aria-busy="true">
              Loading…
            </p>
          )}
    </>
  );
}

/** Local time, and UTC for whoever points at it. */
export function Time({ at, dayOnly }: { at?: string; dayOnly?: boolean }) {
  if (!at) return null;
  const text = new Date(at).toLocaleString("en-GB", { dateStyle: "medium", timeStyle: dayOnly ? undefined : "medium" });
  return (
    <time dateTime={at} title={`${at.slice(0, 19).replace("T", " ")} UTC`}>
      {text}
    </time>
  );
}

/** A day of the books, which is the same in every time zone. */
export function Day({ of }: { of: string }) {
  if (!of) return null;
  return (
    <time dateTime={of}>{new Date(of).toLocaleDateString("en-GB", { dateStyle: "medium", timeZone: "UTC" })}</time>
  );
}

/** Follows the text of an event, which names bills only by their IDs. */
export const InvoiceNumbers = ({ of }: { of: string[] }) =>
  of.length ? <span class="quiet"> (no. {of.join(", ")})</span> : null;

export type Column<T> = {
  name: string;
  cell: (row: T) => Children;
  /** `number` stands right and never breaks; `wide` is left out on a small screen; `prose` may take several lines. */
  as?: string;
};

export function Table<T>(props: {
  label: string;
  rows: T[];
  columns: (Column<T> | false)[];
  empty?: string;
  /** What stands under a row that is open. */
  below?: (row: T) => Children;
  /** Rows that are drawn at first. */
  least?: number;
}) {
  const [more, setMore] = useState(0);
  const [columns, shown] = [props.columns.filter((own) => own !== false), Math.max(props.least ?? ROWS_AT_ONCE, more)];
  if (!props.rows.length) return <p class="quiet empty">{props.empty ?? "No results."}</p>;
  return (
    <>
      <div class="scroll" role="group" aria-label={props.label} tabIndex={0}>
        <table>
          <thead>
            <tr>
              {columns.map((own) => (
                <th scope="col" class={own.as}>
                  {own.name}
                </th>
              ))}
            </tr>
          </thead>
          <tbody>
            {props.rows.slice(0, shown).map((row) => {
              const below = props.below?.(row);
              return (
                <>
                  <tr class={below ? "open" : undefined}>
                    {columns.map((own) => (
                      <td class={own.as}>{own.cell(row)}</td>
                    ))}
                  </tr>
                  {below && (
                    <tr class="below">
                      <td colSpan={columns.length}>
                        <Below>{below}</Below>
                      </td>
                    </tr>
                  )}
                </>
              );
            })}
          </tbody>
        </table>
      </div>
      {props.rows.length > shown && (
        <p class="more">
          <span class="quiet">
            {number(shown)} of {number(props.rows.length)}
          </span>
          <button type="button" onClick={() => setMore(shown + 10 * ROWS_AT_ONCE)}>
            Show more
          </button>
        </p>
      )}
    </>
  );
}

/** What an address has opened comes into sight. */
function Below({ children }: { children: Children }) {
  const box = useRef<HTMLDivElement>(null);
  useEffect(() => box.current?.scrollIntoView({ block: "nearest" }), []);
  return <div ref={box}>{children}</div>;
}

export const Bar = ({ share }: { share: number }) => (
  <span class="bar" aria-hidden="true">
    <span style={{ width: `${100 * Math.max(0, Math.min(1, share || 0))}%` }} />
  </span>
);

export const Field = (props: { label: string; children: Children }) => (
  <label class="field">
    <span>{props.label}</span>
    {props.children}
  </label>
);

type Choice = string | [value: string, text: string];
export function Options({ of, chosen }: { of: Choice[]; chosen?: string }) {
  const pairs = of.map((own) => (typeof own === "string" ? [own, own] : own));
  return (
    <>
      {pairs.map(([value, text]) => (
        <option value={value} selected={value === chosen}>
          {text}
        </option>
      ))}
    </>
  );
}

/** A choice that stands in the address under `name`. */
export const Select = (props: { label: string; name: string; value?: string; of: Choice[]; resets?: string }) => (
  <Field label={props.label}>
    <select
      value={props.value ?? ""}
      onChange={(event) =>
        filter({ [props.name]: event.currentTarget.value, ...(props.resets && { [props.resets]: "" }) })
      }
    >
      <Options of={props.of} />
    </select>
  </Field>
);

/** The same for a text. One that filters what is there does so with every letter. */
export function Input(props: { label: string; name: string; value?: string; type?: "search" | "date"; hint?: string }) {
  const input = useRef<HTMLInputElement>(null);
  useLayoutEffect(() => {
    if (document.activeElement !== input.current) input.current!.value = props.value ?? "";
  }, [props.value]);
  const follow = () => filter({ [props.name]: input.current!.value.trim() });
  return (
    <Field label={props.label}>
      <input
        ref={input}
        type={props.type as "search"}
        placeholder={props.hint}
        onChange={follow}
        onInput={props.type === "search" ? follow : undefined}
      />
    </Field>
  );
}

export function Dialog(props: { title: string; onClose(): void; children: Children }) {
  const [dialog, id] = [useRef<HTMLDialogElement>(null), useId()];
  useLayoutEffect(() => dialog.current!.showModal(), []);
  return (
    <dialog ref={dialog} aria-labelledby={id} onClose={props.onClose}>
      <h2 id={id}>{props.title}</h2>
      {props.children}
      <button type="button" class="dismiss" aria-label="Dismiss" onClick={() => dialog.current!.close()}>
        ×
      </button>
    </dialog>
  );
}

/** A button that opens a dialog. */
export function Opener(props: { label: string; title?: string; tone?: string; onClose?(): void; children: Children }) {
  const [isOpen, setOpen] = useState(false);
  return (
    <>
      <button class={props.tone} onClick={() => setOpen(true)}>
        {props.label}
      </button>
      {isOpen && (
        <Dialog title={props.title ?? props.label} onClose={() => (setOpen(false), props.onClose?.())}>
          {props.children}
        </Dialog>
      )}
    </>
  );
}

/** Fields, a button, and in their place what `action` answers. A refusal leaves the fields as they are. */
export function Form(props: {
  submit: string;
  tone?: string;
  action(fields: Record<string, string>): Promise<Children>;
  /** The fields stay above the answer. */
  stays?: boolean;
  /** Leads to the step before this form. */
  onBack?(): void;
  children?: Children;
}) {
  const [action, answer] = [useAction(props.action), useRef<HTMLDivElement>(null)];
  useLayoutEffect(() => answer.current?.focus({ preventScroll: true }), [action.value]);
  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    const entries = [...new FormData(event.currentTarget as HTMLFormElement)];
    action.run(Object.fromEntries(entries.map(([name, value]) => [name, String(value).trim()])));
  };
  return (
    <>
      {(!action.value || props.stays) && (
        <form class="stack" onSubmit={submit}>
          {props.children}
          <Failure of={action.problem} />
          <p class="actions">
            <button class={props.tone ?? "primary"} aria-busy={action.isBusy}>
              {props.submit}
            </button>
            {props.onBack && !action.isBusy && (
              <button type="button" onClick={props.onBack}>
                Back
              </button>
            )}
          </p>
        </form>
      )}
      {action.value && (
        <div class="stack" tabIndex={-1} ref={answer}>
          {action.value}
        </div>
      )}
    </>
  );
}

/** A button that does something at once, and says where that fails. */
export function Action(props: { label: string; tone?: string; action(): Promise<unknown> }) {
  const action = useAction(props.action);
  return (
    <>
      <button type="button" class={props.tone} aria-busy={action.isBusy} onClick={() => action.run()}>
        {props.label}
      </button>
      {action.problem && (
        <Dialog title="The action failed" onClose={action.reset}>
          <Failure of={action.problem} />
        </Dialog>
      )}
    </>
  );
}

export const Code = ({ text }: { text: string }) => <pre tabIndex={0}>{text}</pre>;

/** A document as people write it: what is short stands on one line. */
export function yamlOf(value: unknown) {
  const document = new Document(value);
  visit(document, {
    Collection(_, node, path) {
      const isShort = JSON.stringify(node).length < (isSeq(path.at(-1)) ? 110 : 60);
      node.flow = isShort && node !== document.contents && !(isSeq(node) && node.items.length > 2);
    },
  });
  return document.toString({ lineWidth: 0 }).trimEnd();
}

/** A text to take elsewhere. */
export function Copy({ text }: { text: string }) {
  const [isCopied, setCopied] = useState(false);
  return (
    <div class="copy">
      <Code text={text} />
      <Action
        label={isCopied ? "Copied" : "Copy"}
        action={async () => (await navigator.clipboard.writeText(text), setCopied(true))}
      />
    </div>
  );
}
