// Idempotency session for a frontend's writes to one partition, so that a resent write takes effect
// only once (invariant: frontend-sessions). Each write acknowledges all sequence numbers below the
// oldest one in flight, which lets the partition drop their cached results.

import { hexFromBytes } from "../../base/bytes.ts";
import type { PartitionId } from "../../base/ids.ts";
import type { Random } from "../../platform/ports.ts";
import { FINGERPRINT_SIZE_BYTES } from "../../store/mod.ts";
import type { Idempotency, RequestId } from "../../store/types.ts";

const SESSION_ID_SIZE_BYTES = 16;
/**
 * A constant fingerprint. It suffices because a node never reuses a sequence number for another
 * command.
 */
const FINGERPRINT = new Uint8Array(FINGERPRINT_SIZE_BYTES);

export class WriteSession {
  readonly #sessionId: string;
  #sequence = 0;
  /** Sequence numbers of the writes in flight, in ascending order. */
  readonly #open = new Set<number>();

  constructor(random: Random) {
    this.#sessionId = hexFromBytes(random.bytes(SESSION_ID_SIZE_BYTES));
  }

  /** Returns the identity of a new write, which stays in flight until `close`. */
  open(): RequestId {
    const sequence = ++this.#sequence;
    this.#open.add(sequence);
    const [oldestOpen] = this.#open;
    return { sessionId: this.#sessionId, sequence, acknowledgedThrough: oldestOpen - 1 };
  }

  close({ sequence }: RequestId): void {
    this.#open.delete(sequence);
  }

  /** Runs `write` with a new sequence number, which stays in flight until `write` completes. */
  async run<Result>(write: (idempotency: Idempotency) => Promise<Result>): Promise<Result> {
    const request = this.open();
    const { sessionId, sequence, acknowledgedThrough } = request;
    try {
      return await write({
        kind: "session",
        sessionId,
        sequence,
        acknowledgedThrough,
        fingerprint: FINGERPRINT,
      });
    } finally {
      this.close(request);
    }
  }
}

/** A session for each partition, which is created at the partition's first write. */
export class PartitionSessions {
  readonly #random: Random;
  readonly #sessions = new Map<PartitionId, WriteSession>();

  constructor(random: Random) {
    this.#random = random;
  }

  get(partition: PartitionId): WriteSession {
    const session = this.#sessions.get(partition) ?? new WriteSession(this.#random);
    this.#sessions.set(partition, session);
    return session;
  }

  /** Runs `write` in the partition's session. */
  run<Result>(
    partition: PartitionId,
    write: (idempotency: Idempotency) => Promise<Result>,
  ): Promise<Result> {
    return this.get(partition).run(write);
  }
}
