// Read-only workload: paginated scans, and stale reads that share sessions with the writing
// clients. `check_readers.ts` checks the observations.

import { advance, type ClientHost, type SessionPositions } from "./clients.ts";
import { HttpClient } from "./http_client.ts";
import type { SeededRandom } from "../world/random.ts";
import type { HttpResponse } from "./workload.ts";

/** Prefix of the workload's keys that have no TTL and are not used in transactions. */
export const PLAIN_PREFIX = "k";
const PAUSE_MS = 60;
const PAGE_MAX = 3;

export interface SeenRecord {
  readonly key: string;
  readonly value: string;
  readonly revision: number;
}

/** One page of a scan. */
export interface SeenPage {
  readonly call: number;
  readonly return: number;
  readonly reverse: boolean;
  readonly limit: number;
  /** Last key of the previous page, or undefined for the first page. */
  readonly behind: string | undefined;
  readonly records: readonly SeenRecord[];
  /** Whether this is the last page of the scan. */
  readonly isLast: boolean;
  /** Applied index at which each partition was read. */
  readonly applied: Readonly<Record<string, number>>;
}

/** One read with `consistency=stale`. */
export interface SeenStale {
  readonly call: number;
  readonly return: number;
  readonly callMs: number;
  readonly key: string;
  readonly partition: number;
  /** The record, or undefined if the key was absent. */
  readonly record: SeenRecord | undefined;
  readonly status: number;
  /** Applied index of the replica that served the read. */
  readonly index: number;
  /** Whether the read fell back to the leader, which makes it linearizable. */
  readonly fromLeader: boolean;
  /** Upper bound on staleness reported in the response. */
  readonly ageMs: number | undefined;
  readonly maxStalenessMs: number | undefined;
  readonly minApplied: number | undefined;
}

export interface ReaderHost extends ClientHost {
  readonly sessions: readonly SessionPositions[];
}

/** Position of a scan in progress. */
interface Progress {
  readonly reverse: boolean;
  readonly limit: number;
  behind: string | undefined;
  cursor: string | undefined;
}

export class Readers {
  readonly pages: SeenPage[] = [];
  readonly stale: SeenStale[] = [];
  readonly #host: ReaderHost;
  readonly #random: SeededRandom;
  readonly #http: HttpClient;
  /** Partition of each key, learned from responses. It never changes. */
  readonly #partitions = new Map<string, number>();
  #busy = 0;
  #stopped = false;

  constructor(host: ReaderHost) {
    this.#host = host;
    this.#random = host.random.stream("readers");
    this.#http = new HttpClient(host.scheduler, this.#random, host.options.hangUpChance, host.load);
  }

  /** Number of readers that are still running. */
  get busy(): number {
    return this.#busy;
  }

  start(): void {
    const { scanners = 0, staleReaders = 0 } = this.#host.options.readers ?? {};
    for (let i = 0; i < scanners; i++) this.#repeat(this.#scanner());
    for (let i = 0; i < staleReaders; i++) {
      this.#repeat(this.#staleReader(this.#random.pick(this.#host.sessions)));
    }
  }

  stop(): void {
    this.#stopped = true;
  }

  async #repeat(step: () => Promise<void>): Promise<void> {
    this.#busy++;
    while (!this.#stopped) {
      await step();
      await this.#http.think(this.#random.between(0, 2 * PAUSE_MS));
    }
    this.#busy--;
  }

  /** Sends a GET to a random node. Returns undefined if there is no definite result. */
  async #ask(
    path: string,
    headers: Record<string, string> = {},
  ): Promise<HttpResponse | undefined> {
    const { scheduler, trace, nodes } = this.#host;
    const node = this.#random.pick(nodes);
    const attempt = await this.#http.send(node, { method: "GET", path, headers });
    const reported = attempt.kind === "decided"
      ? `${attempt.response.status} ${attempt.response.body.slice(0, 80)}`
      : attempt.reason;
    trace.note(scheduler.nowMs, "reader", `${path} ${node.name} -> ${reported}`);
    return attempt.kind === "decided" ? attempt.response : undefined;
  }

  // ------------------------------------------------------------------------------------------ scans

  #scanner(): () => Promise<void> {
    let progress: Progress | undefined;
    return async () => {
      progress ??= {
        reverse: this.#random.chance(0.3),
        limit: 1 + this.#random.int(PAGE_MAX),
        behind: undefined,
        cursor: undefined,
      };
      if (await this.#page(progress)) progress = undefined;
    };
  }

  /** Fetches one page and returns true if the scan is done. A failed page keeps its cursor. */
  async #page(progress: Progress): Promise<boolean> {
    const { reverse, limit, behind, cursor } = progress;
    const query = new URLSearchParams({ prefix: PLAIN_PREFIX, limit: String(limit) });
    if (reverse) query.set("reverse", "true");
    if (cursor !== undefined) query.set("cursor", cursor);
    const call = this.#host.nextEventIndex();
    const response = await this.#ask(`/keys?${query}`);
    if (response === undefined) return false;
    if (response.status !== 200) {
      this.#host.onViolation(`a scan page returned ${response.status}: ${response.body}`);
      return true;
    }
    const { keys, cursor: next, applied } = JSON.parse(response.body);
    const records: readonly SeenRecord[] = keys;
    const isLast = next === null;
    const eventIndex = this.#host.nextEventIndex();
    this.pages.push({ call, return: eventIndex, reverse, limit, behind, records, isLast, applied });
    progress.behind = records.at(-1)?.key ?? behind;
    progress.cursor = next ?? undefined;
    return isLast;
  }

  // ------------------------------------------------------------------------------------ stale reads

  #staleReader(positions: SessionPositions): () => Promise<void> {
    return async () => {
      const { scheduler, options } = this.#host;
      const key = `${PLAIN_PREFIX}${this.#random.int(options.keys)}`;
      const maxStalenessMs = this.#random.pick([undefined, 30, 100, 1000]);
      const known = this.#partitions.get(key);
      const minApplied = known === undefined ? undefined : positions.get(known);
      const call = this.#host.nextEventIndex();
      const callMs = scheduler.nowMs;
      const bound = maxStalenessMs === undefined ? "" : `&maxStaleness=${maxStalenessMs}`;
      const response = await this.#ask(
        `/key/${key}?consistency=stale${bound}`,
        minApplied === undefined ? {} : { "pontoon-min-applied": String(minApplied) },
      );
      if (response === undefined) return;
      const { status, headers, body } = response;
      const applied = headers.get("pontoon-applied");
      const index = Number(applied ?? headers.get("pontoon-applied-at"));
      const partition = Number(headers.get("pontoon-partition"));
      if ((status !== 200 && status !== 404) || !(index > 0) || !(partition > 0)) {
        const reported = JSON.stringify([...headers]);
        return this.#host.onViolation(`a stale read returned ${status}, ${reported}: ${body}`);
      }
      this.#partitions.set(key, partition);
      const age = headers.get("pontoon-staleness-ms");
      this.stale.push({
        call,
        return: this.#host.nextEventIndex(),
        callMs,
        key,
        partition,
        record: status === 200 ? JSON.parse(body) : undefined,
        status,
        index,
        fromLeader: applied !== null,
        ageMs: age === null ? undefined : Number(age),
        maxStalenessMs,
        minApplied,
      });
      advance(positions, partition, index);
    };
  }
}
