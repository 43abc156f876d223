// Reads a range of one partition's watch history in batches, and waits for a replica that has not
// reached the range's end yet.

import type { PartitionId } from "../../base/ids.ts";
import { sleep } from "../../base/sleep.ts";
import { failure } from "../../node/api/errors.ts";
import type { EventsResponse, Failure, NodeService } from "../../node/service.ts";
import type { Clock } from "../../platform/ports.ts";
import { isAfter, type WatchPosition, WHOLE_REVISION } from "../../store/mod.ts";
import type { WatchFilter } from "../../store/types.ts";

/** Polling interval while a replica has not reached `until`. */
const RETRY_MS = 4;

export interface HistoryRange {
  readonly partition: PartitionId;
  /** Position after which the range starts. */
  readonly position: WatchPosition;
  /** Last revision of the range. It must be committed. */
  readonly until: number;
}

export interface HistoryHost {
  readonly service: Pick<NodeService, "events">;
  readonly clock: Clock;
  /** Time allowed for a replica to catch up to `until`. */
  readonly timeoutMs: number;
  /** Signal that aborts when the client disconnects. */
  readonly signal: AbortSignal;
}

export type HistoryBatch = Pick<EventsResponse, "ok" | "events" | "timeMs">;

export class HistoryReader {
  /** Whether the last batch has reached the end of the range. */
  isDone = false;
  readonly #host: HistoryHost;
  readonly #filter: WatchFilter;
  readonly #partition: PartitionId;
  readonly #until: number;
  #position: WatchPosition;

  constructor(host: HistoryHost, filter: WatchFilter, range: HistoryRange) {
    this.#host = host;
    this.#filter = filter;
    this.#partition = range.partition;
    this.#position = range.position;
    this.#until = range.until;
  }

  /** Reads the next batch. Only the last one can be empty. */
  async read(): Promise<HistoryBatch | Failure> {
    const { service, clock, signal, timeoutMs } = this.#host;
    // The time that the client takes to read earlier events does not count against the replica.
    const deadlineMs = clock.monotonicMs() + timeoutMs;
    while (!signal.aborted) {
      const response = await service.events(this.#partition, this.#position, this.#filter, false)
        .result;
      const hasAdvanced = response.ok && isAfter(response.position, this.#position);
      if (response.ok) {
        const events = response.events.filter(({ revision }) => revision <= this.#until);
        const { revision, subIndex } = response.position;
        this.isDone = revision > this.#until ||
          revision === this.#until && subIndex === WHOLE_REVISION;
        this.#position = response.position;
        if (this.isDone || events.length > 0) return { ok: true, events, timeMs: response.timeMs };
      } else if (
        response.code === "history-gone" || response.code === "forbidden" ||
        clock.monotonicMs() >= deadlineMs
      ) return response;
      if (clock.monotonicMs() >= deadlineMs) {
        const why = `no replica of partition ${this.#partition} caught up with its leader in time`;
        return failure("unavailable", "none", why);
      }
      // A read that has passed the changes of other keys has not waited for its replica.
      if (hasAdvanced) await new Promise<void>((resolve) => clock.defer(resolve));
      else await sleep(clock, RETRY_MS);
    }
    return failure("unavailable", "none", "the request was aborted");
  }
}
