// The worker thread of `handOver`. It sends the records through a queue of its own.

import { workerData } from "node:worker_threads";

import type { Outcome, WorkerData } from "./handover.js";
import { Queue } from "./queue.js";
import { Transport } from "./transport.js";

const { connection, lines, waitsForSignups, deadline, port, done } = workerData as WorkerData;
const refusals: Outcome["refusals"] = [];
const warnings: string[] = [];

const queue = new Queue({
  transport: new Transport(...connection),
  // The other thread logs the number of unsent records.
  log: { write: () => {}, warnRarely: (message) => warnings.push(message) },
  recordsMax: Infinity,
});
lines.forEach((line, index) => queue.add({ line, onRefused: (refusal) => refusals.push([index, refusal]) }));
await queue.close(deadline - Date.now(), waitsForSignups);

port.postMessage({ unsent: queue.unsent, failure: queue.failure, refusals, warnings } satisfies Outcome);
Atomics.store(done, 0, 1);
Atomics.notify(done, 0);
