// Authorization check on every access that reaches the store. Frontends also check requests when
// they admit them, to reject early with a precise error. This check does not depend on how a
// request was parsed, so a route or command cannot forget it.

import { isLibraryKey } from "../base/library_keys.ts";
import type { Failure } from "../node/service.ts";
import type { Clock, TimerHandle } from "../platform/ports.ts";
import { type PageQuery, touchedBy } from "../store/mod.ts";
import type { Command, DropOperation, Key, TxnCompare, TxnOperation } from "../store/types.ts";
import {
  allowsKey,
  allowsRange,
  allowsRead,
  covers,
  describeOtherKeys,
  LIBRARY_ROLES,
  missingRole,
  narrowForChange,
  type Principal,
  type Role,
  widenForRead,
} from "./principal.ts";

/** The interval at which open streams and subscriptions are compared with the token file. */
export const REVOCATION_POLL_MS = 1_000;

/**
 * The role that an access needs. A `lookup` is a read that may be part of a write, such as the
 * read in a read-modify-write: `read` and `write` both allow it, and the table of routes or
 * commands decides whether the reply may reveal what was read.
 */
export type Need = Role | "lookup";

/** Reports whether the read-only prefixes count for an access. */
function isRead(need: Need): boolean {
  return need === "read" || need === "lookup";
}

/** The rights of one principal, valid for as long as its token keeps all of them. */
export class Scope {
  readonly principal: Principal;
  readonly #current: () => Principal | undefined;
  readonly #clock: Clock;
  readonly #listeners = new Set<() => void>();
  readonly #exempt = new WeakSet<TxnOperation | PageQuery>();
  #timer: TimerHandle | undefined;

  /** @param current returns the token's principal in the token file as it is now */
  constructor(principal: Principal, current: () => Principal | undefined, clock: Clock) {
    this.principal = principal;
    this.#current = current;
    this.#clock = clock;
  }

