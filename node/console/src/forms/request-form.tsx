// The steps of a dialog that makes one call: its fields, then the effect and the request, and only then the call.
import type { ComponentChildren as Children } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { asCurl, call, type Answer, type Fields, newReference, type Operation, requestOf } from "../api";
import type { Values } from "../confirm";
import { Copy, Form } from "../ui";

/** The fields of the call, and what it will do. */
export type Preview = { fields: Fields; effect: Children };

export function RequestForm<K extends Operation>(props: {
  operation: K;
  submit: string;
  tone?: string;
  /** `reference` is the same for as long as the dialog is open, so that a retry is not carried out twice. */
  preview(values: Values, reference: string): Promise<Preview>;
  result(reply: Answer<K>, fields: Fields): Children;
  children: Children;
}) {
  const [reference] = useState(newReference);
  const [preview, setPreview] = useState<Preview | undefined>(undefined);
  const box = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => {
    box.current?.querySelector<HTMLElement>(preview ? ".review" : "input, select")?.focus();
  }, [preview]);

  const review = async (values: Values) => {
    setPreview(await props.preview(values, reference));
    return null;
  };
  // The second click of a double click on "Review" must not confirm.
  const ignoreDoubleClick = (event: MouseEvent) => preview && event.detail > 1 && event.preventDefault();
  return (
    <div ref={box} onClick={ignoreDoubleClick}>
      <div hidden={!!preview}>
        <Form submit="Review" action={review}>
          {props.children}
        </Form>
      </div>
      {preview && (
        <Form
          submit={props.submit}
          tone={props.tone}
          action={async () => props.result(await call(props.operation, preview.fields), preview.fields)}
          onBack={() => setPreview(undefined)}
        >
          <div class="review stack" tabIndex={-1}>
            {preview.effect}
          </div>
          <details>
            <summary>Show request</summary>
            <Copy text={asCurl(requestOf(props.operation, preview.fields))} />
          </details>
        </Form>
      )}
    </div>
  );
}
