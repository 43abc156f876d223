// Stale reads for the first run of a transaction with `reads: "local"`, and their validation
// (invariant: local-reads-are-validated).
//
// The reads come from an open cache or the nearest replica. They need not form one state, because
// partitions lag independently and a stale read ignores locks. A callback could loop on such a
// mixture, so a long run is also validated while it runs. That happens in the background, and the
// callback waits only if it gets far ahead.

import type { CacheRegistry } from "../cache/registry.ts";
import type { CallExecutor } from "../calls/call_executor.ts";
import { decodeGetResponse, readRequest } from "../calls/key_requests.ts";
import { keyOfLatin1 } from "../encoding/key.ts";
import type { CallOptions, KvList, ListOptions, ListSelector } from "../types.ts";
import { ABSENT, type KeyRead, type ReadSet } from "./read_set.ts";
import { sendTxn } from "./send_txn.ts";

/** Number of reads before the first validation of a run. The interval then doubles. */
const VALIDATION_INTERVAL_READS_MIN = 32;
/** Longest interval, and the number of reads that a run may make during one validation. */
const VALIDATION_INTERVAL_READS_MAX = 1024;

interface Validation {
  /** The `changeCount` of the read set that it covers. */
  readonly changeCount: number;
  readonly isCurrent: Promise<boolean>;
  state: "in-flight" | "passed" | "failed";
}

export class LocalReads {
  readonly #caller: CallExecutor;
  readonly #caches: CacheRegistry;
  readonly #remaining: () => CallOptions;
  #latest: Validation = { changeCount: 0, isCurrent: Promise.resolve(true), state: "passed" };
  /** Number of reads that have counted towards the next validation. */
  #readCount = 0;
  #intervalReads = VALIDATION_INTERVAL_READS_MIN;

  constructor(caller: CallExecutor, caches: CacheRegistry, remaining: () => CallOptions) {
    this.#caller = caller;
    this.#caches = caches;
    this.#remaining = remaining;
  }

  async get(name: string): Promise<KeyRead> {
    const caller = this.#caller;
    const key = keyOfLatin1(name);
    const options = { consistency: "stale", json: "text" } as const;
    const entry = await this.#caches.get(
      key,
      options,
      () => caller.call(readRequest(caller.routing, key, options), this.#remaining()),
      (response) => decodeGetResponse(key, response, options),
    );
    return entry.revision === 0 ? ABSENT : { ...entry, knowsTtl: true };
  }

  /** Lists from a cache that covers the selector's prefix, or else returns `scan`. */
  list(selector: ListSelector, options: ListOptions, scan: KvList<unknown>): KvList<unknown> {
    return this.#caches.list(selector, options, () => scan);
  }

  /**
   * Counts a read of the callback, and starts a validation if one is due. Returns the result of a
   * validation if the read must wait for it.
   */
  countRead(reads: ReadSet): Promise<boolean> | undefined {
    const { state, changeCount, isCurrent } = this.#latest;
    if (state === "failed") return isCurrent;
    if (state === "in-flight") {
      return ++this.#readCount > VALIDATION_INTERVAL_READS_MAX ? isCurrent : undefined;
    }
    if (reads.changeCount > changeCount && ++this.#readCount >= this.#intervalReads) {
      this.#readCount = 0;
      this.#intervalReads = Math.min(2 * this.#intervalReads, VALIDATION_INTERVAL_READS_MAX);
      this.validate(reads);
    }
    return undefined;
  }

  /** Returns whether all reads were current at one instant since the run began. */
  validate(reads: ReadSet): Promise<boolean> {
    const { changeCount } = reads;
    if (changeCount > this.#latest.changeCount && this.#latest.state !== "failed") {
      const isCurrent = sendTxn(this.#caller, { if: reads.compares() }, this.#remaining)
        .then(({ succeeded }) => succeeded);
      const validation: Validation = { changeCount, isCurrent, state: "in-flight" };
      isCurrent.catch(() => false).then((passed) => {
        validation.state = passed ? "passed" : "failed";
      });
      this.#latest = validation;
    }
    return this.#latest.isCurrent;
  }
}
