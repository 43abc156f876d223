// Checked background load for `--read-replicas` and `--site`. The workload uses the voters only, so
// its checks show that a read replica's faults affect no one else. This load also injects those
// faults, except at a site, which has a nemesis.
//
// One client writes a few keys through the voters. Another reads them from the read replicas: a
// read with `maxStaleness` must include every write that was acknowledged that long before it.

import type { CoverageCheck } from "../check/coverage_checks.ts";
import { tryRequest } from "./load_requests.ts";
import { pick } from "../base/random.ts";
import { sleep, sleepUnlessAborted } from "../base/sleep.ts";
import { CLIENT } from "../systems/network_layout.ts";
import { watchLine } from "../systems/sites.ts";
import type { DistantSite, LinkEffect, Random, System, SystemNode } from "../types.ts";
import type { Violation } from "../workloads/types.ts";

const KEYS = ["stale-a", "stale-b", "stale-c", "stale-d"];
/** Staleness bounds. The first is too tight for a distant replica, which must forward the read. */
const BOUNDS = [{ ms: 50, roundTrips: 0 }, { ms: 300, roundTrips: 1 }, { ms: 1000, roundTrips: 2 }];
/** Number of keys that are written at the end, so that the catch-up covers the other partitions. */
const MARKER_COUNT = 64;
const FAULTS = ["cut", "kill", "slow", "pause", "cut and kill"] as const;
const FAULT_MS = 2500;
const QUIET_MS = 1500;
const INTERVAL_MS = 20;
const ONE_WAY_MS = 75;

interface Acknowledgement {
  readonly revision: number;
  readonly atMs: number;
}

/** A read replica, as seen by its local clients. */
interface Replica {
  readonly node: SystemNode;
  readonly site: DistantSite | undefined;
  readonly label: string;
  readonly http: string;
}

function locateReplica(node: SystemNode, { sites = [] }: System): Replica {
  const site = sites.find(({ replica }) => replica === node.name);
  return site === undefined
    ? { node, site, label: node.name, http: node.http }
    : { node, site, label: `${node.name} at ${site.name}`, http: site.routes[node.http]! };
}

export class ReadReplicaLoad {
  readonly violations: Violation[] = [];
  readonly #system: System;
  readonly #replicas: readonly Replica[];
  readonly #random: Random;
  readonly #acknowledged = new Map(KEYS.map((key) => [key, [] as Acknowledgement[]]));
  readonly #cutOff = new Set<SystemNode>();
  readonly #counts = { bounded: 0, cutOff: 0, triedCutOff: 0, faults: 0 };

  constructor(system: System, random: Random) {
    this.#system = system;
    this.#replicas = (system.readReplicas ?? []).map((node) => locateReplica(node, system));
    this.#random = random;
  }

