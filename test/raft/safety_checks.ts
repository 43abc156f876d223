// Checks Raft's safety properties (figure 3 of the paper), durability and read linearizability on a
// running group. Records the group's full history and throws on the first violation.

import { assert, assertEquals } from "@std/assert";
import {
  type MemoryStorage,
  type Message,
  MessageType,
  type RawNode,
  Role,
} from "../../src/raft/mod.ts";

/** One run of a replica, from start to crash. */
export interface Incarnation {
  readonly id: number;
  readonly incarnation: number;
  readonly raw: RawNode;
  readonly disk: MemoryStorage;
}

export class SafetyChecks {
  /** Leader of each term, identified by replica and incarnation. */
  readonly #leaders = new Map<number, string>();
  /** For each committed index, the entry's term and the highest term that may have committed it. */
  readonly #committed = new Map<number, { term: number; inTerm: number }>();
  /** State after each applied index. */
  readonly #states = new Map<number, number>();
  /** Lowest index that each pending read may return. */
  readonly #reads = new Map<number, { replica: number; atLeast: number }>();
  #highestCommit = 1;
  #readsDone = 0;

  get highestCommit(): number {
    return this.#highestCommit;
  }

  get elections(): number {
    return this.#leaders.size;
  }

  get readsDone(): number {
    return this.#readsDone;
  }

  /** Checks a replica's current state. Call this whenever the replica may have changed. */
  observe(replica: Incarnation): void {
    const { id, incarnation, raw, disk } = replica;
    if (raw.role === Role.Leader) {
      const leader = `replica ${id}, incarnation ${incarnation}`;
      const known = this.#leaders.get(raw.term);
      if (known === undefined) {
        this.#leaders.set(raw.term, leader);
        this.#checkLeaderCompleteness(raw);
      } else {
        // A new incarnation counts as a different leader, because it may have lost entries.
        assertEquals(leader, known, `election safety: two leaders in term ${raw.term}`);
      }
    }
    for (let index = Math.max(raw.firstIndex, disk.firstIndex()); index <= raw.applied; index++) {
      const term = raw.termAt(index);
      const known = this.#committed.get(index);
      if (known === undefined) this.#committed.set(index, { term, inTerm: raw.term });
      else assertEquals(term, known.term, `two entries were committed at ${index}`);
    }
    this.#highestCommit = Math.max(this.#highestCommit, raw.committed);
  }

  /** Checks Leader Completeness: a leader has every entry committed in earlier terms. */
  #checkLeaderCompleteness(leader: RawNode): void {
    const { firstIndex, lastIndex, term } = leader.status();
    for (const [index, committed] of this.#committed) {
      if (committed.inTerm >= term || index < firstIndex) continue;
      assert(
        index <= lastIndex,
        `leader completeness: the leader of term ${term} lacks entry ${index}`,
      );
    }
  }

  /** Checks State Machine Safety: all replicas have the same state at the same index. */
  checkState(index: number, state: number): void {
    const known = this.#states.get(index);
    if (known !== undefined) assertEquals(state, known, `states differ after index ${index}`);
    this.#states.set(index, state);
  }

  /**
   * Checks Log Matching: logs that share an entry's index and term are identical up to that entry.
   */
  checkLogMatching(disks: readonly MemoryStorage[]): void {
    for (const a of disks) {
      for (const b of disks) {
        if (a === b) break;
        const low = Math.max(a.firstIndex(), b.firstIndex());
        let matched = false;
        for (let index = Math.min(a.lastIndex(), b.lastIndex()); index >= low; index--) {
          const same = a.term(index) === b.term(index);
          assert(
            same || !matched,
            `log matching: two logs match above ${index} but differ at ${index}`,
          );
          matched ||= same;
        }
      }
    }
  }

  /** Checks that a response released by a completed write depends only on durable state. */
  checkDurable(id: number, disk: MemoryStorage, m: Message): void {
    if (m.reject) return;
    const { hardState } = disk.initialState();
    if (m.type === MessageType.VoteResponse) {
      assert(
        hardState.term > m.term || (hardState.term === m.term && hardState.vote === m.to),
        `${id} sends a vote that is not durable`,
      );
    } else if (m.type === MessageType.AppendResponse) {
      assert(hardState.term >= m.term, `${id} acknowledges in a term that is not durable`);
      if (m.term === hardState.term) {
        assert(disk.lastIndex() >= m.index, `${id} acknowledges entries that are not durable`);
      }
    }
  }

  /** Records the start of a ReadIndex request. */
  readAsked(replica: number, context: number): void {
    this.#reads.set(context, { replica, atLeast: this.#highestCommit });
  }

  /**
   * Checks linearizability: the read index covers every entry committed before the read started.
   */
  readDone(replica: number, context: number, index: number): void {
    const read = this.#reads.get(context);
    if (read === undefined) return;
    assertEquals(read.replica, replica, "a read must complete on the replica that started it");
    assert(
      index >= read.atLeast,
      `read index ${index} is below the earlier commit index ${read.atLeast}`,
    );
    this.#reads.delete(context);
    this.#readsDone++;
  }
}
