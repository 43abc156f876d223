// Full snapshots that a leader streams from a clone, because it has no file to send: its files are
// checkpoints, which no other node can use, or its disk lacks the space for a new one.
//
// The clone is taken when the transfer begins, not when it is queued. After a failure it is kept
// for a short time, so that the next transfer resumes where the follower stopped.

import { registerGauges } from "../base/gauges.ts";
import type { ReplicaId } from "../base/ids.ts";
import { SNAPSHOT_RESUME_MS } from "../base/limits.ts";
import type { Clock, TimerHandle } from "../platform/ports.ts";
import type { SnapshotStream } from "../snapshot/mod.ts";
import type { StreamedImage } from "./cold_tier.ts";
import type { GroupSnapshots, SnapshotPoint } from "./storage_interfaces.ts";

interface Clone {
  readonly point: SnapshotPoint;
  readonly image: StreamedImage;
  readonly stream: SnapshotStream;
  /** Timer that releases the clone. It is undefined while a transfer uses the clone. */
  expiry: TimerHandle | undefined;
  /** Whether the clone must not be read any more. */
  isRevoked: boolean;
}

export class SnapshotStreams {
  readonly #clock: Clock;
  readonly #snapshots: GroupSnapshots;
  readonly #clones = new Map<ReplicaId, Clone>();

  constructor(clock: Clock, snapshots: GroupSnapshots) {
    this.#clock = clock;
    this.#snapshots = snapshots;
    registerGauges(clock, { "clones for snapshot streams": () => this.#clones.size });
  }

  /** Returns the position of the clone that a transfer to `to` uses or would resume. */
  findPoint(to: ReplicaId): SnapshotPoint | undefined {
    return this.#clones.get(to)?.point;
  }

  /**
   * Keeps a new clone for `to`, in place of any earlier clone. No transfer to it may be running.
   */
  add(to: ReplicaId, point: SnapshotPoint, image: StreamedImage): void {
    this.#release(to);
    const stream = this.#snapshots.stream(point, image.sizeBytes, () => this.#read(clone));
    const clone: Clone = { point, image, stream, expiry: undefined, isRevoked: false };
    this.#clones.set(to, clone);
  }

  /** Returns the stream for a transfer to `to`. The caller must call `end` afterwards. */
  begin(to: ReplicaId): SnapshotStream {
    const clone = this.#clones.get(to)!;
    clone.expiry?.cancel();
    clone.expiry = undefined;
    return clone.stream;
  }

  end(to: ReplicaId, delivered: boolean): void {
    const clone = this.#clones.get(to)!;
    if (delivered || clone.isRevoked) return this.#release(to);
    clone.expiry = this.#clock.setTimer(SNAPSHOT_RESUME_MS, () => this.#release(to));
  }

  /**
   * Releases every clone. A transfer in progress fails at its next chunk, and then releases its.
   */
  revoke(): void {
    for (const [to, clone] of this.#clones) {
      clone.isRevoked = true;
      if (clone.expiry !== undefined) this.#release(to);
    }
  }

  async *#read(clone: Clone): AsyncGenerator<Uint8Array> {
    try {
      for await (const chunk of clone.image.chunks()) {
        if (clone.isRevoked) throw new Error("the replica no longer sends this snapshot");
        yield chunk;
      }
    } catch (error) {
      // A later clone may not need the value that could not be read.
      clone.isRevoked = true;
      throw error;
    }
  }

  #release(to: ReplicaId): void {
    const clone = this.#clones.get(to);
    if (clone === undefined) return;
    this.#clones.delete(to);
    clone.expiry?.cancel();
    clone.stream.close();
    clone.image.release();
  }
}
