// Forms that change a row of a list or move money. They outlive their row, ask before they act, and act once.
import { type ComponentChildren as Children, createContext } from "preact";
import { useContext, useLayoutEffect, useRef, useState } from "preact/hooks";
import { may, newReference, type Operation } from "./api";
import { Dialog, Form } from "./ui";

export type Values = Record<string, string>;
type OpenForm = { title: string; form: Children };

const OpenFormContext = createContext((_: OpenForm) => {});

/**
 * Holds the dialog of the `Offer`s within it. Lists are read again while a dialog is open, so a dialog that stood in a
 * row would vanish with that row, or come to mean its neighbour.
 */
export function Offers({ onClose, children }: { onClose(): void; children: Children }) {
  const [open, setOpen] = useState<OpenForm | undefined>(undefined);
  return (
    <OpenFormContext.Provider value={setOpen}>
      {children}
      {open && (
        <Dialog title={open.title} onClose={() => (setOpen(undefined), onClose())}>
          {open.form}
        </Dialog>
      )}
    </OpenFormContext.Provider>
  );
}

/** A button for those who may make a call. It opens its form as that is at the moment of the click. */
export function Offer(props: { needs: Operation; label: string; title: string; tone?: string; children: Children }) {
  const open = useContext(OpenFormContext);
  if (!may(props.needs)) return null;
  return (
    <button class={props.tone} onClick={() => open({ title: props.title, form: props.children })}>
      {props.label}
    </button>
  );
}

/** Fields if there are any, then a sentence on what will happen, and only then the action. */
export function Confirmed(props: {
  submit: string;
  tone?: string;
  /** What will happen. It throws a `Problem` for values that make no sense. */
  review(values: Values): Children;
  /** Every try of one opened form has the same reference, so a second one after a lost answer moves nothing twice. */
  action(values: Values, reference: string): Promise<Children>;
  children?: Children;
}) {
  const [reference] = useState(newReference);
  const [values, setValues] = useState<Values | undefined>(props.children ? undefined : {});
  const box = useRef<HTMLDivElement>(null);

  // The focus moves with the render. A moment later it would leave the field in which somebody has begun to type.
  useLayoutEffect(
    () => box.current?.querySelector<HTMLElement>(values ? ".review" : "input, select")?.focus(),
    [values],
  );

  // The second click of a double click on "Review" must not confirm.
  const ignoreDoubleClick = (event: MouseEvent) => values && event.detail > 1 && event.preventDefault();
  return (
    <div ref={box} onClick={ignoreDoubleClick}>
      {props.children && (
        <div hidden={!!values}>
          <Form submit="Review" action={async (own) => (props.review(own), setValues(own), null)}>
            {props.children}
          </Form>
        </div>
      )}
      {values && (
        <Form
          submit={props.submit}
          tone={props.tone}
          action={() => props.action(values, reference)}
          onBack={props.children ? () => setValues(undefined) : undefined}
        >
          <p class="review" tabIndex={-1} autofocus>
            {props.review(values)}
          </p>
        </Form>
      )}
    </div>
  );
}
