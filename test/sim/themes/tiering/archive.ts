// Workload on old data. It writes an archive of keys before the run and drops the watch history, so
// that their values are cold from the start. A client then reads them in every way, and rewrites or
// deletes some, which leaves garbage for compaction. A key's value never changes, so every read can
// be checked on its own.

import { assert, assertEquals } from "@std/assert";
import { dropHistories } from "../../workloads/api/housekeeping.ts";
import type { ClientHost } from "../../workloads/clients.ts";
import { HttpClient } from "../../workloads/http_client.ts";
import type { SeededRandom } from "../../world/random.ts";
import type { HttpResponse } from "../../workloads/workload.ts";

export interface ArchiveOptions {
  readonly keys: number;
  /** Size of the largest value. */
  readonly valueBytes: number;
  /** Whether some scans are snapshot scans, whose views keep value files until the run ends. */
  readonly pinsViews?: boolean;
}

const PREFIX = "archive";
const PAUSE_MS = 30;
const RETRY_MS = 50;

function keyAt(number: number): string {
  return `${PREFIX}${String(number).padStart(3, "0")}`;
}

/** A third of the keys are deleted at times, a third only rewritten, and the rest never written. */
function fateOf(number: number) {
  return (["deleted", "rewritten", "constant"] as const)[number % 3];
}

/** Returns the keys whose revisions never change, so that every replica keeps them. */
export function listConstantKeys({ keys }: ArchiveOptions): string[] {
  return Array.from({ length: keys }, (_, i) => i).filter((i) => fateOf(i) === "constant").map(
    keyAt,
  );
}

export class ArchiveWorkload {
  readonly #host: ClientHost;
  readonly #options: ArchiveOptions;
  readonly #random: SeededRandom;
  readonly #http: HttpClient;
  readonly #numbers: readonly number[];
  #isStopped = false;
  busy = 0;

  constructor(host: ClientHost, options: ArchiveOptions) {
    this.#host = host;
    this.#options = options;
    this.#random = host.random.stream("archive");
    this.#http = new HttpClient(host.scheduler, this.#random, 0, host.load);
    this.#numbers = Array.from({ length: options.keys }, (_, i) => i);
  }

  /** Starts writing the archive. No watcher may be running yet. */
  fill(): void {
    this.#begin(async () => {
      await Promise.all(this.#numbers.map((number) => this.#retry(() => this.#put(number))));
      this.#host.nodes.forEach(dropHistories);
      await this.#http.pause(2 * RETRY_MS);
    });
  }

  start(): void {
    this.#begin(async () => {
      while (!this.#isStopped) {
        await this.#step(this.#random.pick(this.#numbers));
        await this.#http.think(this.#random.between(0, 2 * PAUSE_MS));
      }
    });
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** Starts reading the whole archive, which must succeed once the faults have healed. */
  conclude(): void {
    this.#begin(() => this.#retry(() => this.#scan(this.#options.keys)));
  }

  #begin(work: () => Promise<void>): void {
    this.busy++;
    work().catch((error) => this.#host.onViolation(`${error}`)).finally(() => this.busy--);
  }

  async #retry(request: () => Promise<unknown>): Promise<void> {
    while (await request() === undefined) await this.#http.pause(RETRY_MS);
  }

  #step(number: number): Promise<unknown> {
    const path = `/key/${keyAt(number)}`;
    const fate = fateOf(number);
    switch (this.#random.int(8)) {
      case 0:
        if (this.#options.pinsViews && this.#random.chance(0.5)) {
          // A scan of one page releases its view, which then counts against no limit.
          return this.#scan(this.#options.keys + 1, "&moment=new");
        }
        return this.#scan(1 + this.#random.int(this.#options.keys));
      case 1:
      case 2:
        return this.#readInEntry([number, this.#random.pick(this.#numbers)]);
      case 3:
        if (fate === "constant") break;
        return this.#send("POST", `${path}/ttl`, { ttl: 86_400 });
      case 4:
      case 5:
        if (fate === "constant") break;
        return fate === "deleted" && this.#random.chance(0.7)
          ? this.#send("DELETE", path)
          : this.#put(number);
    }
    return this.#get(number);
  }

  #valueAt(number: number): string {
    const { keys, valueBytes } = this.#options;
    return `${number}:`.padEnd(valueBytes * (1 + number * 7 % keys) / keys, `${number * 37} `);
  }

  #check(number: number, value: unknown): void {
    if (value === undefined && fateOf(number) === "deleted") return;
    assertEquals(value, this.#valueAt(number), keyAt(number));
  }

  #put(number: number): Promise<unknown> {
    return this.#send("PUT", `/key/${keyAt(number)}`, this.#valueAt(number));
  }

  async #get(number: number): Promise<void> {
    const response = await this.#send("GET", `/key/${keyAt(number)}`);
    if (response !== undefined) this.#check(number, JSON.parse(response.body).value);
  }

  /** Reads keys in a transaction that also writes, so that every replica needs their values. */
  async #readInEntry(numbers: readonly number[]): Promise<void> {
    const reads = numbers.map((number) => ({ op: "get", key: keyAt(number) }));
    const then = [...reads, { op: "put", key: "visited", value: "yes" }];
    const response = await this.#send("POST", "/txn", { then });
    if (response === undefined) return;
    const { results } = JSON.parse(response.body);
    for (const [i, number] of numbers.entries()) {
      // A replayed response carries no values.
      if (results[i].record !== undefined) this.#check(number, results[i].record?.value);
    }
  }

  /** Reads the first page of a scan. Returns undefined if there is no definite result. */
  async #scan(limit: number, more = ""): Promise<true | undefined> {
    const response = await this.#send("GET", `/keys?prefix=${PREFIX}&limit=${limit}${more}`);
    if (response === undefined) return undefined;
    const { keys: records, cursor } = JSON.parse(response.body);
    const found = new Map<string, unknown>();
    for (const { key, value } of records) found.set(key, value);
    assertEquals(found.size, records.length, "a scan must not repeat a key");
    const last = records.at(-1)?.key ?? "";
    for (const number of this.#numbers) {
      if (cursor === null || keyAt(number) <= last) this.#check(number, found.get(keyAt(number)));
    }
    return true;
  }

  /** Sends a request to a random node. Returns undefined if there is no definite result. */
  async #send(method: string, path: string, content?: unknown): Promise<HttpResponse | undefined> {
    const { nodes, scheduler, trace } = this.#host;
    const isText = typeof content === "string";
    const body = isText || content === undefined ? content : JSON.stringify(content);
    const headers: Record<string, string> = body === undefined ? {} : {
      "content-type": isText ? "text/plain; charset=utf-8" : "application/json",
      "content-length": String(body.length),
    };
    const node = this.#random.pick(nodes.filter(({ retired }) => !retired));
    const attempt = await this.#http.send(node, { method, path, headers, body });
    const outcome = attempt.kind === "decided" ? attempt.response.status : attempt.reason;
    trace.note(scheduler.nowMs, "archive", `${method} ${path} ${node.name} -> ${outcome}`);
    if (attempt.kind !== "decided") return undefined;
    const { status, body: text } = attempt.response;
    // A fault can take the view of a snapshot scan away.
    if (status === 410 && path.includes("moment")) return undefined;
    assert(status < 300 || status === 404, `${method} ${path} returned ${status}: ${text}`);
    return attempt.response;
  }
}