  /** Writes, reads and injects faults until `stopped` returns true. Heals before it returns. */
  async cycle(stopped: () => boolean): Promise<void> {
    const repeat = async (intervalMs: number, step: (round: number) => Promise<void>) => {
      for (let round = 0; !stopped(); round++) {
        await step(round);
        await sleepUnlessAborted(intervalMs, stopped);
      }
    };
    await Promise.all([
      repeat(INTERVAL_MS, () => this.#write(pick(this.#random, KEYS))),
      ...this.#replicas.flatMap((replica, i) => [
        // Each bound has its own reader, because a read beyond its bound waits for the leader.
        ...BOUNDS.map(({ ms, roundTrips }) => {
          const boundMs = Math.ceil(ms + roundTrips * (replica.site?.roundTripMs ?? 0));
          return repeat(BOUNDS.length * INTERVAL_MS, () => this.#readBounded(replica, boundMs));
        }),
        repeat(INTERVAL_MS, () => this.#readUnbounded(replica)),
        replica.site === undefined &&
        repeat(QUIET_MS, (round) => this.#inject(replica.node, i + round, stopped)),
      ]),
    ]);
  }

  /**
   * Requires that every read replica catches up within `timeoutMs`, after the faults have healed.
   *
   * @throws Error if a site's line is too narrow for that
   */
  async finish(timeoutMs: number): Promise<void> {
    await Promise.all(
      Array.from({ length: MARKER_COUNT }, (_, i) => this.#write(`stale-end-${i}`)),
    );
    await Promise.all(this.#replicas.map(async (replica) => {
      const rejectIfBusy = replica.site && await watchLine(this.#system.links!, replica.site);
      const message = await this.#awaitCatchUp(replica, timeoutMs);
      if (message === undefined) return;
      await rejectIfBusy?.(message);
      this.violations.push({ anomaly: "lost write", message, calls: [] });
    }));
  }

  get coverageCheck(): CoverageCheck {
    const { bounded, cutOff, triedCutOff, faults } = this.#counts;
    const wasCutOff = faults > 0 || triedCutOff > 0;
    return {
      name: "read replicas served reads",
      passed: bounded > 0 && (cutOff > 0 || !wasCutOff),
      detail: `${bounded} within their staleness bounds and ${cutOff} while cut off` +
        (faults > 0 ? `, under ${faults} faults of their own` : ""),
    };
  }

  /** Waits until the replica has every acknowledged write. On timeout, describes a missing one. */
  async #awaitCatchUp(replica: Replica, timeoutMs: number): Promise<string | undefined> {
    const endMs = performance.now() + timeoutMs;
    for (const [key, acknowledged] of this.#acknowledged) {
      const last = acknowledged.at(-1)?.revision ?? 0;
      while ((await readRevision(replica, key, "") ?? -1) < last) {
        if (performance.now() > endMs) {
          return `${replica.label} never received revision ${last} of ${key}`;
        }
        await sleep(INTERVAL_MS);
      }
    }
  }

  async #write(key: string): Promise<void> {
    const node = pick(this.#random, this.#system.nodes);
    const response = await tryRequest(node, `/key/${key}`, { method: "PUT", body: "value" });
    if (response === undefined || response.status >= 300) return;
    const { revision } = JSON.parse(response.body.toString());
    if (!this.#acknowledged.has(key)) this.#acknowledged.set(key, []);
    this.#acknowledged.get(key)!.push({ revision, atMs: performance.now() });
  }

  async #readBounded(replica: Replica, boundMs: number): Promise<void> {
    const key = pick(this.#random, KEYS);
    const cutoffMs = performance.now() - boundMs;
    const due = this.#acknowledged.get(key)!.findLast(({ atMs }) => atMs < cutoffMs);
    const revision = await readRevision(replica, key, `&maxStaleness=${boundMs}`);
    if (revision === undefined || due === undefined) return;
    if (revision >= due.revision) return void this.#counts.bounded++;
    const message = `${replica.label} returned revision ${revision} of ${key} with a bound of ` +
      `${boundMs} ms, but revision ${due.revision} was acknowledged ` +
      `${Math.round(cutoffMs + boundMs - due.atMs)} ms before the read`;
    this.violations.push({ anomaly: "stale read", message, calls: [] });
  }

  async #readUnbounded(replica: Replica): Promise<void> {
    const isCutOff = () => replica.site?.isCutOff ?? this.#cutOff.has(replica.node);
    const wasCutOff = isCutOff();
    const revision = await readRevision(replica, pick(this.#random, KEYS), "");
    if (!wasCutOff || !isCutOff()) return;
    this.#counts.triedCutOff++;
    if (revision !== undefined) this.#counts.cutOff++;
  }

  async #inject(node: SystemNode, round: number, stopped: () => boolean): Promise<void> {
    const system = this.#system;
    const fault = FAULTS[round % FAULTS.length]!;
    this.#counts.faults++;
    if (fault.includes("cut")) {
      await this.#setLinks(node, { kind: "blackhole" });
      this.#cutOff.add(node);
    }
    if (fault.includes("kill")) await system.kill(node).then(() => system.restart(node));
    if (fault === "pause") await system.pause(node);
    if (fault === "slow") {
      await this.#setLinks(node, { kind: "slow", delayMs: ONE_WAY_MS, jitterMs: 0 });
    }
    await sleepUnlessAborted(FAULT_MS, stopped);
    if (fault === "pause") system.resume(node);
    this.#cutOff.delete(node);
    await this.#setLinks(node, undefined);
  }

  /** Sets the effect on a replica's links, except on those to a site that must stay cut off. */
  #setLinks({ name }: SystemNode, effect: LinkEffect | undefined): Promise<void> {
    const { links, sites = [] } = this.#system;
    const cut = sites.flatMap((site) => site.isCutOff ? site.links : []);
    const own = links!.all
      .filter(({ from, to }) => from !== CLIENT && (from === name || to === name));
    return links!.set(own.filter((link) => !cut.includes(link)), effect);
  }
}

/** Returns the revision of a stale read: 0 if the key is absent, or undefined if the read fails. */
async function readRevision(
  replica: Replica,
  key: string,
  query: string,
): Promise<number | undefined> {
  const response = await tryRequest(replica, `/key/${key}?consistency=stale${query}`);
  if (response?.status === 404) return 0;
  return response?.status === 200 ? JSON.parse(response.body.toString()).revision : undefined;
}
