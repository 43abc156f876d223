// A ledger of the memory that a node holds in addition to its data
// (invariant: shed-before-evicting). Each account has a bound that follows from the memory limit,
// and a way to give memory back:
//
// | Account   | Holds                                   | Gives memory back by                     |
// | --------- | --------------------------------------- | ---------------------------------------- |
// | views     | Records that only snapshot scans read   | Dropping a view                          |
// | backups   | Records that only partition dumps read  | Ending a dump                            |
// | responses | Responses that clients have yet to read | Delaying new ones, aborting unread ones  |
// | uploads   | Request bodies and Redis transactions   | Leaving new ones unread                  |
// | scripts   | Lua's heaps, records of long requests   | Dropping idle ones, delaying or failing  |
// | log       | Log entries for followers that lag      | Shrinking the window                     |
// | histories | Old values that watchers can resume at  | Trimming by the leader                   |
//
// Responses and uploads share one budget (`buffer_budget.ts`).
//
// Memory that a reader retains is a claim, which the ledger can revoke. The memory guard reports
// how much memory is available, and the ledger decides which claims to revoke.

import {
  LOG_WINDOW_BYTES_MAX,
  LOG_WINDOW_MEMORY_SHARE,
  PARTITION_COPIES_OUTLIVED_BYTES_MAX,
  PINNED_VIEWS_RETAINED_BYTES_MAX,
  RESPONSES_MEMORY_SHARE,
  RESPONSES_SIZE_BYTES_MAX,
  UPLOADS_MEMORY_SHARE,
  UPLOADS_SIZE_BYTES_MAX,
} from "../base/limits.ts";
import {
  MEMORY_ACCOUNTS,
  type MemoryAccount,
  type MemoryBalances,
} from "../base/views/memory_accounts.ts";
import { BufferBudget } from "./buffer_budget.ts";
import { ConnectionBudget } from "./connection_budget.ts";

/** The states of a reader, in the order in which their claims are revoked. */
const READER_STATES = ["finished", "stalled", "active"] as const;

export type ReaderState = typeof READER_STATES[number];

/** Memory that one reader retains. */
export interface Claim {
  readonly sizeBytes: number;
  readonly reader: ReaderState;
  /** The partition whose old records it retains. Claims on one partition share most of them. */
  readonly partition?: number;
  /** Frees the memory. The reader fails if it continues. */
  revoke(): void;
}

/** A component that holds memory of an account. */
export interface MemoryHolder {
  /** Returns the bytes that it holds or has reserved. The default is the size of its claims. */
  measureBytes?(): number;
  listClaims?(): Iterable<Claim>;
  /** Returns the further memory that its work in progress is about to take, or has just taken. */
  measureCopiesBytes?(): number;
  /** Receives the memory that is left for work in flight, so that it can delay new work. */
  setRoom?(roomBytes: number): void;
}

/** Returns an account's bound: a size, and a fraction of the memory limit in case that is less. */
function getBounds(account: MemoryAccount): readonly [sizeBytes: number, share: number] {
  switch (account) {
    case "views":
      return [PINNED_VIEWS_RETAINED_BYTES_MAX, 1];
    case "backups":
      return [PARTITION_COPIES_OUTLIVED_BYTES_MAX, 1];
    case "responses":
      return [RESPONSES_SIZE_BYTES_MAX, RESPONSES_MEMORY_SHARE];
    case "uploads":
      return [UPLOADS_SIZE_BYTES_MAX, UPLOADS_MEMORY_SHARE];
    case "log":
      return [LOG_WINDOW_BYTES_MAX, LOG_WINDOW_MEMORY_SHARE];
    case "scripts":
    case "histories":
      return [Infinity, 1];
  }
}

export class MemoryLedger {
  /** The node's memory limit, or Infinity if it has none. */
  readonly maxBytes: number;
  readonly buffers: BufferBudget;
  readonly connections: ConnectionBudget = new ConnectionBudget();
  /** The guard's callback for `announce`, and for the garbage of much small work (`isChurn`). */
  onAnnounced: ((sizeBytes: number, isChurn: boolean) => boolean) | undefined;
  /** Returns the time until the memory that the guard has just freed has left the process. */
  measureReleaseMs = (): number => 0;
  readonly #holders: { readonly account: MemoryAccount; readonly holder: MemoryHolder }[] = [];

