// A table of amounts before and after a change.
import { amountIn } from "../numbers";
import { Table } from "../ui";

export type Comparison = { name: string; before: string; after: string; currency: string };

export function BeforeAfter({ rows }: { rows: Comparison[] }) {
  return (
    <Table
      label="Effect"
      rows={rows}
      columns={[
        { name: "Amount", as: "prose", cell: (row) => row.name },
        { name: "Before", as: "number", cell: (row) => amountIn(row.before, row.currency) },
        { name: "After", as: "number strong", cell: (row) => amountIn(row.after, row.currency) },
      ]}
    />
  );
}
