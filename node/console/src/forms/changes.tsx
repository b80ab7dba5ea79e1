// The fields that differ between two versions of a document.
import { Table } from "../ui";

/** List items are matched by their ID, so that an insertion does not show up as a change of all later items. */
function itemKey(item: unknown, index: string): string {
  const { id, kind, name, effective }: Partial<Record<string, string>> = Object(item);
  return id ?? (kind === "Plan" ? `${name} ${effective?.slice(0, 10)}` : index);
}

/** Every scalar value of a document, with its path. */
function leaves(value: unknown, path = ""): [string, string][] {
  if (value === undefined) return [];
  if (value === null || typeof value !== "object") return [[path, String(value)]];
  const pathOf = (name: string, child: unknown) =>
    Array.isArray(value) ? `${path}[${itemKey(child, name)}]` : `${path && `${path}.`}${name}`;
  return Object.entries(value).flatMap(([name, child]) => leaves(child, pathOf(name, child)));
}

export function Changes({ before, after }: { before: object; after: object }) {
  const [old, now] = [before, after].map((document) => new Map(leaves(document)));
  const paths = [...new Set([...now.keys(), ...old.keys()])].filter((path) => old.get(path) !== now.get(path));
  const value = (side: Map<string, string>) => (path: string) =>
    side.get(path)?.slice(0, 80) ?? <span class="quiet">none</span>;
  return (
    <Table
      label="Changed fields"
      rows={paths}
      least={12}
      empty="No fields changed."
      columns={[
        { name: "Field", as: "prose", cell: (path) => <code>{path}</code> },
        { name: "Before", as: "prose", cell: value(old) },
        { name: "After", as: "prose strong", cell: value(now) },
      ]}
    />
  );
}
