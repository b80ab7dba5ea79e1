// Sends the buffered records before the process ends, without changing how it ends.

/** How long the buffers may take to drain when a client is closed or its process ends. */
export const EXIT_PATIENCE_MS = 10_000;

const SIGNALS: (string | symbol)[] = ["SIGTERM", "SIGINT"];

export interface Sender {
  /** The number of records that would be lost now. */
  readonly unsent: number;
  close(timeoutMs: number): Promise<void>;
  closeSync(timeoutMs: number): void;
}

/** The queues of this process that have not been stopped. */
export const running = new Set<Sender>();

let exitDeadline: number | undefined;
let areSignalsWatched = false;
let areSignalsPolled = false;

process.on("beforeExit", () => {
  running.forEach((sender) => void sender.close(EXIT_PATIENCE_MS));
  // A signal that has just arrived needs one more turn of the event loop, or the process would exit with 0.
  if (areSignalsWatched && !areSignalsPolled) setImmediate(() => (areSignalsPolled = true));
});

process.on("exit", () => {
  exitDeadline = performance.now() + EXIT_PATIENCE_MS;
  closeAll(exitDeadline);
});

/** No event follows "exit", so a record from one of its later listeners is sent at once. */
export function sendIfExiting(): void {
  if (exitDeadline !== undefined) closeAll(exitDeadline);
}

/** Stands in for a signal's default action. It listens only while nobody else does, so other listeners never see it. */
export function watchSignals(): void {
  if (areSignalsWatched) return;
  areSignalsWatched = true;
  SIGNALS.forEach(standIn);
  // Node.js would stop watching the signal if the listener left before the new one is added.
  process.on("newListener", (event) => SIGNALS.includes(event) && process.nextTick(standIn, event));
  process.on("removeListener", standIn);
}

function standIn(event: string | symbol): void {
  if (!SIGNALS.includes(event)) return;
  const listeners = process.listenerCount(event);
  if (listeners > 1) process.off(event, die);
  if (listeners === 0) process.on(event, die);
  areSignalsPolled = false;
}

function die(signal: NodeJS.Signals): void {
  if (process.listenerCount(signal) > 1) return;
  closeAll(performance.now() + EXIT_PATIENCE_MS);
  process.off("removeListener", standIn).off(signal, die).kill(process.pid, signal);
}

/** Shares the time, so that an unreachable cluster leaves some for the other clients. */
function closeAll(deadline: number): void {
  for (const sender of running) {
    const sharers = [...running].filter((other) => other.unsent).length;
    sender.closeSync((deadline - performance.now()) / Math.max(1, sharers));
  }
}
