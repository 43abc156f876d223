// Checks what a proxy's callers see against the ledger of home, which has every version of each
// partition:
//
// - A read shows exactly the version at the index that it reports, so no transaction appears in
//   part.
// - The indexes of the copy never decrease, whatever happens to the machine.
// - A read is no older than its `maxStaleness`, its `Pontoon-Staleness-Ms` or its
//   `Pontoon-Min-Applied`.
// - A key with a TTL is missing only if it is overdue at home, or overdue at the proxy in an
//   outage.
// - A copy that reports no problem lacks no write for long.

import { latin1FromBytes, utf8Bytes } from "../../../../src/base/bytes.ts";
import {
  elementSlices,
  fieldSlices,
  fieldSource,
} from "../../../../src/client/encoding/json_slices.ts";
import { SIMULATION_EPOCH_MS } from "../../world/clock.ts";
import type { Item, Version } from "../tools/ledger.ts";
import type { Reply, Stage } from "./stage.ts";

/** Share by which the proxy's clock may run slow, and so understate an age. */
export const DRIFT = 0.005;
/** Time by which home's and the proxy's deadlines of a key may precede the ledger's. */
const DEADLINE_SLACK_MS = 2000;
/** Time in which a proxy has a write or reports a problem. A silent line takes 35 s to notice. */
const LAG_MS_MAX = 45_000;

/** Returns the bytes of a record's value. */
function decodeValue(source: string): string {
  const { value, encoding, contentType } = JSON.parse(source);
  if (encoding === "base64") return atob(value);
  return latin1FromBytes(
    utf8Bytes(contentType === "application/json" ? fieldSource(source, "value")! : value),
  );
}

/** What is known about a read when it is sent. */
export interface ReadContext {
  readonly startedMs: number;
  readonly maxStalenessMs?: number;
  readonly minApplied?: number;
  /**
   * Time by which the proxy's clock may have run ahead. It is 0 unless the proxy reports an outage.
   */
  readonly aheadMs: number;
  /** Whether the proxy says that it follows. */
  readonly isFollowing: boolean;
}

export class EdgeChecks {
  readonly #stage: Stage;
  /** The highest index that the copy of each prefix has shown, by prefix and partition. */
  readonly #shown = new Map<string, number>();

  constructor(stage: Stage) {
    this.#stage = stage;
  }

  /** Checks a stale scan of a whole prefix, which the copy has served. */
  checkScan(prefix: string, { json, text }: Reply, context: ReadContext): void {
    const { home } = this.#stage;
    const sources = elementSlices(text, fieldSlices(text).get("keys")!.start).map((
      { start, end },
    ) => text.slice(start, end));
    const found = new Map<string, string>(sources.map((source, i) => [json.keys[i].key, source]));
    for (const partition of this.#listPartitions(prefix)) {
      const index = json.applied[partition];
      const name = `${prefix} in partition ${partition}`;
      if (index < (this.#shown.get(name) ?? 0)) {
        this.#stage.fail(
          "the copy never goes back",
          `${name} went from ${this.#shown.get(name)} to ${index}`,
        );
      }
      this.#shown.set(name, index);
      const expected = [...this.#findVersion(partition, index).items.keys()].filter((key) =>
        key.startsWith(prefix)
      );
      const listed = [...found.keys()].filter((key) => home.partitionOf(key) === partition);
      for (const key of new Set([...expected, ...listed])) {
        this.#checkRecord(key, index, found.get(key), context);
      }
    }
  }

