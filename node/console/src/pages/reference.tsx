// The calls of /v1 as the node's own OpenAPI file describes them, each with a form that makes it.
import { asCurl, may, type Operation, requestOf, send } from "../api";
import { changed, type Query, useLoad } from "../hooks";
import { groups } from "../numbers";
import { Badge, Card, Code, Copy, Field, Form, Input, Loaded, Notice, Page, Table } from "../ui";

type Schema = { $ref?: string; type?: string | string[]; description?: string; properties?: Record<string, Schema> };
type Parameter = { name: string; in?: string; required?: boolean; description?: string; schema: Schema };
type Call = {
  verb: string;
  path: string;
  operationId: Operation;
  tags: string[];
  description: string;
  parameters?: Parameter[];
  requestBody?: { content: Record<string, { schema?: Schema }> };
};

/** Letters of an answer that are shown. A stream ends there, or after a few seconds. */
const ANSWER_MAX = 20_000;
const STREAM_MS = 5000;

async function read() {
  const { paths, components } = await (await fetch("/v1/openapi.json")).json();
  const calls = Object.entries<Record<string, Call>>(paths).flatMap(([path, verbs]) =>
    Object.entries(verbs).map(([verb, own]) => ({ ...own, path, verb: verb.toUpperCase() })),
  );
  return { calls: calls.filter((own) => may(own.operationId)), schemas: components.schemas as Record<string, Schema> };
}

export function Reference({ query }: { query: Query }) {
  const state = useLoad(read, []);
  const isFound = (own: Call) => `${own.path} ${own.description}`.toLowerCase().includes(query.q?.toLowerCase() ?? "");
  return (
    <Page
      title="API"
      lead={
        <>
          The API calls that your token can make, generated from <a href="/v1/openapi.json">openapi.json</a>.
        </>
      }
      actions={<Input label="Search" name="q" type="search" value={query.q} />}
    >
      <Loaded state={state}>
        {({ calls, schemas }) =>
          groups(calls.filter(isFound), (own) => own.tags[0]).map(([tag, own]) => (
            <Card title={tag}>
              <Table
                label={`${tag} calls`}
                rows={own}
                below={(call) =>
                  call.operationId === query.call && <Trial key={call.operationId} call={call} schemas={schemas} />
                }
                columns={[
                  {
                    name: "Call",
                    as: "prose half",
                    cell: (call) => (
                      <>
                        <Badge tone={call.verb === "GET" ? "quiet" : "warn"}>{call.verb}</Badge>{" "}
                        <a href={changed({ call: call.operationId === query.call ? "" : call.operationId })}>
                          <code>{call.path}</code>
                        </a>
                      </>
                    ),
                  },
                  { name: "Description", as: "prose wide", cell: (call) => call.description.split(/(?<=\.) /)[0] },
                ]}
              />
            </Card>
          ))
        }
      </Loaded>
    </Page>
  );
}

function Trial({ call, schemas }: { call: Call; schemas: Record<string, Schema> }) {
  const [type, content] = Object.entries(call.requestBody?.content ?? {})[0] ?? [];
  const schema = content?.schema?.$ref ? schemas[content.schema.$ref.split("/").at(-1)!] : content?.schema;
  const attempt = async ({ _body, ...fields }: Record<string, string>) => {
    const request = requestOf(call.operationId, fields, type ? _body : "");
    const response = await send({ ...request, body: request.body || undefined }, type);
    return (
      <>
        <Notice tone={response.ok ? "good" : "bad"}>Status {response.status}</Notice>
        <Code text={await textOf(response)} />
        <Copy text={asCurl(request, type)} />
      </>
    );
  };
  return (
    <Form
      submit={call.verb === "GET" ? "Send request" : "Send live request"}
      tone={call.verb === "GET" ? "primary" : "danger"}
      action={attempt}
      stays
    >
      <p>{call.description}</p>
      {call.parameters
        ?.filter((own) => own.in)
        .map((own) => (
          <Field
            label={`${own.name}${own.required ? " (required)" : ""}: ${own.description ?? own.schema.description}`}
          >
            <input name={own.name} required={own.required} />
          </Field>
        ))}
      {type && (
        <Field label={`Request body (${type})`}>
          <textarea name="_body" rows={6} spellcheck={false} defaultValue={type.endsWith("ndjson") ? "" : "{}"} />
        </Field>
      )}
      {schema?.properties && (
        <ul>
          {Object.entries(schema.properties).map(([name, own]) => (
            <li>
              <code>{name}</code> {own.description}
            </li>
          ))}
        </ul>
      )}
    </Form>
  );
}

async function textOf(response: Response) {
  const reader = response.body!.pipeThrough(new TextDecoderStream()).getReader();
  const timer = setTimeout(() => reader.cancel(), STREAM_MS);
  let text = "";
  for (let read; text.length < ANSWER_MAX && !(read = await reader.read()).done;) text += read.value;
  clearTimeout(timer);
  reader.cancel();
  try {
    return JSON.stringify(JSON.parse(text), null, 2);
  } catch {
    return text.slice(0, ANSWER_MAX);
  }
}
