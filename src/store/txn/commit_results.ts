// Cache of the results of the two-phase commits that a replica has applied and not yet forgotten. A
// coordinator's `settle` finds its part resolved if recovery came first, or if the `settle` was
// sent again after a lost response. The leader then responds from this cache.
//
// Every replica keeps the results, because any may lead by then. They are not replicated state, so
// a restart or a snapshot can lose them. Only the idempotency table then has a request's results.
//
// The cache also has the latest batches that were prepared here and then aborted. That proves the
// abort to a coordinator that has lost a vote.

import { COMMIT_RESULTS_SIZE_BYTES_MAX } from "../../base/limits.ts";
import { cachedSizeBytes } from "../commands/cached_result.ts";
import type { Applied, Command, ResolveTxnCommand, TxnAttemptId } from "../types.ts";
import { formatAttempt, type Prepared } from "./participant_state.ts";

/** Estimated memory of an operation's result, apart from a record. An entry counts as four. */
const OVERHEAD_BYTES = 96;
/** Number of aborts to keep. A coordinator asks within a failover, and reports 504 without one. */
const ABORTS_MAX = 512;

interface Entry {
  readonly applied: Applied;
  readonly sizeBytes: number;
  /** Removes the entry from its replica's cache and from the budget. */
  drop(): void;
}

/** The memory that the caches of one node's replicas share. The oldest results go first. */
export class CommitResultsBudget {
  readonly #entries = new Set<Entry>();
  #sizeBytes = 0;

  add(entry: Entry): void {
    this.#entries.add(entry);
    this.#sizeBytes += entry.sizeBytes;
    while (this.#sizeBytes > COMMIT_RESULTS_SIZE_BYTES_MAX) {
      this.#entries.values().next().value!.drop();
    }
  }

  remove(entry: Entry): void {
    if (this.#entries.delete(entry)) this.#sizeBytes -= entry.sizeBytes;
  }
}

export class CommitResults {
  readonly #budget: CommitResultsBudget;
  /** The results by attempt. */
  readonly #entries = new Map<string, Entry>();
  readonly #aborts = new Set<string>();

  constructor(budget: CommitResultsBudget) {
    this.#budget = budget;
  }

  /**
   * Keeps the results of a commit, and drops them at its `forget`. Call for each applied entry,
   * with the part that was prepared before a `settle`.
   */
  observe(command: Command, applied: Applied, part?: Prepared): void {
    // A fenced part is aborted even if the abandoned partition has committed.
    const isProof = part?.envelope.command.members !== undefined && part.lost === undefined;
    if (isProof && command.kind === "settle" && !command.commits) {
      this.#aborts.add(formatAttempt(command.attempt));
      if (this.#aborts.size > ABORTS_MAX) this.#aborts.delete(this.#aborts.values().next().value!);
    }
    if (command.kind === "forget") {
      for (const attempt of command.attempts) this.#entries.get(formatAttempt(attempt))?.drop();
    }
    if (command.kind !== "settle" || applied.result.kind !== "txn") return;
    const { results } = applied.result;
    const id = formatAttempt(command.attempt);
    const entry: Entry = {
      applied,
      sizeBytes: (results.length + 4) * OVERHEAD_BYTES + cachedSizeBytes(results),
      drop: () => {
        this.#entries.delete(id);
        this.#budget.remove(entry);
      },
    };
    this.#entries.set(id, entry);
    this.#budget.add(entry);
  }

  find(attempt: TxnAttemptId): Applied | undefined {
    return this.#entries.get(formatAttempt(attempt))?.applied;
  }

  /** Returns the response to a `settle` that has been applied with the result `settled`. */
  recall(
    { attempt, commits }: Pick<ResolveTxnCommand, "attempt" | "commits">,
    settled: Applied,
  ): Applied {
    if (commits) return this.find(attempt) ?? settled;
    const isAborted = this.#aborts.has(formatAttempt(attempt));
    return isAborted ? { ...settled, result: { kind: "never" } } : settled;
  }

  clear(): void {
    for (const entry of this.#entries.values()) entry.drop();
  }
}