  /** Whether the token was removed, or has lost a role or a key. */
  get isRevoked(): boolean {
    return !covers(this.#current(), this.principal);
  }

  /**
   * Calls `listener` once, within REVOCATION_POLL_MS of the revocation and never synchronously.
   * Returns a function that removes the listener.
   */
  onRevoked(listener: () => void): () => void {
    const entry = () => listener();
    this.#listeners.add(entry);
    this.#timer ??= this.#clock.setTimer(REVOCATION_POLL_MS, this.#poll);
    return () => {
      this.#listeners.delete(entry);
      if (this.#listeners.size > 0) return;
      this.#timer?.cancel();
      this.#timer = undefined;
    };
  }

  readonly #poll = (): void => {
    if (!this.isRevoked) {
      this.#timer = this.#clock.setTimer(REVOCATION_POLL_MS, this.#poll);
      return;
    }
    this.#timer = undefined;
    const listeners = [...this.#listeners];
    this.#listeners.clear();
    for (const listener of listeners) listener();
  };

  /**
   * Lets this access pass after a revocation, if the earlier rights allowed it. A lock request that
   * is interrupted by a revocation uses this to find the entry ahead of it and leave its queue.
   */
  exemptFromRevocation(access: DropOperation | PageQuery): void {
    this.#exempt.add(access);
  }

  // Each check returns the reason for a denial, or undefined if the access is allowed.

  checkRole(need: Need): Failure | undefined {
    return this.isRevoked ? this.revoked() : this.#checkRole(need);
  }

  checkKey(need: Need, key: Key): Failure | undefined {
    return this.checkRole(need) ?? this.#checkKey(need, key);
  }

  /**
   * Like `checkKey`, for a caller that has checked for a revocation in the same synchronous step.
   */
  checkGranted(need: Need, key: Key): Failure | undefined {
    return this.#checkRole(need) ?? this.#checkKey(need, key);
  }

  checkKeys(need: Need, keys: readonly Key[]): Failure | undefined {
    let denial = this.checkRole(need);
    for (let i = 0; i < keys.length && denial === undefined; i++) {
      denial = this.#checkKey(need, keys[i]);
    }
    return denial;
  }

  /**
   * Checks [start, end). An inverted range is allowed only if both bounds lie within one prefix.
   */
  checkRange(need: Need, start: Key, end: Key | undefined): Failure | undefined {
    return this.checkRole(need) ?? this.#checkRange(need, start, end);
  }

  checkPage(query: PageQuery): Failure | undefined {
    const denial = this.#exempt.has(query) ? this.#checkRole("lookup") : this.checkRole("lookup");
    return denial ?? this.#checkRange("lookup", query.start, query.end);
  }

  /** Checks an access that concerns every key. */
  checkAllKeys(need: Need): Failure | undefined {
    return this.checkRange(need, "", undefined);
  }

  checkCommand(command: Command): Failure | undefined {
    switch (command.kind) {
      case "put":
      case "delete":
      case "touch":
        return this.checkKey("write", command.key);
      case "txn":
        return this.checkOperations(command.then, command.compares, command.else);
      default:
        return this.checkAllKeys("write");
    }
  }

  /** Checks a transaction, whichever of its branches is taken. */
  checkOperations(
    then: readonly TxnOperation[],
    compares: readonly TxnCompare[] = [],
    otherwise: readonly TxnOperation[] = [],
  ): Failure | undefined {
    const isExempt = then.length === 1 && this.#exempt.has(then[0]) && otherwise.length === 0;
    let denial = isExempt ? undefined : this.checkRole("lookup");
    const touched = touchedBy({ kind: "txn", compares, then, else: otherwise });
    for (const { start, end, isRange, writes } of touched) {
      if (writes) denial ??= this.#checkRole("write");
      const need = writes ? "write" : "lookup";
      denial ??= isRange ? this.#checkRange(need, start, end) : this.#checkKey(need, start);
      if (denial !== undefined) return denial;
    }
    // Lease operations touch no record. Their key identifies the lease.
    for (const branch of [then, otherwise]) {
      for (const operation of branch) {
        if (operation.kind === "get" || !("key" in operation)) continue;
        denial ??= this.#checkRole("write") ?? this.#checkKey("write", operation.key);
      }
    }
    for (const { target, key } of compares) {
      if (target === "lease" && !allowsKey(this.principal, key)) denial ??= this.#denyKeys();
    }
    return denial;
  }

  /** Returns the failure of every access after a revocation. */
  revoked(): Failure {
    return this.#deny("was removed or reduced");
  }

  #checkRole(need: Need): Failure | undefined {
    const { roles } = this.principal;
    if (need === "lookup" ? roles.has("read") || roles.has("write") : roles.has(need)) return;
    return this.#deny(`does not allow the role ${need === "lookup" ? "read" : need}`);
  }

  #checkKey(need: Need, key: Key): Failure | undefined {
    if (!(isRead(need) ? allowsRead : allowsKey)(this.principal, key)) return this.#denyKeys();
    return need === "write" && isLibraryKey(key)
      ? this.#checkLibraries(key, `${key}\0`)
      : undefined;
  }

  #checkRange(need: Need, start: Key, end: Key | undefined): Failure | undefined {
    const rights = isRead(need) ? widenForRead(this.principal) : this.principal;
    if (!allowsRange(rights, start, end)) return this.#denyKeys();
    // A deletion that starts elsewhere passes over the libraries (invariant: libraries-by-owner).
    return need === "write" && isLibraryKey(start) ? this.#checkLibraries(start, end) : undefined;
  }

  #checkLibraries(start: Key, end: Key | undefined): Failure | undefined {
    const role = missingRole(this.principal, LIBRARY_ROLES);
    if (role !== undefined) {
      return this.#deny(`needs the role ${role} to change function libraries`);
    }
    if (allowsRange(narrowForChange(this.principal, start), start, end)) return undefined;
    return this.#deny("does not allow changing these function libraries");
  }

  #denyKeys(): Failure {
    return this.#deny(`does not allow ${describeOtherKeys(this.principal)}`);
  }

  #deny(reason: string): Failure {
    const detail = `The token "${this.principal.name}" ${reason}`;
    return { ok: false, code: "forbidden", outcome: "none", detail };
  }
}
