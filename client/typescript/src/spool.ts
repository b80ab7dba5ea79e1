// Keeps a file for each unacknowledged batch, so that another process can send it after a crash.
//
// Node.js has no file locks. A file's name holds its owner, and its modification time is a lease that the owner renews.
// Taking a file from a live owner is harmless: the cluster deduplicates the records, and `append` notices the loss.

import { createHash, randomUUID } from "node:crypto";
import fs from "node:fs";
import { open } from "node:fs/promises";
import { hostname } from "node:os";
import { join, resolve } from "node:path";

const LEASE_MS = 60_000;
const HOST = createHash("sha256").update(hostname()).digest("hex").slice(0, 12);

/** The extension differs from the Python client's, which takes any of its files that is not locked. */
const FILE_NAME = /^([0-9a-f]{12})-(\d+)-[0-9a-f-]{36}\.ndjson$/;

export class Spool {
  readonly #folder: string;

  constructor(folder: string) {
    this.#folder = resolve(folder);
    fs.mkdirSync(this.#folder, { recursive: true, mode: 0o700 });
  }

  newFile(): SpoolFile {
    return new SpoolFile(join(this.#folder, `${HOST}-${process.pid}-${randomUUID()}.ndjson`));
  }

  /** Takes over, one at a time, the files whose owner has ended. */
  *adopt(): Generator<{ file: SpoolFile; lines: string[] }> {
    for (const name of fs.readdirSync(this.#folder)) {
      const [, host, pid] = FILE_NAME.exec(name) ?? [];
      const path = join(this.#folder, name);
      const renewed = host ? fs.statSync(path, { throwIfNoEntry: false })?.mtimeMs : undefined;
      if (renewed === undefined) continue;
      if (Date.now() - renewed < LEASE_MS && (host !== HOST || isRunning(Number(pid)))) continue;

      // The rename comes before the read, so a line that is appended later goes to a new file.
      const file = this.newFile();
      try {
        fs.renameSync(path, file.path);
        file.renew();
        // A truncated line belongs to a `record` call that never returned.
        yield { file, lines: fs.readFileSync(file.path, "utf8").split("\n").filter(isEvent) };
      } catch (error) {
        ignoreMissing(error);
      }
    }
  }
}

export class SpoolFile {
  constructor(readonly path: string) {}

  append(line: string): void {
    do {
      fs.appendFileSync(this.path, `\n${line}`, { mode: 0o600 });
    } while (!fs.existsSync(this.path));
  }

  async sync(): Promise<void> {
    const file = await open(this.path, "r+").catch(ignoreMissing);
    await file?.sync().finally(() => file.close());
  }

  renew(): void {
    this.#touch(new Date());
  }

  /** Ends the lease, so that another client can take the file at once. */
  release(): void {
    this.#touch(new Date(0));
  }

  remove(): void {
    fs.rmSync(this.path, { force: true });
  }

  #touch(time: Date): void {
    try {
      fs.utimesSync(this.path, time, time);
    } catch (error) {
      ignoreMissing(error);
    }
  }
}

/** A file is missing if another process has taken it. */
function ignoreMissing(error: unknown): undefined {
  if ((error as NodeJS.ErrnoException).code !== "ENOENT") throw error;
}

function isRunning(pid: number): boolean {
  try {
    // Signal 0 only checks that the process exists.
    return process.kill(pid, 0);
  } catch (error) {
    return (error as NodeJS.ErrnoException).code !== "ESRCH";
  }
}

function isEvent(line: string): boolean {
  try {
    return line.startsWith("{") && Boolean(JSON.parse(line));
  } catch {
    return false;
  }
}
