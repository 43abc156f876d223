// Packs queued proposals into Raft entries. Independent writes share a batched entry where allowed
// (`store/entries/batched_entry.ts`), and the result records which changes of each proposal are in
// each entry.

import { assert } from "../base/assert.ts";
import { BatchedEntryBuilder, ChangeCursor } from "../store/mod.ts";

interface ProposalBase {
  readonly count: number;
  /** Whether the changes may share an entry, with each other or with other proposals. */
  readonly shares: boolean;
}

/** Individually submitted commands. */
export interface ProposedCommands extends ProposalBase {
  readonly envelopes: readonly Uint8Array[];
}

/** Changes submitted by one request. */
export interface ProposedChanges extends ProposalBase {
  readonly envelopes?: undefined;
  /** Length-prefixed changes. */
  readonly data: Uint8Array;
}

export type Proposed = ProposedCommands | ProposedChanges;

/** Consecutive changes of one proposal within one entry. */
export interface Part<P> {
  readonly proposal: P;
  /** Index of the first change within the proposal. */
  readonly first: number;
  readonly count: number;
}

/** A log entry and the proposals that it contains. */
export interface ProposedEntry<P> {
  readonly data: Uint8Array;
  /** Whether this is a batched entry, which has one result per change. */
  readonly isShared: boolean;
  /** Parts in the order in which their changes appear in the entry. */
  readonly parts: readonly Part<P>[];
}

/** Packs a queue of proposals into entries, preserving their order. */
export function packEntries<P extends Proposed>(queue: readonly P[]): ProposedEntry<P>[] {
  const entries: ProposedEntry<P>[] = [];
  let builder = new BatchedEntryBuilder();
  let parts: Part<P>[] = [];
  const close = () => {
    if (parts.length === 0) return;
    const [{ proposal: { envelopes }, first, count }] = parts;
    // A single command needs no batch wrapper.
    const alone = parts.length === 1 && count === 1 ? envelopes?.[first] : undefined;
    entries.push({ data: alone ?? builder.take(), isShared: alone === undefined, parts });
    builder = new BatchedEntryBuilder();
    parts = [];
  };
  for (const proposal of queue) {
    const { count } = proposal;
    let first = 0;
    if (!proposal.shares) {
      close();
      entries.push(...packUnbatched(proposal));
    } else if (proposal.envelopes !== undefined) {
      const { envelopes } = proposal;
      for (let position = 0; position < count; position++) {
        const envelope = envelopes[position];
        if (!builder.tryReserve(envelope, 0, envelope.length)) {
          if (position > first) parts.push({ proposal, first, count: position - first });
          close();
          const isReserved = builder.tryReserve(envelope, 0, envelope.length);
          assert(isReserved, "an empty entry must accept any write");
          first = position;
        }
        builder.add(envelope, 0, envelope.length, true);
      }
      parts.push({ proposal, first, count: count - first });
    } else {
      const { data } = proposal;
      const change = new ChangeCursor(data);
      let start = 0;
      for (let position = 0; position < count; position++) {
        const before = change.end;
        change.next();
        if (builder.tryReserve(data, change.start, change.end)) continue;
        if (position > first) {
          builder.add(data, start, before, false);
          parts.push({ proposal, first, count: position - first });
        }
        close();
        const isReserved = builder.tryReserve(data, change.start, change.end);
        assert(isReserved, "an empty entry must accept any write");
        first = position;
        start = before;
      }
      builder.add(data, start, change.end, false);
      parts.push({ proposal, first, count: count - first });
    }
  }
  close();
  return entries;
}

/**
 * Creates one entry per change, for proposals that must not be batched or when the feature level
 * does not support batching.
 */
function packUnbatched<P extends Proposed>(proposal: P & Proposed): ProposedEntry<P>[] {
  let envelopes: readonly Uint8Array[];
  if (proposal.envelopes !== undefined) envelopes = proposal.envelopes;
  else {
    const change = new ChangeCursor(proposal.data);
    // Copy the change, so that the log does not keep the entire request buffer alive.
    envelopes = Array.from({ length: proposal.count }, () => {
      change.next();
      return change.envelope.slice();
    });
  }
  return envelopes.map((data, first) => {
    return { data, isShared: false, parts: [{ proposal, first, count: 1 }] };
  });
}
