// What surrounds every page: the way past the bar, the focus after a step, and a page that fails.
import type { ComponentChildren as Children } from "preact";
import { useErrorBoundary, useLayoutEffect, useRef } from "preact/hooks";
import { Notice, Page } from "./ui";

const focusTitle = () => document.querySelector<HTMLElement>("h1")?.focus({ preventScroll: true });

export function Frame({ path, bar, children }: { path: string[]; bar: Children; children: Children }) {
  const [key, isFirst] = [path.join("/"), useRef(true)];
  useLayoutEffect(() => {
    if (!isFirst.current) (scrollTo(0, 0), focusTitle());
    isFirst.current = false;
  }, [key]);
  return (
    <>
      <header class="top">
        <button class="skip" onClick={focusTitle}>
          Skip to main content
        </button>
        {bar}
      </header>
      <main>
        <Guard key={key}>{children}</Guard>
      </main>
    </>
  );
}

function Guard({ children }: { children: Children }) {
  const [error] = useErrorBoundary(console.error);
  return (
    <>
      {error ? (
        <Page title="This page could not be displayed">
          <Notice tone="bad">{String(error)}</Notice>
        </Page>
      ) : (
        children
      )}
    </>
  );
}

export const Nowhere = () => (
  <Page title="Page not found">
    <Notice tone="quiet">
      This page does not exist, or your token does not have permission to view it. <a href="#/">Go to the home page.</a>
    </Notice>
  </Page>
);
