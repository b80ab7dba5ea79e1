// What a page reads: its address, answers of calls, and states that a node streams.
import { useEffect, useState } from "preact/hooks";
import { events, Problem } from "./api";

export type Query = Record<string, string | undefined>;

/** `#/bills/acme/acme-0001?line=3`: all that a page shows stands in its address. */
export function link(path: string[], query: Query = {}): string {
  const search = new URLSearchParams(Object.entries(query).filter(([, value]) => value) as string[][]);
  return `#/${path.map(encodeURIComponent).join("/")}${search.size ? `?${search}` : ""}`;
}

export function route(): { path: string[]; query: Query } {
  const [, path = "", search] = /^#\/([^?]*)\??(.*)$/.exec(location.hash) ?? [];
  const decoded = (part: string) => new URLSearchParams(`p=${part.replaceAll("+", "%2B")}`).get("p")!;
  return { path: path.split("/").filter(Boolean).map(decoded), query: Object.fromEntries(new URLSearchParams(search)) };
}

/** The address of this page with other values. */
export const changed = (query: Query) => link(route().path, { ...route().query, ...query });

/** Filters replace the address, so that going back leaves the page. */
export const filter = (query: Query) => location.replace(changed(query));

export function useRoute() {
  const [, setHash] = useState(location.hash);
  useEffect(() => {
    const follow = () => setHash(location.hash);
    addEventListener("hashchange", follow);
    follow();
    return () => removeEventListener("hashchange", follow);
  }, []);
  return route();
}

export type State<T> = { value?: T; problem?: Problem };

/**
 * What `load` answers, again every so many seconds while the tab is seen. An answer stays until the next is there, and
 * none outlives its `keys`. A change of `revision` has the same effect as `reload`.
 */
export function useLoad<T>(
  load: () => Promise<T>,
  keys: unknown[],
  seconds = 0,
  revision = 0,
): State<T> & { reload(): void } {
  const [key, [round, setRound]] = [JSON.stringify(keys), useState(0)];
  const [state, setState] = useState<State<T> & { key?: string }>({});
  useEffect(() => {
    let [isOver, timer] = [false, 0];
    const run = async () => {
      const next = await load().then(
        (value) => ({ value, problem: undefined }),
        (problem) => ({ problem }),
      );
      if (isOver) return;
      setState((last) => ({ ...(last.key === key && last), ...next, key }));
      if (seconds) wait();
    };
    const wait = () => void (timer = setTimeout(() => (document.hidden ? wait() : run()), seconds * 1000));
    run();
    return () => ((isOver = true), clearTimeout(timer));
  }, [key, round, revision]);
  return { ...(state.key === key && state), reload: () => setRound((own) => own + 1) };
}

/** The state of a topic of /v1/changes. The stream is opened again whenever it ends. */
export function useWatch<T>(topic: string): State<T> {
  const [state, setState] = useState<State<T>>({});
  useEffect(() => {
    const stop = new AbortController();
    const fail = (problem: Problem) => stop.signal.aborted || setState((last) => ({ ...last, problem }));
    (async () => {
      while (!stop.signal.aborted) {
        try {
          for await (const [name, data] of events("Changes", { of: topic }, stop.signal)) {
            if (name === topic) setState({ value: data });
            if (name === "problem") fail(new Problem(data.problem.detail));
          }
        } catch (problem) {
          fail(problem instanceof Problem ? problem : new Problem("the connection was lost; reconnecting"));
        }
        await new Promise((wake) => setTimeout(wake, 2000));
      }
    })();
    return () => stop.abort();
  }, [topic]);
  return state;
}

/** Runs what a person asks for, one at a time, and keeps what came of it. */
export function useAction<A extends unknown[], T>(action: (...given: A) => Promise<T>) {
  const [state, setState] = useState<State<T> & { isBusy?: boolean }>({});
  const run = async (...given: A) => {
    if (state.isBusy) return;
    setState({ isBusy: true });
    setState(
      await action(...given).then(
        (value) => ({ value }),
        (problem) => ({ problem }),
      ),
    );
  };
  return { ...state, run, reset: () => setState({}) };
}
