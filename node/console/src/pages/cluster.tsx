// Nodes and shards as they are this second. Every change shows its plan first.
import type { ComponentChildren as Children } from "preact";
import { useRef } from "preact/hooks";
import { call, type Fields, may, type Schemas, session } from "../api";
import { useLoad, useWatch } from "../hooks";
import { count, number } from "../numbers";
import {
  Action,
  Badge,
  Card,
  Field,
  Figures,
  Form,
  Loaded,
  Notice,
  Opener,
  Options,
  Page,
  sentence,
  Status,
  Table,
  Time,
  type Tone,
} from "../ui";

type Cluster = Schemas["StatusReply"];
type Shard = Schemas["ShardStatus"];
type Change = "Cluster.SetNode" | "Cluster.BalanceLeaders" | "Cluster.SetLayout";

/** The rate of records is taken over so many milliseconds. */
const RATE_MS = 10_000;

export function Cluster() {
  const state = useWatch<Cluster>("cluster");
  const [cluster, demo] = [state.value, session.me!.demo_node];
  const runs = cluster?.nodes.some((node) => node.id === demo && node.reachable);
  const actions = cluster && may("Cluster.SetLayout") && (
    <>
      {demo > 0 && (
        <Action
          label={`${runs ? "Kill" : "Start"} node ${demo}`}
          tone={runs ? "danger" : ""}
          action={() => call("Cluster.SwitchDemoNode", { runs: !runs })}
        />
      )}
      <Action label="Compare replicas" action={() => call("Cluster.CheckShards")} />
      <Opener label="Balance leaders…">
        <Plan change="Cluster.BalanceLeaders" fields={{}} />
      </Opener>
      <Opener label="Scale shards…" tone="primary">
        <Form
          submit="Preview plan"
          action={async ({ shards }) => <Plan change="Cluster.SetLayout" fields={{ scale: Number(shards) }} />}
        >
          <Field label={`Number of shards (currently ${cluster.shards.length})`}>
            <input
              name="shards"
              type="number"
              min={1}
              max={256}
              defaultValue={String(Math.min(256, 2 * cluster.shards.length))}
              required
            />
          </Field>
        </Form>
      </Opener>
    </>
  );
  return (
    <Page title="Cluster" actions={actions}>
      <Loaded state={state}>{(own) => <State cluster={own} />}</Loaded>
    </Page>
  );
}

function State({ cluster }: { cluster: Cluster }) {
  const total = (field: "customers" | "records") => cluster.shards.reduce((all, shard) => all + shard[field], 0);
  const [samples, mostToMove, now] = [useRef<[at: number, records: number][]>([]), useRef(0), Date.now()];
  samples.current = [
    ...samples.current.filter(([at, records]) => now - at < RATE_MS && records <= total("records")),
    [now, total("records")],
  ];
  const [[since, before], left] = [samples.current[0], cluster.slots_to_move];
  mostToMove.current = left && Math.max(left, mostToMove.current);
  const rate = now - since < 900 ? "–" : number(Math.round((1000 * (total("records") - before)) / (now - since)));
  const isOperator = may("Cluster.SetNode");
  return (
    <>
      <Figures
        of={[
          ["Health", <Status of={cluster.health} />, `reported by node ${cluster.node}`],
          ["Reachable nodes", `${cluster.nodes.filter((node) => node.reachable).length} of ${cluster.nodes.length}`],
          ["Customers", number(total("customers"))],
          ["Records per second", rate],
        ]}
      />
      {[...cluster.reasons, cluster.halted].filter(Boolean).map((own) => (
        <Notice tone={cluster.health === "unavailable" ? "bad" : "warn"}>{sentence(own)}</Notice>
      ))}
      {left > 0 && (
        <Card
          title={`${count(left, "slot")} to move, ${number(cluster.slots_moving)} in progress`}
          actions={isOperator && <Action label="Stop moves" action={() => call("Cluster.SetLayout", { stop: {} })} />}
        >
          <progress aria-label="Slots moved" value={mostToMove.current - left} max={mostToMove.current} />
        </Card>
      )}
      <Card title="Shards" actions={isOperator && <Reshape shards={cluster.shards} />}>
        <Table
          label="Shards"
          rows={cluster.shards}
          least={256}
          columns={[
            { name: "Shard", cell: (shard) => shard.id },
            ...cluster.nodes.map((node) => ({
              name: `Node ${node.id}`,
              cell: (shard: Shard) => <Replica shard={shard} node={node} />,
            })),
            { name: "Slots", as: "number", cell: (shard) => number(shard.slots) },
            { name: "Customers", as: "number wide", cell: (shard) => number(shard.customers) },
            { name: "Counters", as: "number wide", cell: (shard) => number(shard.counters) },
            {
              name: "Last replica check",
              as: "wide",
              cell: ({ check }) =>
                check ? (
                  <>
                    <Status of={check.result} /> <Time at={check.at} />
                  </>
                ) : (
                  <span class="quiet">never</span>
                ),
            },
          ]}
        />
      </Card>
      <Card title="Nodes">
        <Table
          label="Nodes"
          rows={cluster.nodes}
          least={256}
          columns={[
            { name: "Node", cell: (node) => node.id },
            { name: "Address", as: "wide", cell: (node) => node.address },
            {
              name: "Status",
              cell: (node) => (node.reachable ? <Status of={node.state} /> : <Badge tone="bad">unreachable</Badge>),
            },
            { name: "Shards led", as: "number", cell: (node) => `${node.leads.length} of ${node.replicas}` },
            {
              name: "Clock offset",
              as: "number wide",
              cell: (node) => node.reachable && `${number(node.clock_offset_ms)} ms`,
            },
            { name: "Version", as: "wide", cell: (node) => node.version },
            isOperator && { name: "Actions", as: "number", cell: (node) => <NodeChange key={node.id} node={node} /> },
          ]}
        />
      </Card>
    </>
  );
}

