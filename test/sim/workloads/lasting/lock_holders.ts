// SDK clients of one lock. One client holds it for the whole run, and the others wait. A single
// failover must not cost the holder its lock. At the end, each client must get the lock in turn.
// In some runs, the first of them is cut off after a slow response, and must give the lock up in time.

import { coordinationPrefix } from "../../../../src/base/lock_keys.ts";
import { LEASE_TTL_MS_DEFAULT } from "../../../../src/base/lock_queue.ts";
import type { Kv, Lease } from "../../../../src/client/mod.ts";
import { LEASE_EXTENSION_MS_MAX } from "../../checks/leases.ts";
import { connectSdk } from "../api/environment.ts";
import { type BurstHost, requireThat } from "../burst.ts";
import { awaitService, type LastingWorkload } from "./lasting.ts";

const NAME = "lasting";
const KEY = coordinationPrefix("lock", NAME);
const RECONNECT_MS = 1000;
/** Time for which faults must have affected the lock's partition before a holder may lose it. */
const OUTAGE_MS_MIN = LEASE_TTL_MS_DEFAULT / 4;
/** Time in which the entries expire that clients have given up, and the waiters poll again. */
const SERVICE_MS_MAX = 4 * (LEASE_TTL_MS_DEFAULT + LEASE_EXTENSION_MS_MAX);
const CUT_OFF_CHANCE = 0.3;
/** Delay of a response, below the timeout of an attempt. */
const SLOW_RESPONSE_MS = 500;

/** A client's network. A failing one delivers one more response, late, and is then cut. */
interface Link {
  state: "up" | "failing" | "cut";
}

export class LockHolders implements LastingWorkload {
  readonly #host: BurstHost;
  readonly #stop = new AbortController();
  readonly #concluding = Promise.withResolvers<true>();
  #unservedCount: number;
  #lastLease: Lease | undefined;
  #cutsHolderOff: boolean;

  constructor(host: BurstHost, waiterCount: number) {
    this.#host = host;
    this.#unservedCount = 1 + waiterCount;
    this.#cutsHolderOff = host.env.random.chance(CUT_OFF_CHANCE);
  }

  async run(): Promise<void> {
    await Promise.all(Array.from({ length: this.#unservedCount }, () => this.#runClient()));
  }

  async #runClient(): Promise<void> {
    const { env } = this.#host;
    const { signal } = this.#stop;
    const link: Link = { state: "up" };
    const send: typeof fetch = async (input, init) => {
      if (link.state === "cut") throw new TypeError("client error (Connect): connection refused");
      const response = await env.fetch(input, init);
      if (link.state !== "failing") return response;
      link.state = "cut";
      return await env.sleep(SLOW_RESPONSE_MS).then(() => response);
    };
    let kv: Kv | undefined;
    try {
      for (; !signal.aborted; await env.sleep(RECONNECT_MS)) {
        kv ??= await connectSdk(env, undefined, { fetch: send });
        if (kv !== undefined && await this.#hold(kv, link)) return void this.#unservedCount--;
      }
    } catch (error) {
      if (!signal.aborted) throw error;
    } finally {
      await kv?.close();
    }
  }

  /** Acquires the lock, and returns whether it has kept the lock until the end of the run. */
  async #hold(kv: Kv, link: Link): Promise<boolean> {
    const { outages } = this.#host;
    const affectedMs = outages.measureAffectedMs(KEY);
    await using lease = await kv.lock(NAME, { signal: this.#stop.signal });
    const last = this.#lastLease;
    requireThat(
      "a lock has one holder",
      last === undefined || last.signal.aborted && last.token < lease.token,
      () => `the token ${lease.token} was granted beside or after ${last!.token}`,
    );
    this.#lastLease = lease;
    const lost = new Promise<void>((resolve) => lease.signal.onabort = () => resolve());
    if (await Promise.race([this.#concluding.promise, lost])) {
      if (!this.#cutsHolderOff) return true;
      this.#cutsHolderOff = false;
      link.state = "failing";
      await lost;
      link.state = "up";
      return true;
    }
    const outageMs = outages.measureAffectedMs(KEY) - affectedMs;
    const describe = () => `${lease.signal.reason}, after outages of ${Math.round(outageMs)} ms`;
    requireThat("a failover ends no lock", outageMs >= OUTAGE_MS_MIN, describe);
    return false;
  }

  /** Sends nothing, because the SDK renews the lock by itself. */
  burst(): Promise<void> {
    return Promise.resolve();
  }

  async conclude(): Promise<void> {
    this.#concluding.resolve(true);
    const partition = this.#host.checks.prober.findPartition(KEY);
    const findUnserved = () =>
      this.#unservedCount === 0 ? undefined : `${this.#unservedCount} clients never get the lock`;
    await awaitService(this.#host, [partition], SERVICE_MS_MAX, findUnserved);
    this.#stop.abort();
  }
}
