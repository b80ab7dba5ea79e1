// The layout of every form that applies documents: its fields, then the effect on actual usage, and only then Apply.
import type { ComponentChildren as Children } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { call, newReference } from "../api";
import { useAction } from "../hooks";
import { count, monthAfter, monthName, thisMonth } from "../numbers";
import { Card, Failure, Notice, Select } from "../ui";
import { check, type Effect, EffectView, type Proposal } from "./effect";

/** The number of customers that are priced before the user has to ask for more. */
const CUSTOMERS_AT_ONCE = 2000;
const PAGE_SIZE = 100;

async function begin(proposal: Proposal, cycle: string): Promise<Effect> {
  return { ...proposal, job: newReference(), findings: await check(proposal), cycle, rows: [], next: "" };
}

export function DocumentForm(props: {
  /** The state of the fields. A preview is hidden as soon as this changes. */
  draft: string;
  /** The billing cycle whose usage is priced. */
  cycle: string;
  /** Builds the documents from the fields. Throws a `Problem` for invalid input. */
  propose(): Promise<Proposal>;
  children: Children;
}) {
  const { draft, cycle } = props;
  const [priced, setPriced] = useState(0);
  const preview = useAction(async (earlier?: Effect) => {
    const effect: Effect = earlier ?? (await begin(await props.propose(), cycle));
    let { rows, next } = effect;
    for (let pages = 0; pages < CUSTOMERS_AT_ONCE / PAGE_SIZE; pages++) {
      setPriced(rows.length);
      const page = await call("Documents.Effect", { cycle, page_size: PAGE_SIZE, page_token: next }, effect.text);
      [rows, next] = [rows.concat(page.rows), page.next_page_token];
      if (!next) break;
    }
    return { ...effect, rows, next, draft };
  });
  const current = preview.value?.draft === draft && preview.value.cycle === cycle ? preview.value : undefined;

  // On a narrow screen the result is below the fields, out of sight.
  const result = useRef<HTMLDivElement>(null);
  useEffect(() => {
    const isOutOfSight = result.current!.getBoundingClientRect().top > innerHeight / 2;
    if ((preview.value || preview.problem) && isOutOfSight) result.current!.scrollIntoView();
  }, [preview.value, preview.problem]);

  const submit = (event: SubmitEvent) => {
    event.preventDefault();
    preview.run();
  };
  const months = [0, -1, -2, -3].map((step) => monthAfter(thisMonth(), step));
  return (
    <div class="columns">
      <Card>
        <form class="stack" onSubmit={submit}>
          {props.children}
          <div class="filters">
            <Select
              label="Use usage from"
              name="cycle"
              value={cycle}
              of={[...new Set([...months, cycle])].map((month) => [month, monthName(month)])}
            />
            <button class={current ? "" : "primary"} aria-busy={preview.isBusy}>
              Preview effect
            </button>
          </div>
        </form>
      </Card>
      <div class="stack" ref={result}>
        <Failure of={preview.problem} />
        {preview.isBusy && <Notice tone="quiet">{count(priced, "payer")} priced so far…</Notice>}
        {current && <EffectView effect={current} onMore={() => preview.run(current)} />}
        {!current && !preview.isBusy && !preview.problem && (
          <Card>
            <p class="quiet empty">The effect on each customer will appear here.</p>
          </Card>
        )}
      </div>
    </div>
  );
}
