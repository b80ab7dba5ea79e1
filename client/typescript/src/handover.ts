// Hands records to a worker thread and blocks until it has sent them, for a process whose event loop has ended.

import { existsSync } from "node:fs";
import { MessageChannel, receiveMessageOnPort, Worker, type MessagePort } from "node:worker_threads";

import { messageOf } from "./errors.js";
import type { Refusal } from "./record.js";
import type { Transport } from "./transport.js";

/** The time that the worker gets to report after its deadline. */
const REPORT_MS = 1_000;

export interface Handover {
  connection: Transport["connection"];
  lines: string[];
  waitsForSignups: boolean;
  /** In milliseconds since 1970, because each thread has its own `performance.now`. */
  deadline: number;
}

export interface Outcome {
  unsent: number;
  failure: string;
  refusals: [index: number, refusal: Refusal][];
  warnings: string[];
}

export interface WorkerData extends Handover {
  port: MessagePort;
  done: Int32Array;
}

export function handOver(handover: Handover): Outcome {
  try {
    const script = new URL("./handover-worker.js", import.meta.url);
    if (!existsSync(script)) throw new Error(`${script} is missing; keep the package "reckoner" out of your bundle`);
    if (Date.now() >= handover.deadline) throw new Error("no time was left");
    const { port1, port2: port } = new MessageChannel();
    const workerData: WorkerData = { ...handover, port, done: new Int32Array(new SharedArrayBuffer(4)) };
    // Without flags and variables, the worker does not run the application's preloaded modules.
    new Worker(script, { workerData, transferList: [port], execArgv: [], env: {} }).unref();
    Atomics.wait(workerData.done, 0, 0, handover.deadline - Date.now() + REPORT_MS);
    const reply = receiveMessageOnPort(port1);
    if (!reply) throw new Error("the sending thread did not respond");
    return reply.message as Outcome;
  } catch (error) {
    return { unsent: handover.lines.length, failure: messageOf(error), refusals: [], warnings: [] };
  }
}
