// Checked background load for `--site`: SDK clients at the site, which choose their nodes as any
// application's clients do. `read_replicas.ts` checks the staleness bounds there.
//
// - One client writes a key and reads it back. The stale read must include that write.
// - Two clients run transactions with local reads on a pair of counters. One reads the pair, and
//   the other increments it, as does a client at the voters' site. The history is strictly
//   serializable only if each transaction finds the counters equal and no lower than any
//   transaction that finished before it started, and if no two increments start from the same
//   count.

import type * as Sdk from "../../src/client/mod.ts";
import { sleep, sleepUnlessAborted } from "../base/sleep.ts";
import type { CoverageCheck } from "../check/coverage_checks.ts";
import { createSiteFetch, watchLine } from "../systems/sites.ts";
import type { DistantSite, Links, Random, System } from "../types.ts";
import type { Violation } from "../workloads/types.ts";

/** Number of key groups in concurrent use, because each call waits for round trips. */
const GROUP_COUNT = 4;
const INTERVAL_MS = 100;
/** Timeout of a call. A transaction that conflicts needs several round trips. */
const TIMEOUT = { ms: 2500, roundTrips: 8 };
/** Maximum pause of the client at the voters' site. Pausing lets some local reads be current. */
const RIVAL_PAUSE = { ms: 600, roundTrips: 4 };

/** One client for each job, because a client's own writes keep its stale reads from being old. */
type Clients = Readonly<Record<"owner" | "reader" | "writer" | "rival", Sdk.Kv>>;

interface KeyGroup {
  readonly prefix: string;
  /** The counts from which the acknowledged increments started. */
  readonly incremented: Set<number>;
  /** The highest count that a finished transaction has read or written. */
  latest: number;
}

/** The calls of one client in one round, with their checks. */
type Step = (options: Sdk.CallOptions) => Promise<void>;

export class SiteClients {
  readonly violations: Violation[] = [];
  readonly #site: DistantSite;
  readonly #clients: Clients;
  readonly #sdk: typeof Sdk;
  readonly #random: Random;
  readonly #groups: readonly KeyGroup[];
  readonly #counts = { ownWrites: 0, local: 0, rerun: 0 };
  /** The counts when the faults ended. Later calls are no evidence for the time of the faults. */
  #covered = { ...this.#counts };

