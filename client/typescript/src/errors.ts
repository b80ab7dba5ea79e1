// The errors that callers can tell apart.

/** The cluster rejected the call. A retry will not help, unless the error is an `Unavailable`. */
export class ReckonerError extends Error {
  override name = "ReckonerError";

  constructor(
    readonly status: number,
    /** A stable code, such as CYCLE_RUNNING. */
    readonly reason: string,
    readonly detail: string,
    /** The problems of an invalid request, one for each field. */
    readonly invalid: unknown[] = [],
    /** Identifies the request in the node's log and traces, if a node answered. */
    readonly requestId?: string,
  ) {
    super(`${reason}: ${detail}`);
  }
}

/** The call timed out or reached no node. It may have taken effect, and it is safe to retry. */
export class Unavailable extends ReckonerError {
  override name = "Unavailable";
}

/** The record was not queued, because too many records are waiting to be acknowledged. */
export class BufferFull extends Error {
  override name = "BufferFull";
}

/** The request is not a recent webhook that was signed with the endpoint's secret. */
export class InvalidWebhook extends Error {
  override name = "InvalidWebhook";
}

/** Whether the same request is sent again. */
export function isRetried(status: number): boolean {
  return status === 429 || status >= 500;
}

/** The text of anything that was thrown. A failed connection to several addresses has only its parts' messages. */
export function messageOf(error: unknown): string {
  if (error instanceof AggregateError) return error.errors.map(messageOf).join(", ");
  return error instanceof Error ? error.message : String(error);
}
