// Counts the client operations that a node executes, by partition. An operation counts once, on the
// node that executes it: a write on the leader, and a read on the replica that serves it. Rejected
// requests, replayed results and the validation of earlier reads do not count. The counts are not
// replicated state.

import type { PartitionId } from "../../base/ids.ts";
import { type LoadCounts, sumLoads } from "../../base/views/load_view.ts";
import {
  type Applied,
  decodeEnvelope,
  envelopesIn,
  isBatchable,
  type Key,
  type RecordView,
} from "../../store/mod.ts";
import { recordSizeBytes } from "../../store/records/record_page.ts";
import type { Command, TxnOperation } from "../../store/types.ts";
import type { ReadManyResponse } from "../api/api_types.ts";

/** Receiver of the keys that are accessed while hot keys are being sampled. */
export interface KeySampler {
  add(key: Key, isWrite: boolean): void;
}

export class PartitionLoad {
  /** The sampler, which is set only while somebody waits for hot keys. */
  sampler: KeySampler | undefined;
  /** The receiver of the keys that reads find, which is set only while there are caches. */
  cacheReads: { add(key: Key): void } | undefined;
  #reads = 0;
  #writes = 0;
  #readBytes = 0;
  #writtenBytes = 0;

  get counts(): LoadCounts {
    return {
      reads: this.#reads,
      writes: this.#writes,
      readBytes: this.#readBytes,
      writtenBytes: this.#writtenBytes,
    };
  }

  countRead(key: Key, record: RecordView | undefined): void {
    this.#reads++;
    this.sampler?.add(key, false);
    if (record === undefined) return;
    this.#readBytes += recordSizeBytes(record);
    this.cacheReads?.add(key);
  }

  countReadMany(keys: readonly Key[], found: Pick<ReadManyResponse, "records" | "ranges">): void {
    keys.forEach((key, i) => this.countRead(key, found.records[i]));
    for (const records of found.ranges) this.countPage(records);
  }

  /** Counts a page of a scan as one read. Its keys are not sampled. */
  countPage(records: readonly RecordView[]): void {
    this.#reads++;
    for (const record of records) this.#readBytes += recordSizeBytes(record);
  }

  /**
   * Counts a write that has no operation of its own in the log, because a later one replaced it.
   */
  countMergedWrite(key: Key): void {
    this.#writes++;
    this.sampler?.add(key, true);
  }

  /** Counts `count` single-key writes, each prefixed with its length. */
  countChanges(changes: Uint8Array, count: number): void {
    this.#writes += count;
    this.#writtenBytes += changes.length;
    if (this.sampler === undefined) return;
    for (const envelope of envelopesIn(changes)) this.#sample(decodeEnvelope(envelope).command);
  }

  /**
   * Counts an applied entry from its result, so that it need not be decoded. The operations of a
   * two-phase commit appear in the result of its commit, and their keys in its prepare.
   */
  countEntry(envelope: Uint8Array, { result, replayed }: Applied): void {
    if (replayed || result.kind === "busy") return;
    this.#writtenBytes += envelope.length;
    if (result.kind === "txn") {
      for (const outcome of result.results) {
        if (outcome.kind !== "get") this.#writes++;
        else if (outcome.omitted || !outcome.record) this.#reads++;
        else {
          this.countPage([outcome.record]);
          this.cacheReads?.add(outcome.record.key);
        }
      }
    } else if (isBatchable(envelope) || result.kind === "clearing") this.#writes++;
    if (this.sampler === undefined) return;
    const { command } = decodeEnvelope(envelope);
    if (command.kind === "txn" && result.kind === "txn") {
      for (const operation of result.succeeded ? command.then : command.else) {
        this.#sample(operation);
      }
    } else if (command.kind === "prepare" && result.kind === "prepared") {
      for (const operation of command.txn.then) this.#sample(operation);
    } else this.#sample(command);
  }

  #sample(operation: Command | TxnOperation): void {
    if ("key" in operation) this.sampler!.add(operation.key, operation.kind !== "get");
  }
}

/** The loads of all partitions. They outlive the replicas, so that the counts never fall. */
export class NodeLoad {
  readonly #partitions = new Map<PartitionId, PartitionLoad>();
  #sampler: KeySampler | undefined;

  get counts(): LoadCounts {
    return sumLoads(Array.from(this.#partitions.values(), ({ counts }) => counts));
  }

  forPartition(partition: PartitionId): PartitionLoad {
    const load = this.#partitions.get(partition) ?? new PartitionLoad();
    load.sampler = this.#sampler;
    this.#partitions.set(partition, load);
    return load;
  }

  forgetCacheReads(): void {
    for (const load of this.#partitions.values()) load.cacheReads = undefined;
  }

  setSampler(sampler: KeySampler | undefined): void {
    this.#sampler = sampler;
    for (const load of this.#partitions.values()) load.sampler = sampler;
  }
}