  constructor(site: DistantSite, clients: Clients, sdk: typeof Sdk, random: Random) {
    this.#site = site;
    this.#clients = clients;
    this.#sdk = sdk;
    this.#random = random;
    this.#groups = Array.from({ length: GROUP_COUNT }, (_, i) => (
      { prefix: `site-${site.name}-${i}-`, incremented: new Set(), latest: 0 }
    ));
  }

  /** @param root the checkout whose SDK to use, which may have a mutant */
  static async connect(
    system: System,
    site: DistantSite,
    random: Random,
    root: URL,
  ): Promise<SiteClients> {
    const sdk: typeof Sdk = await import(new URL("src/client/mod.ts", root).href);
    const replica = system.readReplicas!.find(({ name }) => name === site.replica)!;
    const connectAtSite = () => sdk.connect(replica.http, { fetch: createSiteFetch(site) });
    const [owner, reader, writer, rival] = await Promise.all([
      connectAtSite(),
      connectAtSite(),
      connectAtSite(),
      sdk.connect(system.nodes.map(({ http }) => http)),
    ]);
    return new SiteClients(site, { owner, reader, writer, rival }, sdk, random);
  }

  /** Runs the clients until `stopped` returns true. */
  async cycle(stopped: () => boolean): Promise<void> {
    const stop = new AbortController();
    const repeat = async (step: Step, pauseMs: () => number) => {
      while (!stopped()) {
        await this.#attempt(step, stop.signal);
        await sleepUnlessAborted(pauseMs(), stopped);
      }
    };
    await Promise.all([
      ...this.#listSteps().map(([, step]) => repeat(step, () => INTERVAL_MS)),
      ...this.#groups.map((group) =>
        repeat(
          (options) => this.#transact(group, "rival", options),
          () => this.#random() * this.#scaleMs(RIVAL_PAUSE),
        )
      ),
      sleepUnlessAborted(Infinity, stopped).then(() => stop.abort()),
    ]);
    this.#covered = { ...this.#counts };
  }

  /**
   * Requires that each client at the site is served again within `timeoutMs`.
   *
   * @throws Error if the site's line is too narrow for that
   */
  async finish(links: Links, timeoutMs: number): Promise<void> {
    const rejectIfBusy = await watchLine(links, this.#site);
    const endMs = performance.now() + timeoutMs;
    const failures = await Promise.all(
      this.#listSteps().map(async ([what, step]) => {
        for (let error; (error = await this.#attempt(step)) !== undefined;) {
          if (performance.now() > endMs) {
            return `${what} kept failing after the last heal (${error})`;
          }
          await sleep(INTERVAL_MS);
        }
      }),
    );
    const failure = failures.find((one) => one !== undefined);
    if (failure === undefined) return;
    await rejectIfBusy(`at ${this.#site.name}, ${failure}`);
    this.#report("no recovery", failure);
  }

  async close(): Promise<void> {
    await Promise.all(Object.values(this.#clients).map((kv) => kv.close()));
  }

  get coverageCheck(): CoverageCheck {
    const { ownWrites, local, rerun } = this.#covered;
    return {
      name: `the clients at ${this.#site.name} read their own writes and ran local transactions`,
      passed: ownWrites > 0 && local > 0,
      detail: `${ownWrites} writes were read back, ${local} transactions finished on their local ` +
        `reads, and ${rerun} ran again`,
    };
  }

  #listSteps(): [what: string, step: Step][] {
    return this.#groups.flatMap((group): [string, Step][] => [
      ["a write and its stale read", (options) => this.#readOwnWrite(group, options)],
      ["a local transaction that reads", (options) => this.#transact(group, "reader", options)],
      ["a local transaction that writes", (options) => this.#transact(group, "writer", options)],
    ]);
  }

  #scaleMs({ ms, roundTrips }: typeof TIMEOUT): number {
    return ms + roundTrips * this.#site.roundTripMs;
  }

  /** Runs `step`, and returns the code of the error if one of its calls fails. */
  async #attempt(step: Step, signal?: AbortSignal): Promise<string | undefined> {
    try {
      await step({ signal, timeoutMs: this.#scaleMs(TIMEOUT) });
    } catch (cause) {
      if (!(cause instanceof this.#sdk.PontoonError)) throw cause;
      return cause.code;
    }
  }

  async #readOwnWrite({ prefix }: KeyGroup, options: Sdk.CallOptions): Promise<void> {
    const { owner } = this.#clients;
    const key = `${prefix}own`;
    const written = await owner.set(key, "value", options);
    const { revision } = await owner.get(key, { ...options, consistency: "stale" });
    if (revision >= written.revision) return void this.#counts.ownWrites++;
    this.#report(
      "stale read",
      `a client read revision ${revision} of ${key} after its own write of ${written.revision}`,
    );
  }

  async #transact(
    group: KeyGroup,
    job: "reader" | "writer" | "rival",
    options: Sdk.CallOptions,
  ): Promise<void> {
    const keys = ["left", "right"].map((side) => group.prefix + side);
    const [writes, isLocal, due] = [job !== "reader", job !== "rival", group.latest];
    let runs = 0;
    const [left, right] = await this.#clients[job].transact(async (tx) => {
      runs++;
      const counts = await Promise.all(keys.map(async (key) => await tx.get<number>(key) ?? 0));
      for (const key of writes ? keys : []) tx.set(key, counts[0] + 1);
      return counts;
    }, { ...options, reads: isLocal ? "local" : "leader" });
    const what = isLocal ? "a local transaction" : "a transaction beside the voters";
    if (left !== right) {
      this.#report("read skew", `${what} found the counts ${left} and ${right} in ${keys}`);
    } else if (writes && group.incremented.has(left)) {
      this.#report("lost update", `${what} incremented ${keys} from ${left}, as another one did`);
    } else if (left < due) {
      this.#report("stale read", `${what} found ${left} in ${keys}, which had reached ${due}`);
    } else if (isLocal) this.#counts[runs === 1 ? "local" : "rerun"]++;
    if (writes) group.incremented.add(left);
    group.latest = Math.max(group.latest, writes ? left + 1 : left);
  }

  #report(anomaly: string, message: string): void {
    this.violations.push({ anomaly, message: `at ${this.#site.name}, ${message}`, calls: [] });
  }
}
