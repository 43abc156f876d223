// The cluster resource that one run of a transaction holds: a pinned snapshot or a reservation.
// Both only prevent conflicts. A run that cannot get them reads optimistically.

import type { CallExecutor } from "../calls/call_executor.ts";
import { listNoAccesses } from "../calls/key_access.ts";
import { withQuery } from "../encoding/key.ts";
import { PontoonError } from "../error.ts";
import { RELEASE_TIMEOUT_MS, releaseSnapshot } from "../list.ts";
import { runTxn } from "../run_txn.ts";
import type { ReservedItem, TxnDocument, TxnResult } from "../txn.ts";
import type { CallOptions } from "../types.ts";
import type { RunPlan } from "./footprint.ts";
import { sendTxn } from "./send_txn.ts";

/** Minimum interval between two background renewals of the lease, which lasts a second. */
const RENEWAL_INTERVAL_MS = 200;

/** Timeout for pinning a snapshot, which is impossible while a partition has no leader. */
const PIN_WAIT_MS = 2000;

export class RunClaim {
  readonly #caller: CallExecutor;
  readonly #remaining: () => CallOptions;
  #pin: RunPlan["pin"];
  #reserve: readonly ReservedItem[] | undefined;
  #snapshot: string | undefined;
  #reservation: string | undefined;
  #renewedMs = 0;
  /** Whether the run could not get its snapshot. */
  hasPinFailed = false;

  constructor(caller: CallExecutor, remaining: () => CallOptions, { pin, reserve }: RunPlan) {
    this.#caller = caller;
    this.#remaining = remaining;
    this.#pin = pin;
    this.#reserve = reserve;
  }

  /** The snapshot from which the run reads, if it has one. */
  get snapshot(): string | undefined {
    return this.#snapshot;
  }

  /** Whether the next request is going to reserve. */
  get isReserving(): boolean {
    return this.#reserve !== undefined;
  }

  /** Pins the planned snapshot, if that has not been tried yet. */
  async pin(): Promise<void> {
    const pin = this.#pin;
    if (pin === undefined) return;
    this.#pin = undefined;
    const { signal, timeoutMs } = this.#remaining();
    try {
      const { document } = await this.#caller.call(
        {
          method: "POST",
          route: "/keys/moment",
          target: withQuery("/keys/moment", [[
            "partition",
            pin === "all" ? undefined : `${pin}`,
          ]]),
          // Requests that arrive at the same node share a snapshot.
          partition: pin === "all" ? this.#caller.routing.partitions[0] : pin,
          forward: true,
          kind: "read",
          listAccesses: listNoAccesses,
          // A new attempt would lose its place behind the barriers' cooldown, and restart with the
          // shortest barrier.
          waitMs: PIN_WAIT_MS,
        },
        { signal, timeoutMs: Math.min(PIN_WAIT_MS, Math.ceil(timeoutMs! / 2)) },
      );
      this.#snapshot = (document as { snapshot: string }).snapshot;
    } catch (error) {
      if (!(error instanceof PontoonError)) throw error;
      this.hasPinFailed = true;
    }
  }

  /** Sends a read, which acquires or renews the reservation. */
  async read(document: TxnDocument): Promise<TxnResult> {
    const claim = {
      snapshot: this.#snapshot,
      reserve: this.#reserve,
      reservation: this.#reservation,
    };
    const result = await sendTxn(this.#caller, { ...document, ...claim }, this.#remaining)
      .catch((error): TxnResult | Promise<TxnResult> => {
        // A token that cannot write may still commit a guard.
        if (claim.reserve === undefined || (error as PontoonError).code !== "forbidden") {
          throw error;
        }
        const isEmpty = !document.then?.length;
        return isEmpty
          ? { succeeded: true, revision: 0, results: [] }
          : sendTxn(this.#caller, document, this.#remaining);
      });
    this.#reserve = undefined;
    this.#reservation ??= result.reservation;
    this.#renewedMs = performance.now();
    return result;
  }

  /** Renews the reservation in the background, for a read that sends no transaction. */
  renew(): void {
    const reservation = this.#reservation;
    if (reservation === undefined || performance.now() < this.#renewedMs + RENEWAL_INTERVAL_MS) {
      return;
    }
    this.#renewedMs = performance.now();
    runTxn(this.#caller, { reservation }, { timeoutMs: RELEASE_TIMEOUT_MS }).catch(() => {});
  }

  /** Sends the commit, which ends the reservation. */
  async commit(document: TxnDocument): Promise<TxnResult> {
    const reservation = this.#reservation;
    const claim = reservation === undefined ? {} : { reservation, release: true };
    const result = await sendTxn(this.#caller, { ...document, ...claim }, this.#remaining);
    this.#reservation = undefined;
    return result;
  }

  /** Releases everything in the background. Whatever this misses times out. */
  release(): void {
    const [snapshot, reservation] = [this.#snapshot, this.#reservation];
    this.#snapshot = this.#reservation = undefined;
    // A repeated release would give up the share of another transaction.
    if (snapshot !== undefined) releaseSnapshot(this.#caller, snapshot, "once");
    if (reservation === undefined) return;
    const options = { timeoutMs: RELEASE_TIMEOUT_MS };
    runTxn(this.#caller, { reservation, release: true }, options).catch(() => {});
  }
}
