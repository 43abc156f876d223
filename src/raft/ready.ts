// Builds the local storage messages of a `Ready`: append and apply requests for asynchronous
// storage writes, and their responses, which synchronous mode steps in `advance()`.

import type { Raft } from "./raft.ts";
import {
  type Entry,
  type HardState,
  LOCAL_APPEND_THREAD,
  LOCAL_APPLY_THREAD,
  type Message,
  MessageType,
  newMessage,
  type Snapshot,
} from "./types.ts";

/**
 * Builds the request to persist `entries`, `hardState` and `snapshot`. Messages that must wait for
 * durability are attached as its responses. Returns null if there is nothing to write or send.
 */
export function storageAppend(
  raft: Raft,
  entries: readonly Entry[],
  hardState: HardState | null,
  snapshot: Snapshot | null,
): Message | null {
  const nothing = entries.length === 0 && hardState === null && snapshot === null;
  if (nothing && raft.messagesAfterAppend.length === 0) return null;
  const order = newMessage(MessageType.StorageAppend, LOCAL_APPEND_THREAD, raft.id);
  order.entries = entries;
  order.snapshot = snapshot;
  if (hardState !== null) {
    order.term = hardState.term;
    order.vote = hardState.vote;
    order.commit = hardState.commit;
  }
  // Self-acknowledgements precede the stability notification, so that entry terms can still be read
  // from the unstable log while the acknowledgements are counted.
  const done = storageAppendResponse(raft, snapshot);
  order.responses = done === null ? raft.messagesAfterAppend : [...raft.messagesAfterAppend, done];
  return order;
}

/**
 * Builds the response that marks the current unstable state as durable, or returns null if there is
 * none.
 *
 * The response carries the current term and is ignored if the term has changed on delivery, because
 * the entries may have been replaced by a write that is still in flight (the ABA problem). It is
 * therefore attached whenever unstable entries exist, even if this request writes none. A term
 * change always causes a write, so a valid response eventually follows.
 */
export function storageAppendResponse(raft: Raft, snapshot: Snapshot | null): Message | null {
  const { log } = raft;
  if (log.unstable.length === 0 && snapshot === null) return null;
  const done = newMessage(MessageType.StorageAppendResponse, raft.id, LOCAL_APPEND_THREAD);
  done.term = raft.term;
  done.snapshot = snapshot;
  if (log.unstable.length > 0) {
    done.index = log.lastIndex();
    done.logTerm = log.lastTerm();
  }
  return done;
}

/**
 * Builds the request to apply committed entries. The request and its response have no term, because
 * committed entries are valid in every term.
 */
export function storageApply(raft: Raft, entries: readonly Entry[]): Message {
  const order = newMessage(MessageType.StorageApply, LOCAL_APPLY_THREAD, raft.id);
  order.entries = entries;
  order.responses = [storageApplyResponse(raft, entries)];
  return order;
}

/** Builds the response that reports `entries` as applied. */
export function storageApplyResponse(raft: Raft, entries: readonly Entry[]): Message {
  const done = newMessage(MessageType.StorageApplyResponse, raft.id, LOCAL_APPLY_THREAD);
  done.entries = entries;
  return done;
}
