// Piggybacking of commit notices, the empty appends that tell a follower the commit index. A notice
// that is written alone wakes the follower once more for each write, so it is queued on the link
// and travels with later traffic. Only the delay depends on this file, never a result.
//
// - If clients watch or read the follower's replica, the notice leaves at the end of the turn,
//   together with the responses to the entries that it commits.
// - Otherwise the follower says so in its acknowledgements, and the notice waits for the link's next
//   write. A linearizable read is not delayed, because its read index arrives behind the notice.

import type { ReplicaId } from "../base/ids.ts";
import { UNREAD_APPENDS_MIN } from "../base/limits.ts";
import { type Message, MessageType } from "../raft/mod.ts";
import type { ReplicaOptions } from "./options.ts";

/** The `context` of an append response from a replica without readers. Older leaders ignore it. */
const CONTEXT_UNREAD = 1;

type Options = Pick<ReplicaOptions<unknown>, "links" | "afterFlush">;

export class CommitNotices {
  /** Returns whether anything on this node waits for the replica's changes. */
  hasWatchers: () => boolean = () => true;
  readonly #options: Options;
  /** On a follower, the number of appends since a client last read the replica. */
  #unreadCount = 0;
  /** On a leader, the followers without readers, and those whose notices leave in this turn. */
  readonly #unread = new Set<ReplicaId>();
  readonly #due = new Set<ReplicaId>();

  constructor(options: Options) {
    this.#options = options;
  }

  /** Records that a client has read this replica without asking the leader. */
  noteRead(): void {
    this.#unreadCount = 0;
  }

  /** Learns from a follower's append response whether the follower has readers. */
  noteResponse({ from, context, reject }: Message): void {
    if (context === CONTEXT_UNREAD && !reject) this.#unread.add(from);
    else this.#unread.delete(from);
  }

  /**
   * Sends the waiting notices in this turn. A follower that misses the commit of a configuration
   * would still need the old voters for an election.
   */
  noteConfiguration(): void {
    for (const to of this.#unread) this.#due.add(to);
    if (this.#due.size > 0) this.#options.afterFlush(this.#hastenDue);
  }

  /** Sends any message to another replica. Returns false if it was definitely not sent. */
  send(message: Message): boolean {
    const { type, to, entries } = message;
    if (type === MessageType.AppendResponse) {
      const isUnread = ++this.#unreadCount >= UNREAD_APPENDS_MIN && !this.hasWatchers();
      if (isUnread) message.context = CONTEXT_UNREAD;
    }
    const isNotice = type === MessageType.Append && entries.length === 0;
    if (isNotice && !this.#unread.has(to)) {
      this.#due.add(to);
      this.#options.afterFlush(this.#hastenDue);
    }
    return this.#options.links.send(to, message, isNotice);
  }

  readonly #hastenDue = (): void => {
    for (const to of this.#due) this.#options.links.hasten(to);
    this.#due.clear();
  };
}
