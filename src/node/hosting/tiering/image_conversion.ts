// Converts a leader's image into a checkpoint while it arrives, so that its values are on disk only
// once (invariant: transfer-needs-space-at-target).
//
// 1. Load the chunks into a scratch store, which spills to the replica's value files.
// 2. Sync those files, and write the scratch store's checkpoint under the image's index.
// 3. Keep the files until the replica has loaded the checkpoint, like any received snapshot.
//
// The replica's own state is untouched until the log names the checkpoint. After an earlier crash,
// recovery deletes the checkpoint and its files (invariant: recovery-trusts-named-checkpoint).

import { CodecError } from "../../../base/codec.ts";
import { sleep } from "../../../base/sleep.ts";
import { type Clock, DiskError } from "../../../platform/ports.ts";
import {
  type ChunkConsumer,
  SnapshotError,
  type SnapshotFile,
  type SnapshotMetadata,
  type SnapshotStore,
} from "../../../snapshot/mod.ts";
import type { StoreMachine } from "../../../store/mod.ts";
import type { ValueStore } from "../../../values/mod.ts";
import type { HostedData } from "../hosted_replica.ts";

/** Interval between checks for room in the write buffers, or for the end of an own snapshot. */
const POLL_MS = 5;

interface ConversionDeps {
  readonly clock: Clock;
  readonly store: SnapshotStore;
  readonly valueStore: Pick<ValueStore, "hasRoom" | "isWriteStalled">;
}

/**
 * Returns whether a snapshot is beyond the replica's log. Only such an image may be converted,
 * because the checkpoint of any other could overwrite the file that the log names.
 */
export function isBeyondLog({ replica }: HostedData, { index }: SnapshotMetadata): boolean {
  return !replica.ended && index > replica.core.lastIndex;
}

export class ImageConversion implements ChunkConsumer {
  readonly #deps: ConversionDeps;
  readonly #hosted: HostedData;
  readonly #metadata: SnapshotMetadata;
  readonly #scratch: StoreMachine;
  readonly #loader: ReturnType<StoreMachine["beginLoad"]>;
  #isClosed = false;

  constructor(deps: ConversionDeps, hosted: HostedData, metadata: SnapshotMetadata) {
    this.#deps = deps;
    this.#hosted = hosted;
    this.#metadata = metadata;
    this.#scratch = hosted.tier.createScratch();
    this.#loader = this.#scratch.beginLoad(0);
  }

  async push(chunk: Uint8Array): Promise<void> {
    while (this.#mustWait(!this.#deps.valueStore.hasRoom)) await sleep(this.#deps.clock, POLL_MS);
    try {
      this.#loader.push(chunk);
    } catch (error) {
      if (!(error instanceof CodecError)) throw error;
      // A sender may resume from another clone, whose chunks end elsewhere.
      throw new SnapshotError("damaged", `Cannot convert the snapshot: ${error.message}`);
    }
    this.#hosted.tier.noteScratch(this.#loader.sizeBytes);
  }

  async finish(): Promise<SnapshotFile> {
    const { clock, store } = this.#deps;
    const { replica, tier } = this.#hosted;
    this.#requireWanted();
    this.#loader.finish();
    await tier.sync();
    while (this.#mustWait(replica.isWritingSnapshot)) await sleep(clock, POLL_MS);
    const { cold, snapshotBytes } = this.#scratch.store;
    const kind = cold!.size > 0 ? "checkpoint" : "image";
    const clone = this.#scratch[kind]();
    const file = await store.write({
      metadata: this.#metadata,
      kind,
      chunks: () => clone.chunks(),
      isAbandoned: () => replica.ended,
      expectedBytes: snapshotBytes,
    }).finally(() => clone.release());
    if (replica.ended) {
      store.removeUnnamed(file);
      this.#requireWanted();
    }
    tier.keepConverted(cold!.liveBytes);
    return file;
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#loader.abort();
    this.#scratch.store.release();
    this.#hosted.tier.noteScratch(0);
    this.#hosted.tier.values.collect();
  }

  /** Returns `isBusy`, or throws if the conversion cannot go on. */
  #mustWait(isBusy: boolean): boolean {
    this.#requireWanted();
    if (!this.#deps.valueStore.isWriteStalled) return isBusy;
    throw new DiskError("no-space", "Cannot store the snapshot's values: the disk is full");
  }

  #requireWanted(): void {
    if (!this.#isClosed && isBeyondLog(this.#hosted, this.#metadata)) return;
    throw new SnapshotError("abandoned", "Cannot convert the snapshot: it is no longer needed");
  }
}
