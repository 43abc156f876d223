// Checked background load for `--tiering`. It writes more data than the nodes' memory budget holds,
// and then reads and rewrites it in a cycle. Each read thus finds one of the oldest values, and the
// rewrites push the workload's own older keys to disk and leave garbage for compaction.
//
// A key always has the same value, so each read is checked on its own.

import { createHash } from "node:crypto";
import type { CoverageCheck } from "../check/coverage_checks.ts";
import { tryPut, tryRequest } from "./load_requests.ts";
import { pick } from "../base/random.ts";
import { sleep, sleepUnlessAborted } from "../base/sleep.ts";
import type { Random, SystemNode } from "../types.ts";
import type { Violation } from "../workloads/types.ts";

/** Node flags. They give a budget of about 45 MiB, of which a watch history can pin 16 MiB. */
export const TIERING_FLAGS: readonly string[] = ["--tiering", "--memory-max", "256M"];

/** Number of values. They take 64 MiB, so that about a third must be on disk. */
const KEYS = 512;
const VALUE_BYTES = 128 * 1024;
const FILL_WRITERS = 4;
const FILL_TIMEOUT_MS = 120_000;
const INTERVAL_MS = 25;
const COLD_READS = /^pontoon_cold_reads_total(?:\{.*\})? (\d+)$/m;

/** Returns the value of a key: pseudorandom bytes, which compression cannot shrink. */
function valueAt(number: number): Uint8Array<ArrayBuffer> {
  const hash = createHash("shake128", { outputLength: VALUE_BYTES }).update(String(number));
  return new Uint8Array(hash.digest());
}

export class ColdData {
  readonly violations: Violation[] = [];
  readonly #nodes: () => readonly SystemNode[];
  readonly #random: Random;
  /** Highest count of cold reads that each node has reported. A restart resets a node's count. */
  readonly #coldReads = new Map<string, number>();
  #verifiedCount = 0;

  constructor(nodes: () => readonly SystemNode[], random: Random) {
    this.#nodes = nodes;
    this.#random = random;
  }

  /** Writes every key, unless the run is interrupted. Throws if that takes too long. */
  async fill(interrupted: () => boolean): Promise<void> {
    const endMs = performance.now() + FILL_TIMEOUT_MS;
    let next = 0;
    await Promise.all(Array.from({ length: FILL_WRITERS }, async () => {
      for (let number; !interrupted() && (number = next++) < KEYS;) {
        while (!await this.#write(number) && !interrupted()) {
          if (performance.now() > endMs) throw new Error("Cannot write the data for --tiering");
          await sleep(INTERVAL_MS);
        }
      }
    }));
  }

  /** Reads the keys in order and rewrites half of them, until `stopped` returns true. */
  async cycle(stopped: () => boolean): Promise<void> {
    for (let i = 0; !stopped(); i++) {
      await this.#check(i % KEYS);
      if (this.#random() < 0.5) await this.#write(i % KEYS);
      if (i % 10 === 0) await this.#countColdReads();
      await sleepUnlessAborted(INTERVAL_MS, stopped);
    }
  }

  /** Reads a sample of the keys, after the faults have healed. */
  async finish(): Promise<void> {
    for (let number = KEYS - 1; number >= 0; number -= 16) await this.#check(number);
    await this.#countColdReads();
  }

  get coverageCheck(): CoverageCheck {
    const count = this.#coldReads.values().reduce((sum, one) => sum + one, 0);
    return {
      name: "values were read from disk",
      passed: count > 0 && this.#verifiedCount > 0,
      detail:
        `the nodes reported ${count} cold reads, and ${this.#verifiedCount} values were verified`,
    };
  }

  #write(number: number): Promise<boolean> {
    return tryPut(pick(this.#random, this.#nodes()), `cold-${number}`, valueAt(number));
  }

  async #check(number: number): Promise<void> {
    const node = pick(this.#random, this.#nodes());
    const response = await tryRequest(node, `/key/cold-${number}`, {
      headers: { Accept: "application/octet-stream" },
    });
    const report = (anomaly: string, what: string) =>
      this.violations.push({ anomaly, message: `${node.name} ${what} cold-${number}`, calls: [] });
    if (response?.status === 404) report("lost write", "did not find the key");
    if (response?.status !== 200) return;
    if (response.body.equals(valueAt(number))) this.#verifiedCount++;
    else report("corrupt value", "returned bytes that were never written to the key");
  }

  async #countColdReads(): Promise<void> {
    await Promise.all(
      this.#nodes().map(async (node) => {
        const text = (await tryRequest(node, "/metrics"))?.body.toString() ?? "";
        const count = Number(COLD_READS.exec(text)?.[1] ?? 0);
        this.#coldReads.set(node.name, Math.max(count, this.#coldReads.get(node.name) ?? 0));
      }),
    );
  }
}
