// Warnings that a busy client would otherwise repeat for each record.

const INTERVAL_MS = 60_000;
const SUBJECTS_MAX = 1_000;

/** Receives the client's messages. `console` and most logging libraries fit. */
export interface Logger {
  warn(message: string): void;
  error(message: string): void;
}

export class Log {
  readonly #logger: Logger;
  readonly #subjects = new Set<string>();
  #since = performance.now();

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  write(level: keyof Logger, message: string): void {
    try {
      this.#logger[level](`reckoner: ${message}`);
    } catch {
      // A failing logger must not stop the delivery of usage.
      console[level](`reckoner: ${message}`);
    }
  }

  /** Warns once a minute for each subject, so that a frequent warning hides no other. */
  warnRarely(message: string, subject = message): void {
    if (performance.now() - this.#since >= INTERVAL_MS) {
      this.#subjects.clear();
      this.#since = performance.now();
    }
    if (this.#subjects.has(subject) || this.#subjects.size >= SUBJECTS_MAX) return;
    this.#subjects.add(subject);
    this.write("warn", message);
  }
}
