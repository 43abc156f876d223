// Quiescence policy for one group: tracks idle time and decides when the group stops ticking. A
// replica that is waiting for a tick or a message must never quiesce (invariant: safe-quiescence).

import type { ReplicaId } from "../base/ids.ts";
import { type Message, MessageType, type RawNode } from "../raft/mod.ts";

/** Number of idle ticks after which a leader quiesces its group. */
const IDLE_TICKS = 10;

export class Quiescer {
  readonly #core: RawNode;
  readonly #mayBegin: () => boolean;
  readonly #listAbsent: (() => readonly ReplicaId[]) | undefined;
  /** Ticks since the last proposal, read or non-heartbeat message. */
  #idleTicks = 0;
  #wasAsleep = false;

  /**
   * Creates the policy. `mayBegin` returns true if neither the replica nor the node needs the group
   * to stay active. `listAbsent` returns the learners without which the group may quiesce.
   */
  constructor(core: RawNode, mayBegin: () => boolean, listAbsent?: () => readonly ReplicaId[]) {
    this.#listAbsent = listAbsent;
    this.#core = core;
    this.#mayBegin = mayBegin;
  }

  /** Resets the idle timer after a proposal or read. */
  resetIdleTimer(): void {
    this.#idleTicks = 0;
  }

  /** Ticks an active group, or quiesces it if it has been idle long enough. */
  tick(isLeader: boolean): void {
    if (
      !isLeader || ++this.#idleTicks < IDLE_TICKS || !this.#mayBegin() ||
      !this.#core.quiesce(this.#listAbsent?.())
    ) {
      this.#core.tick();
    }
  }

  /** Passes a peer's message to the core. */
  step(message: Message): void {
    if (message.type === MessageType.Quiesce && !this.#mayBegin()) {
      // Treat the message as a heartbeat, whose response keeps the leader active. This stops a
      // delayed Quiesce message from a disconnected leader from quiescing this replica.
      this.#core.step({ ...message, type: MessageType.Heartbeat, index: 0, logTerm: 0 });
    } else {
      if (!isIdleTraffic(message.type)) this.#idleTicks = 0;
      this.#core.step(message);
    }
  }

  wake(): void {
    this.#idleTicks = 0;
    this.#core.wake();
  }

  /**
   * Handles a failed send. Raft retries other messages, but the leader must not stay quiesced if a
   * member missed the Quiesce message.
   */
  unsent(message: Message): void {
    if (message.type === MessageType.Quiesce) this.#core.wake();
  }

  /** Returns true if the group quiesced or woke since the last call. */
  hasChangedState(): boolean {
    if (this.#wasAsleep === this.#core.quiescent) return false;
    this.#wasAsleep = this.#core.quiescent;
    return true;
  }
}

/** Returns true for messages that an idle group also sends. */
function isIdleTraffic(type: MessageType): boolean {
  return type === MessageType.Heartbeat || type === MessageType.HeartbeatResponse ||
    type === MessageType.Quiesce;
}