  /** Checks that a scan of a copy that reports no problem lacks no old write. */
  checkLag(prefix: string, { json }: Reply, { startedMs }: ReadContext): void {
    for (const partition of this.#listPartitions(prefix)) {
      const missed = this.#stage.home.ledger.versions(partition).find(({ revision, items }) =>
        revision > json.applied[partition] &&
        items.entries().some(([key, item]) => key.startsWith(prefix) && item.revision === revision)
      );
      const lagMs = SIMULATION_EPOCH_MS + startedMs - (missed?.atMs ?? Infinity);
      if (lagMs <= LAG_MS_MAX) continue;
      const message = `${prefix} lacks a write of ${lagMs} ms ago in partition ${partition}`;
      this.#stage.fail("a proxy catches up, or reports a problem", message);
    }
  }

  #listPartitions(prefix: string): readonly number[] {
    const { home } = this.#stage;
    return prefix.startsWith("{") ? [home.partitionOf(prefix)] : home.partitions;
  }

  /** Checks the response to a stale get, from the copy or from home. */
  checkGet(key: string, { status, headers, text }: Reply, context: ReadContext): void {
    const index = Number(headers.get("pontoon-applied-at") ?? headers.get("pontoon-applied"));
    this.#checkRecord(key, index, status === 200 ? text : undefined, context);
    if (index < (context.minApplied ?? 0)) {
      this.#stage.fail(
        "Pontoon-Min-Applied is met",
        `${key} was read at ${index}, below ${context.minApplied}`,
      );
    }
    const ageMs = Math.min(
      context.maxStalenessMs ?? Infinity,
      Number(headers.get("pontoon-staleness-ms") ?? Infinity),
    );
    const { home } = this.#stage;
    const partition = home.partitionOf(key);
    const { revision } = this.#findVersion(partition, index).items.get(key) ?? {};
    const missed = home.ledger.versions(partition).find((version) =>
      version.revision > index && version.items.get(key)?.revision !== revision
    );
    const missedMs = SIMULATION_EPOCH_MS + context.startedMs - (missed?.atMs ?? Infinity);
    if (missedMs > (1 + 2 * DRIFT) * ageMs + 1) {
      this.#stage.fail(
        "a read is no older than it claims",
        `${key} claimed ${ageMs} ms, and lacked a write of ${missedMs} ms ago`,
      );
    }
  }

  /** Checks that Redis's values of one partition's keys are those of a version between two scans. */
  checkValues(
    keys: readonly string[],
    values: unknown,
    from: Readonly<Record<number, number>>,
    to: Readonly<Record<number, number>>,
  ): void {
    const { home } = this.#stage;
    const partition = home.partitionOf(keys[0]);
    const first = this.#findVersion(partition, from[partition]).revision;
    const shown = JSON.stringify(values);
    const isRight = home.ledger.versions(partition).some(({ revision, items }) =>
      revision >= first && revision <= to[partition] &&
      JSON.stringify(keys.map((key) => items.get(key)?.value ?? null)) === shown
    );
    if (isRight) return;
    const message = `${keys} were never ${shown.slice(0, 300)} from index ${first} to ${
      to[partition]
    }`;
    this.#stage.fail("the copy shows a committed state", message);
  }

  #findVersion(partition: number, index: number): Version {
    return this.#stage.home.ledger.versions(partition).findLast(({ revision }) =>
      revision <= index
    )!;
  }

  /** Checks the JSON of a key's record, or its absence, at an index. */
  #checkRecord(
    key: string,
    index: number,
    source: string | undefined,
    { aheadMs }: ReadContext,
  ): void {
    const partition = this.#stage.home.partitionOf(key);
    const item = this.#findVersion(partition, index).items.get(key);
    const record = source === undefined ? undefined : JSON.parse(source);
    const isRight = source === undefined || item === undefined
      ? source === undefined && (item === undefined || this.#mayBeOverdue(partition, item, aheadMs))
      : record.revision === item.revision && record.contentType === item.contentType &&
        decodeValue(source) === item.value &&
        (record.ttlMs === undefined) === (item.ttlMs === undefined);
    if (isRight) return;
    this.#stage.fail(
      "the copy shows a committed state",
      `at index ${index}, ${key} was ${JSON.stringify(item)?.slice(0, 300)} at home, and ${
        source?.slice(0, 300)
      } at the proxy`,
    );
  }

  #mayBeOverdue(partition: number, { revision, ttlMs = Infinity }: Item, aheadMs: number): boolean {
    const writtenMs = this.#findVersion(partition, revision).atMs - SIMULATION_EPOCH_MS;
    return this.#stage.scheduler.nowMs + aheadMs >
      writtenMs + (1 - DRIFT) * ttlMs - DEADLINE_SLACK_MS;
  }
}
