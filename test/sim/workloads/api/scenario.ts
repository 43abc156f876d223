// The interface of a program that runs next to the key groups, and the checks that programs share.

import { assert } from "@std/assert";
import { type Kv, PontoonError } from "../../../../src/client/mod.ts";

export interface Scenario {
  step(kv: Kv): Promise<void>;
  /** Checks the final state, after all steps have ended. It runs again if it reports an error. */
  conclude(kv: Kv): Promise<void>;
}

/** TTL of locks and leases, short enough that faults make holders lose them. */
export const LEASE_TTL_MS = 600;

export async function listValues<T>(kv: Kv, prefix: string): Promise<T[]> {
  return (await Array.fromAsync(kv.list<T>({ prefix }))).map(({ value }) => value);
}

/** Tracks which of a series of numbered writes must have been applied, and which may have been. */
export class Ledger {
  readonly outcomes: ("applied" | "none" | "unknown")[] = [];

  /** Records a write, which returns `"none"` if it decided to change nothing. */
  async record(write: (number: number) => Promise<unknown>): Promise<void> {
    const number = this.outcomes.push("unknown") - 1;
    try {
      this.outcomes[number] = await write(number) === "none" ? "none" : "applied";
    } catch (error) {
      if (error instanceof PontoonError) this.outcomes[number] = error.outcome;
      throw error;
    }
  }

  check(found: readonly number[]): void {
    this.outcomes.forEach((outcome, number) => {
      const isFound = found.includes(number);
      assert(
        outcome !== (isFound ? "none" : "applied"),
        `write ${number} (${outcome}): found is ${isFound}`,
      );
    });
  }
}
