// Admission control for the memory of fetched values. Scopes grow while they hold memory, so a
// plain limit could deadlock. One account at a time may therefore exceed the limit, and it never
// waits.

import { VALUE_FETCHED_BYTES_MAX } from "../base/limits.ts";

/** The reservations of one scope. */
export interface Account {
  readonly budget: FetchBudget;
  sizeBytes: number;
}

interface Waiter {
  readonly sizeBytes: number;
  readonly resolve: () => void;
}

export class FetchBudget {
  /** Reservations that did not fit, oldest first. */
  readonly #waiting = new Map<Account, Waiter>();
  /** The account that may exceed the limit. Its bytes do not count against the others. */
  #overdrawn: Account | undefined;
  usedBytes = 0;

  /**
   * Adds `sizeBytes` to an account, which must not be waiting already. Returns a promise if the
   * caller has to wait. The promise also resolves if the account is closed.
   */
  reserve(account: Account, sizeBytes: number): Promise<void> | undefined {
    const mayGoFirst = this.#waiting.size === 0 || account === this.#overdrawn;
    if (mayGoFirst && this.#tryReserve(account, sizeBytes)) return undefined;
    return new Promise((resolve) => this.#waiting.set(account, { sizeBytes, resolve }));
  }

  /** Returns part of an account's memory. */
  free(account: Account, sizeBytes: number): void {
    account.sizeBytes -= sizeBytes;
    this.usedBytes -= sizeBytes;
    for (const [next, waiter] of this.#waiting) {
      if (!this.#tryReserve(next, waiter.sizeBytes)) return;
      this.#waiting.delete(next);
      waiter.resolve();
    }
  }

  /** Returns all of an account's memory, and ends its wait. */
  close(account: Account): void {
    this.#waiting.get(account)?.resolve();
    this.#waiting.delete(account);
    if (this.#overdrawn === account) this.#overdrawn = undefined;
    this.free(account, account.sizeBytes);
  }

  #tryReserve(account: Account, sizeBytes: number): boolean {
    const sharedBytes = this.usedBytes - (this.#overdrawn?.sizeBytes ?? 0);
    if (sharedBytes + sizeBytes > VALUE_FETCHED_BYTES_MAX) {
      this.#overdrawn ??= account;
      if (this.#overdrawn !== account) return false;
    }
    account.sizeBytes += sizeBytes;
    this.usedBytes += sizeBytes;
    return true;
  }
}
