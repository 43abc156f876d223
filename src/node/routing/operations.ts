// The kinds of client operations that go to a partition's leader: how each runs if that is here, and how it travels if
// the leader is elsewhere.

import type { PartitionId } from "../../base/ids.ts";
import { failure, unreadable } from "../failure.ts";
import { decodeChangesAnswer, decodeWriteAnswer, encodeRequest, RequestKind } from "../forward.ts";
import type { DataPartition } from "../hosting/data_partition.ts";
import type { RequestOutcome } from "../request_outcome.ts";
import type { ChangesAnswer, Failure, WriteAnswer } from "../api_types.ts";
import type { ReadKind } from "./reads.ts";

/** How one kind of operation is run here, and how it travels. */
export interface Operation<Answer> {
  readonly partition: PartitionId;
  /** `settle` runs once. */
  local(
    partition: DataPartition,
    deadlineMs: number,
    settle: (answer: Answer | Failure) => void,
  ): void;
  encode(): Uint8Array;
  decode(bytes: Uint8Array): Answer | Failure;
  /** Whether it may be sent again after a sending whose fate is unknown. */
  readonly repeatable: boolean;
  /** Others wait for its answer: it is held back neither by locked keys nor for long by a missing leader. */
  readonly isPrompt?: boolean;
  /** Whether an unknown fate matters to the client (writes), or nothing can have happened (reads). */
  readonly changes: boolean;
  /**
   * Passes the rejections inside a successful response through `outcome`. Called only after an
   * attempt of unknown outcome.
   */
  report?(answer: Answer, outcome: RequestOutcome): Answer | Failure;
}

/**
 * Returns what to report for a write. A full idempotency table rejects one attempt without recording
 * the rejection, so an earlier attempt of unknown outcome can still be applied afterwards.
 */
function reportWrite(
  answer: WriteAnswer | Failure,
  outcome: RequestOutcome,
): WriteAnswer | Failure {
  if (!answer.ok) return outcome.report(answer);
  if (answer.applied.result.kind !== "idempotency-table-full") return answer;
  return outcome.report(failure("idempotency-table-full", "none", "the idempotency table is full"));
}

export class WriteOperation implements Operation<WriteAnswer> {
  readonly changes = true;
  #isGiven = false;

  constructor(
    readonly partition: PartitionId,
    readonly envelope: Uint8Array,
    readonly repeatable: boolean,
    readonly isPrompt = false,
  ) {}

  local(
    data: DataPartition,
    deadlineMs: number,
    settle: (answer: WriteAnswer | Failure) => void,
  ): void {
    // A proposal keeps the bytes it was given, so a second attempt needs its own.
    const envelope = this.#isGiven ? this.envelope.slice() : this.envelope;
    this.#isGiven = true;
    data.write(envelope, deadlineMs, settle);
  }

  encode(): Uint8Array {
    return encodeRequest(RequestKind.Write, this.partition, this.envelope);
  }

  decode(bytes: Uint8Array): WriteAnswer | Failure {
    return decodeWriteAnswer(bytes);
  }

  report(answer: WriteAnswer, outcome: RequestOutcome): WriteAnswer | Failure {
    return reportWrite(answer, outcome);
  }
}

/** Changes that travel to the leader together; there each has its own outcome. */
export class ChangesOperation implements Operation<ChangesAnswer> {
  readonly changes = true;

  constructor(
    readonly partition: PartitionId,
    readonly encoded: Uint8Array,
    readonly count: number,
    readonly repeatable: boolean,
  ) {}

  local(
    data: DataPartition,
    deadlineMs: number,
    settle: (answer: ChangesAnswer | Failure) => void,
  ): void {
    data.writeMany(this.encoded, this.count, deadlineMs, settle);
  }

  encode(): Uint8Array {
    return encodeRequest(RequestKind.Changes, this.partition, this.encoded);
  }

  decode(bytes: Uint8Array): ChangesAnswer | Failure {
    const answer = decodeChangesAnswer(bytes);
    return answer.ok && answer.count !== this.count ? unreadable() : answer;
  }

  report(answer: ChangesAnswer, outcome: RequestOutcome): ChangesAnswer {
    return { ok: true, count: answer.count, at: (index) => reportWrite(answer.at(index), outcome) };
  }
}

export class ReadOperation<Query, Answer> implements Operation<Answer> {
  readonly changes = false;
  readonly repeatable = true;

  constructor(
    readonly kind: ReadKind<Query, Answer>,
    readonly partition: PartitionId,
    readonly query: Query,
  ) {}

  local(
    data: DataPartition,
    deadlineMs: number,
    settle: (answer: Answer | Failure) => void,
  ): void {
    this.kind.run(data, this.query, deadlineMs, settle);
  }

  encode(): Uint8Array {
    return this.kind.encode(this.partition, this.query);
  }

  decode(bytes: Uint8Array): Answer | Failure {
    return this.kind.decode(bytes, this.query);
  }
}
