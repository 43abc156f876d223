// The entry point of transactions and of atomic reads across partitions. It runs each transaction
// on the path that `txn_path.ts` chooses.

import type { Clock } from "../../platform/ports.ts";
import { listTxnKeys } from "../../store/commands/operations.ts";
import { evaluateRecordCompare, isRecordCompare } from "../../store/comparisons.ts";
import { type Idempotency, type Key, recordRead, type TxnCommand } from "../../store/mod.ts";
import { isCollectionMarker } from "../../store/value.ts";
import type {
  AtomicReadResponse,
  CrossPartitionTxnResponse,
  Failure,
  RequestOptions,
  TxnOptions,
} from "../api/api_types.ts";
import type { Compressor } from "../compression.ts";
import { failure } from "../api/errors.ts";
import type { KvService } from "../api/kv_service.ts";
import type { NodeMetrics } from "../metrics.ts";
import { readAndValidate } from "./optimistic_read.ts";
import type { Reserver } from "../routing/reserver.ts";
import type { TxnCoordinator } from "./txn_coordinator.ts";
import { toTxnResponse } from "./votes.ts";
import { readPinned } from "./pinned_read.ts";
import { chooseTxnPath } from "./txn_path.ts";

type Result = CrossPartitionTxnResponse | Failure;

export interface TxnDeps {
  readonly clock: Clock;
  readonly service: KvService;
  readonly meters: Pick<NodeMetrics, "requestsBegun">;
  readonly coordinator: Pick<TxnCoordinator, "transact">;
  readonly reserver: Pick<Reserver, "commit">;
  readonly compressor?: Compressor | undefined;
  /** Runs `txn/read_only_txn.ts`. */
  evaluateReadOnly(command: TxnCommand, options: TxnOptions): Promise<Result | undefined>;
}

export class TxnService {
  readonly #deps: TxnDeps;

  constructor(deps: TxnDeps) {
    this.#deps = deps;
  }

  transact(
    command: TxnCommand,
    idempotency: Idempotency | undefined,
    options: TxnOptions,
  ): Promise<Result> {
    const path = chooseTxnPath(command, idempotency !== undefined, options);
    switch (path) {
      case "pinned-read":
        return readPinned(this.#deps.service, command, options.snapshotId!, options);
      case "validated-read":
        return this.#runValidatedRead(command, idempotency, options);
      case "single-entry":
        return this.#runSingleEntry(command, idempotency, options);
      default:
        return this.#runAcrossPartitions(path, command, idempotency, options);
    }
  }

  async #runValidatedRead(
    command: TxnCommand,
    idempotency: Idempotency | undefined,
    options: TxnOptions,
  ): Promise<Result> {
    const read = await this.#deps.evaluateReadOnly(command, options);
    if (read === undefined) {
      return this.transact(command, idempotency, { ...options, unlogged: false, since: undefined });
    }
    if (!read.ok || read.result.kind !== "txn" || !options.isSinglePartition) return read;
    const [revision]: Iterable<number> = read.applied.values(); // (invariant: revision-offset)
    return { ...read, result: { ...read.result, revision } };
  }

  async #runSingleEntry(
    command: TxnCommand,
    idempotency: Idempotency | undefined,
    options: RequestOptions,
  ): Promise<Result> {
    const response = await this.#deps.service.write(command, idempotency, options);
    if (!response.ok) return response;
    const { partition, applied: { result, replayed, appliedIndex }, timeMs = 0 } = response;
    return { ok: true, result, replayed, applied: new Map([[partition, appliedIndex]]), timeMs };
  }

  #runAcrossPartitions(
    path: "atomic-read" | "two-phase-commit",
    command: TxnCommand,
    idempotency: Idempotency | undefined,
    options: RequestOptions,
  ): Promise<Result> {
    const { clock, compressor, coordinator, meters, reserver } = this.#deps;
    if (compressor?.needsSlices(command)) {
      return compressor.packInSlices(command, clock)
        .then((packed) => this.#runAcrossPartitions(path, packed, idempotency, options));
    }
    meters.requestsBegun++;
    const packed = compressor?.pack(command) as TxnCommand | undefined ?? command;
    const send = (sent: RequestOptions) =>
      path === "atomic-read"
        ? this.#runAtomicRead(packed, sent)
        : coordinator.transact(packed, idempotency, sent);
    return options.reservation === undefined
      ? send(options)
      : reserver.commit(options, idempotency !== undefined, send);
  }

  /** Evaluates a read-only transaction on the records of `readAtomically`. */
  async #runAtomicRead(
    command: TxnCommand,
    options: RequestOptions,
  ): Promise<Result> {
    const { compares, then, else: otherwise } = command;
    const read = await this.#deps.service.readAtomically(listTxnKeys(command), options);
    if (!read.ok) return read;
    const { records } = read;
    let succeeded = true;
    for (const [i, compare] of compares.entries()) {
      if (compare.target === "value" && isCollectionMarker(records[i]?.value)) {
        return { ...toTxnResponse(false, read), result: { kind: "long-value" } };
      }
      succeeded = isRecordCompare(compare) && evaluateRecordCompare(compare, records[i]);
      if (!succeeded) break;
    }
    const first = compares.length + (succeeded ? 0 : then.length);
    const count = (succeeded ? then : otherwise).length;
    return toTxnResponse(succeeded, { ...read, records: records.slice(first, first + count) });
  }

  async readAtomically(
    keys: readonly Key[],
    options: RequestOptions,
  ): Promise<AtomicReadResponse | Failure> {
    const { clock, coordinator } = this.#deps;
    const deadlineMs = clock.monotonicMs() + options.timeoutMs;
    const seen = await readAndValidate(this.#deps, keys, options);
    if (seen !== undefined) return seen;
    // Validation kept failing, so read the keys under shared locks with two-phase commit.
    const then = keys.map((key) => ({ kind: "get", key }) as const);
    const command = { kind: "txn", compares: [], then, else: [] } as const;
    const timeoutMs = Math.max(1, deadlineMs - clock.monotonicMs());
    const response = await coordinator.transact(command, undefined, { ...options, timeoutMs });
    if (!response.ok) return { ...response, code: "unavailable", outcome: "none" };
    const { result, applied, timeMs, timesMs } = response;
    // The read is within its own size limit, so a retry succeeds once the keys change less often.
    if (result.kind !== "txn") {
      return failure(
        "unavailable",
        "none",
        "cannot read the keys: they keep changing and are too large to read under locks",
      );
    }
    const records = result.results.map(recordRead);
    return { ok: true, records, applied, timeMs, timesMs };
  }
}