function Replica({ shard, node }: { shard: Shard; node: Schemas["NodeStatus"] }) {
  const replica = shard.replicas.find((own) => own.node === node.id);
  const [tone, text]: [Tone, string] | [] =
    !replica && !shard.desired.includes(node.id)
      ? []
      : !node.reachable
        ? ["bad", "offline"]
        : shard.leader_node === node.id
          ? ["good", "leader"]
          : replica?.role !== "voter"
            ? ["warn", "syncing"]
            : !shard.desired.includes(node.id)
              ? ["warn", "leaving"]
              : ["quiet", "follower"];
  return tone ? <Badge tone={tone}>{text}</Badge> : <span class="quiet">–</span>;
}

function NodeChange({ node }: { node: Schemas["NodeStatus"] }) {
  const states: [string, string][] = [
    ["draining", "Drain: move replicas to other nodes"],
    ["active", "Undrain: allow replicas again"],
    ["removed", "Remove permanently"],
  ];
  return (
    <Opener label="Manage…" title={`Node ${node.id}`}>
      <Form
        submit="Preview plan"
        action={async (fields) => <Plan change="Cluster.SetNode" fields={{ name: node.id, ...fields }} />}
      >
        <Field label="Action">
          <select name="state">
            <Options of={states.filter(([own]) => own !== node.state)} />
          </select>
        </Field>
        <Field label="Replacement node (optional, for removal only)">
          <input name="replacement" />
        </Field>
      </Form>
    </Opener>
  );
}

function Reshape({ shards }: { shards: Shard[] }) {
  const ids = shards.map((shard) => String(shard.id));
  const plan = async ({ from, into }: Record<string, string>) => (
    <Plan
      change="Cluster.SetLayout"
      fields={into ? { merge: { from: Number(from), into: Number(into) } } : { split: Number(from) }}
    />
  );
  return (
    <Opener label="Split or merge…">
      <Form submit="Preview plan" action={plan}>
        <Field label="Shard">
          <select name="from">
            <Options of={ids} />
          </select>
        </Field>
        <Field label="Action">
          <select name="into">
            <Options
              of={[
                ["", "Split: move half the slots to a new shard"],
                ...ids.map((id): [string, string] => [id, `Merge into shard ${id}`]),
              ]}
            />
          </select>
        </Field>
      </Form>
    </Opener>
  );
}

/** What a change would do, and the button that does it. */
function Plan({ change, fields }: { change: Change; fields: Fields }) {
  const state = useLoad(() => call(change, { ...fields, plan: true }), [change, fields]);
  const carryOut = async () => (
    await call(change, fields),
    (<Notice tone="good">The change has started. The shard table shows its progress.</Notice>)
  );
  const size = (bytes?: number): Children => bytes !== undefined && `${number((bytes / 1e6).toFixed(1))} MB`;
  return (
    <Loaded state={state}>
      {(plan) =>
        !plan.changes ? (
          <Notice tone="good">No changes are needed.</Notice>
        ) : (
          <Form submit="Apply plan" action={carryOut}>
            {"created" in plan ? (
              <>
                <p>
                  {count(
                    plan.moves.reduce((all, own) => all + own.last - own.first + 1, 0),
                    "slot",
                  )}{" "}
                  will move. New shards: {plan.created.join(", ") || "none"}. Retired shards:{" "}
                  {plan.retired.join(", ") || "none"}.
                </p>
                <Table
                  label="Moves"
                  rows={plan.moves}
                  least={8}
                  columns={[
                    { name: "Slots", cell: (own) => `${own.first} to ${own.last}` },
                    { name: "From shard", cell: (own) => own.from },
                    { name: "To shard", cell: (own) => own.to },
                    { name: "Size", as: "number", cell: (own) => size(own.bytes) },
                  ]}
                />
              </>
            ) : (
              <Table
                label="Moves"
                rows={plan.moves}
                least={8}
                empty="No replicas need to move."
                columns={[
                  { name: "Shard", cell: (own) => own.shard },
                  { name: "Current nodes (leader first)", cell: (own) => own.from.join(", ") },
                  { name: "Planned nodes", cell: (own) => own.to.join(", ") },
                  { name: "Size", as: "number", cell: (own) => size(own.bytes) },
                ]}
              />
            )}
            {plan.risks.map((own) => (
              <Notice tone="warn">{sentence(own)}</Notice>
            ))}
          </Form>
        )
      }
    </Loaded>
  );
}