  constructor(maxBytes = Infinity) {
    this.maxBytes = maxBytes;
    const budget = this.buffers = new BufferBudget(
      this.getBoundBytes("responses"),
      (sizeBytes) => this.onAnnounced?.(sizeBytes, true) ?? true,
    );
    this.register("uploads", { measureBytes: () => budget.measureBytes("uploads") });
    this.register("responses", {
      measureBytes: () => budget.measureBytes("responses") + budget.measureBytes("pushes"),
      setRoom: (roomBytes) => budget.setRoom(roomBytes),
    });
  }

  /** Returns the size within which the holders of an account must keep it. */
  getBoundBytes(account: MemoryAccount): number {
    const [sizeBytes, share] = getBounds(account);
    return Math.min(sizeBytes, Math.floor(share * this.maxBytes));
  }

  /** Counts a component's memory in an account for as long as the node runs. */
  register(account: MemoryAccount, holder: MemoryHolder): void {
    this.#holders.push({ account, holder });
  }

  /** Returns what each account holds now. */
  read(): MemoryBalances {
    const balances = Object.fromEntries(MEMORY_ACCOUNTS.map((account) => [account, 0]));
    for (const { account, holder } of this.#holders) {
      balances[account] += holder.measureBytes?.() ?? measureClaims(holder.listClaims?.() ?? []);
    }
    return balances as MemoryBalances;
  }

  /** Returns the memory of the short-lived copies that the work in progress makes. */
  measureCopiesBytes(): number {
    return this.#holders.reduce((sum, { holder }) => sum + (holder.measureCopiesBytes?.() ?? 0), 0);
  }

  /**
   * Notifies the guard that work is about to make copies of `sizeBytes`, so that it can make room.
   * Returns whether they fit now. Work that can wait should otherwise ask again soon.
   */
  announce(sizeBytes: number): boolean {
    return this.onAnnounced?.(sizeBytes, false) ?? true;
  }

  /** Announces the copies that the log and the store make of a frame, while the next one arrives. */
  announceFrame(sizeBytes: number): boolean {
    return this.announce(3 * sizeBytes);
  }

  /** Announces a frame that has yet to be read, and returns the time for which it should wait. */
  prepareFrame(sizeBytes: number): number {
    return this.announce(4 * sizeBytes) ? 0 : this.measureReleaseMs();
  }

  /**
   * Revokes claims until the rest fit, and returns the size of the rest. A claim is revoked only
   * while the total exceeds the room for its reader's state. Larger claims go first.
   */
  shed(roomBytes: Readonly<Record<ReaderState, number>>): number {
    const claims = new Set(this.#holders.flatMap(({ holder }) => [...holder.listClaims?.() ?? []]));
    let totalBytes = measureClaims(claims);
    for (const state of READER_STATES) {
      if (totalBytes <= roomBytes[state]) continue;
      const candidates = [...claims].filter((one) => one.reader === state && one.sizeBytes > 0);
      for (const claim of candidates.sort((a, b) => b.sizeBytes - a.sizeBytes)) {
        if (totalBytes <= roomBytes[state]) break;
        claim.revoke();
        claims.delete(claim);
        totalBytes = measureClaims(claims);
      }
    }
    return totalBytes;
  }

  /** Reports to the holders how much memory is left for work in flight. */
  setRoom(roomBytes: number): void {
    for (const { holder } of this.#holders) holder.setRoom?.(roomBytes);
  }
}

/** Returns the memory of claims. Of those on one partition, only the largest counts. */
function measureClaims(claims: Iterable<Claim>): number {
  const largestBytes = new Map<number, number>();
  let totalBytes = 0;
  for (const { partition, sizeBytes } of claims) {
    const sharedBytes = partition === undefined ? 0 : largestBytes.get(partition) ?? 0;
    if (sizeBytes <= sharedBytes) continue;
    totalBytes += sizeBytes - sharedBytes;
    if (partition !== undefined) largestBytes.set(partition, sizeBytes);
  }
  return totalBytes;
}
