// Snapshot policy for one replica: decides when to take a snapshot and which snapshot to send to a
// follower. At most one snapshot is written at a time. A follower that needs a snapshot again gets
// a newer snapshot if the state has advanced.

import { assert } from "../base/assert.ts";
import type { LogIndex, ReplicaId, Term } from "../base/ids.ts";
import { type Message, MessageType, newMessage, NO_DATA } from "../raft/mod.ts";
import type { SnapshotPoint } from "./storage_interfaces.ts";
import type { StateMachine } from "./state_machine.ts";
import type { ReplicaOptions } from "./options.ts";
import { toSnapshotMetadata } from "./log_cache.ts";

/** Delay after a failed snapshot write. An immediate retry would not help on a full disk. */
const RETRY_MS = 1000;

type Options = Pick<
  ReplicaOptions<unknown>,
  "id" | "snapshots" | "log" | "links" | "logger" | "clock" | "wake" | "snapshotLogBytes"
>;

export interface SnapshottingReplica {
  readonly machine: StateMachine<unknown>;
  /** Returns the log position of the applied state. */
  point(): SnapshotPoint;
  /** Returns true if the state machine is usable. */
  serving(): boolean;
  stopped(): boolean;
  term(): Term;
  /** Reports the outcome of a snapshot transfer that the core requested. */
  sent(to: ReplicaId, delivered: boolean): void;
}

export class Snapshotting {
  readonly #options: Options;
  readonly #replica: SnapshottingReplica;
  /** Index of the last snapshot sent to each follower that lost its state. */
  readonly #lastSentIndex = new Map<ReplicaId, LogIndex>();
  #writing = false;
  #wanted = false;

  constructor(options: Options, replica: SnapshottingReplica) {
    this.#options = options;
    this.#replica = replica;
  }

  /** Whether a snapshot is being written. */
  get writing(): boolean {
    return this.#writing;
  }

  /** Upper bound on the next snapshot's size: the last snapshot plus the log since then. */
  get sizeBytesMax(): number {
    const { log, snapshots } = this.#options;
    return (snapshots.latest?.sizeBytes ?? 0) + log.bytesSinceSnapshot;
  }

  /** Requests a snapshot regardless of the log size. */
  want(): void {
    this.#wanted = true;
  }

  /** Starts a snapshot if one is due. */
  maybeTake(): void {
    const { log, snapshots, snapshotLogBytes, logger, clock, wake } = this.#options;
    if (this.#writing || !this.#replica.serving()) return;
    const { latest } = snapshots;
    // Wait until the log has grown by at least the last snapshot's size. This bounds write
    // amplification: snapshots write no more than the log does.
    const dueBytes = Math.max(snapshotLogBytes, latest?.sizeBytes ?? 0);
    if (log.bytesSinceSnapshot < dueBytes && !this.#wanted) return;
    this.#wanted = false;
    const point = this.#replica.point();
    if (latest !== undefined && latest.point.index >= point.index) return;
    this.#writing = true;
    const done = () => {
      this.#writing = false;
      wake();
    };
    this.#take(point).then(done, (cause) => {
      // A replica that was removed during the write has lost its files and needs no snapshot.
      if (this.#replica.stopped()) return;
      logger.log("error", "snapshot failed", {
        event: "snapshot.write_failed",
        error: String(cause),
      });
      clock.setTimer(RETRY_MS, done);
    });
  }

  async #take(point: SnapshotPoint): Promise<void> {
    const image = this.#replica.machine.image();
    await this.#options.snapshots.write(point, image.chunks());
    if (!this.#replica.stopped()) this.#options.log.snapshotTaken(point);
    image.release?.();
  }

  /** Sends the latest snapshot in response to a Snapshot message from the core. */
  send(message: Message): void {
    const { snapshots, links, wake } = this.#options;
    const file = snapshots.latest;
    assert(
      file !== undefined && message.snapshot !== null,
      "the snapshot offered to the core must exist",
    );
    const snapshot = { ...message.snapshot, metadata: toSnapshotMetadata(file.point) };
    links.sendSnapshot(message.to, file, { ...message, snapshot }).then((delivered) => {
      if (this.#replica.stopped()) return;
      this.#replica.sent(message.to, delivered);
      wake();
    });
  }

  /**
   * Sends the latest snapshot to a follower that lost its state but not its log, or requests a new
   * snapshot first. The follower continues from its own log, so this replica's log need not reach
   * back that far.
   */
  sendLatest(to: ReplicaId): void {
    const { id, snapshots, links, wake } = this.#options;
    const file = snapshots.latest;
    // A follower that asks again after receiving this snapshot needs a newer snapshot.
    const isOld = file !== undefined && this.#lastSentIndex.get(to) === file.point.index &&
      file.point.index < this.#replica.point().index;
    if (file === undefined || isOld) {
      this.#wanted = true;
      return wake();
    }
    this.#lastSentIndex.set(to, file.point.index);
    const message = newMessage(MessageType.Snapshot, to, id);
    message.term = this.#replica.term();
    message.snapshot = { data: NO_DATA, metadata: toSnapshotMetadata(file.point) };
    links.sendSnapshot(to, file, message);
  }
}
