// Records, their groups, and the fields of one record.
import type { Schemas } from "../api";
import { filter } from "../hooks";
import { number } from "../numbers";
import { Badge, Table, Time } from "../ui";
import { narrowed, refined } from "./filters";

type UsageRecord = Schemas["ArchivedRecord"];
type Reply = Schemas["ListRecordsReply"];

const COLUMNS = `id sequence producer account meter service usage_type operation region cycle
  start end received quantity counted amount corrects`.split(/\s+/) as (keyof UsageRecord)[];

/** The properties that a row previews. */
const PREVIEW_MAX = 4;
const PREVIEW_CHARACTERS_MAX = 40;

const textOf = (value: unknown) => (typeof value === "string" ? value : JSON.stringify(value));

/** Each value under its dotted path. A long number is an object without a prototype, which holds its digits. */
function flatten(value: unknown, path: string): [name: string, value: unknown][] {
  const members = value instanceof Object ? Object.entries(value) : [];
  return members.length ? members.flatMap(([name, member]) => flatten(member, `${path}.${name}`)) : [[path, value]];
}

const propertiesOf = (record: UsageRecord) =>
  Object.entries(record.properties ?? {}).flatMap(([name, value]) => flatten(value, name));

function preview(record: UsageRecord): string {
  const texts = propertiesOf(record).map(([name, value]) => `${name}: ${textOf(value)}`);
  const shorten = (text: string) =>
    text.length > PREVIEW_CHARACTERS_MAX ? `${text.slice(0, PREVIEW_CHARACTERS_MAX)}…` : text;
  return [...texts.slice(0, PREVIEW_MAX).map(shorten), ...(texts.length > PREVIEW_MAX ? ["…"] : [])].join(", ");
}

/** `open` is the key of the expanded record. */
export function RecordTable({ records, open }: { records: UsageRecord[]; open?: string }) {
  const isOpen = (record: UsageRecord) => String(record.position) === open;
  return (
    <Table
      label="Records"
      rows={records}
      least={records.length}
      empty="No records."
      below={(record) => isOpen(record) && <RecordFields record={record} />}
      columns={[
        {
          name: "Record",
          as: "prose",
          cell: (record) => (
            <>
              <button
                class="disclose"
                aria-expanded={isOpen(record)}
                onClick={() => filter({ record: isOpen(record) ? "" : String(record.position) })}
              >
                {record.id || `no. ${textOf(record.sequence)}`}
              </button>{" "}
              {record.late && <Badge tone="warn">late</Badge>}
              {record.restated && <Badge tone="quiet">restated</Badge>}
              {record.corrects && <Badge tone="quiet">correction</Badge>}
            </>
          ),
        },
        { name: "Start", cell: (record) => <Time at={record.start} /> },
        { name: "Account", as: "wide", cell: (record) => record.account },
        { name: "Meter", as: "wide", cell: (record) => record.meter },
        { name: "Properties", as: "prose wide quiet", cell: preview },
        { name: "Counted", as: "number", cell: (record) => number(record.counted) },
      ]}
    />
  );
}

function RecordFields({ record }: { record: UsageRecord }) {
  const fields: [name: string, value: unknown][] = [
    ...propertiesOf(record).map(([name, value]): [string, unknown] => [`properties.${name}`, value]),
    ...record.attributes.map(({ name, value }): [string, unknown] => [`attributes.${name}`, value]),
    ...COLUMNS.map((name): [string, unknown] => [name, record[name] ?? ""]).filter(([, value]) => value !== ""),
  ];
  return (
    <Table
      label="Fields"
      rows={fields}
      columns={[
        { name: "Field", as: "prose", cell: ([name]) => name },
        { name: "Value", as: "prose", cell: ([, value]) => textOf(value) },
        {
          name: "Find",
          // A condition or a list of names cannot express a name with one of these characters.
          cell: ([name, value]) =>
            !/[=,]|[!<>\s]$/.test(name) && (
              <>
                <a href={narrowed([[name, textOf(value ?? "")]], { id: "" })} aria-label={`Filter by ${name}`}>
                  Filter
                </a>{" "}
                ·{" "}
                <a href={refined({ by: name, id: "" })} aria-label={`Group by ${name}`}>
                  Group
                </a>
              </>
            ),
        },
      ]}
    />
  );
}

export function GroupTable({ reply: { by, groups, totals } }: { reply: Reply }) {
  type Group = Reply["groups"][number];
  const recordsOf = ({ values, meter }: Group) =>
    narrowed(
      by.map((name, at) => [name, values[at]]),
      { meter },
    );
  return (
    <Table
      label="Groups"
      rows={groups}
      empty="No records."
      columns={[
        ...by.map((name, at) => ({
          name,
          as: "prose",
          cell: (group: Group) => group.values[at] || <span class="quiet">none</span>,
        })),
        totals.length > 1 && !by.includes("meter") && { name: "Meter", as: "prose", cell: (group) => group.meter },
        { name: "Records", as: "number", cell: (group) => <a href={recordsOf(group)}>{number(group.records)}</a> },
        { name: "Counted", as: "number", cell: (group) => number(group.counted) },
      ]}
    />
  );
}
