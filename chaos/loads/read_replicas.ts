// Checked background load and faults for `--read-replicas`. The nemeses and the workload use the
// voters only, so their checks show that a read replica's faults affect no one else.
//
// One client writes a few keys through the voters. Another reads them from the read replicas: a
// read with `maxStaleness` must include every write that was acknowledged that long before it.

import type { CoverageCheck } from "../check/coverage_checks.ts";
import { tryRequest } from "./load_requests.ts";
import { pick } from "../base/random.ts";
import { sleep, sleepUnlessAborted } from "../base/sleep.ts";
import { CLIENT } from "../systems/network_layout.ts";
import type { Random, System, SystemNode } from "../types.ts";
import type { Violation } from "../workloads/types.ts";

const KEYS = ["stale-a", "stale-b", "stale-c", "stale-d"];
const BOUNDS_MS = [50, 300, 1000];
const FAULTS = ["cut", "kill", "slow", "pause", "cut and kill"] as const;
const FAULT_MS = 2500;
const QUIET_MS = 1500;
const INTERVAL_MS = 20;
const ONE_WAY_MS = 75;
const CATCH_UP_TIMEOUT_MS = 40_000;

interface Acknowledgement {
  readonly revision: number;
  readonly atMs: number;
}

export class ReadReplicaLoad {
  readonly violations: Violation[] = [];
  readonly #system: System;
  readonly #replicas: readonly SystemNode[];
  readonly #random: Random;
  readonly #acknowledged = new Map(KEYS.map((key) => [key, [] as Acknowledgement[]]));
  readonly #cutOff = new Set<SystemNode>();
  readonly #counts = { bounded: 0, cutOff: 0, faults: 0 };

  constructor(system: System, random: Random) {
    this.#system = system;
    this.#replicas = system.readReplicas ?? [];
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
      repeat(INTERVAL_MS, () => this.#write()),
      ...this.#replicas.flatMap((node, i) => [
        repeat(INTERVAL_MS, () => this.#readBounded(node)),
        repeat(INTERVAL_MS, () => this.#readUnbounded(node)),
        repeat(QUIET_MS, (round) => this.#inject(node, i + round, stopped)),
      ]),
    ]);
  }

  /** Requires that every read replica catches up, after the faults have healed. */
  async finish(): Promise<void> {
    const endMs = performance.now() + CATCH_UP_TIMEOUT_MS;
    for (const node of this.#replicas) {
      for (const [key, acknowledged] of this.#acknowledged) {
        const last = acknowledged.at(-1)?.revision ?? 0;
        while ((await readRevision(node, key, "") ?? -1) < last) {
          if (performance.now() > endMs) {
            const message = `${node.name} never received revision ${last} of ${key}`;
            return void this.violations.push({ anomaly: "lost write", message, calls: [] });
          }
          await sleep(INTERVAL_MS);
        }
      }
    }
  }

  get coverageCheck(): CoverageCheck {
    const { bounded, cutOff, faults } = this.#counts;
    return {
      name: "read replicas served reads",
      passed: bounded > 0 && cutOff > 0,
      detail: `${bounded} within their staleness bounds and ${cutOff} while cut off, ` +
        `under ${faults} faults of their own`,
    };
  }

  async #write(): Promise<void> {
    const key = pick(this.#random, KEYS);
    const node = pick(this.#random, this.#system.nodes);
    const response = await tryRequest(node, `/key/${key}`, { method: "PUT", body: "value" });
    if (response === undefined || response.status >= 300) return;
    const { revision } = JSON.parse(response.body.toString());
    this.#acknowledged.get(key)!.push({ revision, atMs: performance.now() });
  }

  async #readBounded(node: SystemNode): Promise<void> {
    const key = pick(this.#random, KEYS);
    const boundMs = pick(this.#random, BOUNDS_MS);
    const cutoffMs = performance.now() - boundMs;
    const due = this.#acknowledged.get(key)!.findLast(({ atMs }) => atMs < cutoffMs);
    const revision = await readRevision(node, key, `&maxStaleness=${boundMs}`);
    if (revision === undefined || due === undefined) return;
    if (revision >= due.revision) return void this.#counts.bounded++;
    const message = `${node.name} returned revision ${revision} of ${key} with a bound of ` +
      `${boundMs} ms, but revision ${due.revision} was acknowledged ` +
      `${Math.round(cutoffMs + boundMs - due.atMs)} ms before the read`;
    this.violations.push({ anomaly: "stale read", message, calls: [] });
  }

  async #readUnbounded(node: SystemNode): Promise<void> {
    const wasCutOff = this.#cutOff.has(node);
    const revision = await readRevision(node, pick(this.#random, KEYS), "");
    if (revision !== undefined && wasCutOff && this.#cutOff.has(node)) this.#counts.cutOff++;
  }

  async #inject(node: SystemNode, round: number, stopped: () => boolean): Promise<void> {
    const system = this.#system;
    const fault = FAULTS[round % FAULTS.length]!;
    const links = system.links!.all
      .filter(({ from, to }) => from !== CLIENT && (from === node.name || to === node.name));
    this.#counts.faults++;
    if (fault.includes("cut")) {
      await system.links!.set(links, { kind: "blackhole" });
      this.#cutOff.add(node);
    }
    if (fault.includes("kill")) await system.kill(node).then(() => system.restart(node));
    if (fault === "pause") await system.pause(node);
    if (fault === "slow") {
      await system.links!.set(links, { kind: "slow", delayMs: ONE_WAY_MS, jitterMs: 0 });
    }
    await sleepUnlessAborted(FAULT_MS, stopped);
    if (fault === "pause") system.resume(node);
    this.#cutOff.delete(node);
    await system.links!.set(links, undefined);
  }
}

/** Returns the revision of a stale read: 0 if the key is absent, or undefined if the read fails. */
async function readRevision(
  node: SystemNode,
  key: string,
  query: string,
): Promise<number | undefined> {
  const response = await tryRequest(node, `/key/${key}?consistency=stale${query}`);
  if (response?.status === 404) return 0;
  return response?.status === 200 ? JSON.parse(response.body.toString()).revision : undefined;
}
