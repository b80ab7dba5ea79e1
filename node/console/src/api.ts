// Calls of /v1 by the names that the OpenAPI file gives them, and the token that they carry.
import { withNextStep } from "./next-step";
import type { components, operations } from "./openapi";

export type Schemas = components["schemas"];
export type Operation = keyof operations;
type Rule = { verb: string; path: string; roles?: string[]; allCustomers?: boolean; issuesBills?: boolean };
export type Answer<K extends Operation> = operations[K]["responses"] extends {
  "2XX": { content: { "application/json": infer T } };
}
  ? T
  : unknown;
export type Fields = Record<string, unknown>;

/** The build fills it in. */
declare const OPERATIONS: Record<Operation, Rule>;

/** What a node said no to, or that none answered. */
export class Problem extends Error {
  constructor(
    detail: string,
    readonly status = 0,
    readonly reason = "",
  ) {
    super(detail);
  }
}

/** The token lives as long as its tab. The console and a customer's page keep theirs apart. */
const KEY = `reckoner${location.pathname}`;
export const session = {
  me: undefined as Schemas["WhoAmIReply"] | undefined,
  /** Is told when the token has ended. */
  onEnd: (_why: string) => {},
  get token() {
    return sessionStorage.getItem(KEY) ?? "";
  },
  set token(text: string) {
    sessionStorage.setItem(KEY, text);
  },
};

/** Whether the gate would let the token make a call. */
export function may(operation: Operation): boolean {
  const [rule, grant] = [OPERATIONS[operation], session.me?.token?.grant];
  if (!rule.roles || !grant) return !rule.roles;
  const isBarred = (rule.allCustomers && grant.customers.length) || (rule.issuesBills && grant.documents.length);
  return !isBarred && grant.roles.some((role) => rule.roles!.includes(role));
}

/** Verb, address and body of a call. Fields go into the path where it names them; `text` is a body as it stands. */
export function requestOf(operation: Operation, fields: Fields = {}, text?: string) {
  const { verb, path } = OPERATIONS[operation];
  // In a PATCH, an empty string removes a value.
  const given = Object.entries(fields).filter(([, value]) => value !== undefined && (value !== "" || verb === "PATCH"));
  const rest = given.filter(([name]) => !path.includes(`{${name}}`));
  const filled = path.replace(/{(\w+)}/g, (_, name) => encodeURIComponent(String(fields[name] ?? "")));
  if (text === undefined && ["POST", "PUT", "PATCH"].includes(verb)) {
    return { verb, url: filled, body: JSON.stringify(Object.fromEntries(rest)) };
  }
  const query = new URLSearchParams(
    rest.flatMap(([name, value]) => [value].flat().map((item) => [name, String(item)])),
  );
  return { verb, url: query.size ? `${filled}?${query}` : filled, body: text };
}

/** Any answer of a node, whatever its status. */
export async function send(request: ReturnType<typeof requestOf>, type: string, signal?: AbortSignal, etag?: string) {
  const headers = {
    authorization: `Bearer ${session.token}`,
    ...(request.body && { "content-type": type }),
    ...(etag && { "if-match": `"${etag}"` }),
  };
  return fetch(request.url, { method: request.verb, headers, body: request.body, signal }).catch(unanswered);
}

export function unanswered(): never {
  throw new Problem("the node did not respond; try again, or open the console on another node");
}

export async function problemOf(response: Response) {
  const said = await response.json().catch(() => ({}));
  const detail = said.detail ?? `the node returned HTTP status ${response.status}`;
  return new Problem(withNextStep(detail, said.next_step?.name), response.status, said.reason);
}

async function respond(operation: Operation, fields?: Fields, text?: string, signal?: AbortSignal, etag?: string) {
  const type = text === undefined ? "application/json" : "application/yaml";
  const response = await send(requestOf(operation, fields, text), type, signal, etag);
  if (response.ok) return response;
  const problem = await problemOf(response);
  if (response.status === 401) session.onEnd(problem.message);
  throw problem;
}

/** With an `etag`, the node rejects the call if the document has changed since. */
export async function call<K extends Operation>(
  operation: K,
  fields?: Fields,
  text?: string,
  etag?: string,
): Promise<Answer<K>> {
  return (await respond(operation, fields, text, undefined, etag)).json();
}

/** Like `call`, but a number that JavaScript would round becomes a value that `JSON.stringify` prints as it was sent. */
export async function callExact<K extends Operation>(operation: K, fields: Fields): Promise<Answer<K>> {
  const { rawJSON } = JSON as { rawJSON?(digits: string): unknown };
  return JSON.parse(await (await respond(operation, fields)).text(), (_, value, context?: { source: string }) =>
    typeof value === "number" && rawJSON && String(value) !== context!.source ? rawJSON(context!.source) : value,
  );
}

/** The server-sent events of a call, each as its name and its data. */
export async function* events(operation: Operation, fields: Fields, signal?: AbortSignal, text?: string) {
  const response = await respond(operation, fields, text, signal);
  const reader = response.body!.pipeThrough(new TextDecoderStream()).getReader();
  for (let rest = "", read; !(read = await reader.read()).done;) {
    const blocks = (rest + read.value).split("\n\n");
    rest = blocks.pop()!;
    for (const [, name, data] of blocks.map((block) => /^event: (.*)\ndata: ([^]*)$/.exec(block) ?? [])) {
      if (name) yield [name, JSON.parse(data)] as const;
    }
  }
}

/** Saves the file that a call answers. */
export async function download(operation: Operation, fields: Fields, defaultName = "export") {
  const response = await respond(operation, fields);
  const name = decodeURIComponent(response.headers.get("content-disposition")?.split("''")[1] ?? defaultName);
  const file = await response.blob().catch(() => {
    throw new Problem("the download was interrupted and the file was not saved; try again");
  });
  save(file, name);
}

export function save(file: Blob, name: string) {
  Object.assign(document.createElement("a"), { href: briefUrl(file), download: name }).click();
}

/** Names a request, so that a node does it once however often it is sent. */
export const newReference = () => `console-${crypto.getRandomValues(new Uint32Array(2)).join("")}`;

/** The number from the issuer's series, or else the bill's id. */
export const printedNumber = (bill: { number: string; invoice_number: string }) => bill.invoice_number || bill.number;

/** Opens a printed bill in a tab of its own. The tab is made first, while the click still counts. */
export async function print(customer: string, number: string) {
  const tab = window.open();
  try {
    const url = briefUrl(await (await respond("Bills.Print", { customer, number })).blob());
    (tab ?? window).location.href = url;
  } catch (problem) {
    tab?.close();
    throw problem;
  }
}

function briefUrl(file: Blob) {
  const url = URL.createObjectURL(file);
  setTimeout(() => URL.revokeObjectURL(url), 600_000);
  return url;
}

/** A call as a line for a shell in which `eval "$(reckoner env)"` has run. */
export function asCurl({ verb, url, body }: ReturnType<typeof requestOf>, type = "application/json") {
  const quoted = (text: string) => `'${text.replaceAll("'", `'\\''`)}'`;
  const data = body ? ` -H 'content-type: ${type}' --data-binary ${quoted(body)}` : "";
  return `curl ${verb === "GET" ? "" : `-X ${verb} `}-H "$RECKONER_AUTH" "$RECKONER_URL"${quoted(url)}${data}`;
}
