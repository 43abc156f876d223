// Counting semaphores for the reads of many connections. A command that has started takes more
// memory than its connection, also while it waits for a leader or for the memory of its reply. The
// rest of the crowd therefore waits before it starts. Each command, partition and order of magnitude
// has its own semaphore, so other reads do not wait behind the crowd.

import { CONNECTION_ALLOWANCE_BYTES } from "../../base/limits.ts";
import type { BufferBudget } from "../../node/buffer_budget.ts";

/** Size of the objects that a command holds while it runs or is blocked. */
export const COMMAND_BYTES = 16 * 1024;
/** Fraction of the budget that the commands of one semaphore may hold. */
const BUDGET_SHARE = 1 / 8;

/** A connection's place at a semaphore. */
export interface ReadPermit {
  /** Absent if the connection need not wait. */
  readonly started: Promise<void> | undefined;
  /** Call it once, after the permit was granted. */
  end(): void;
}

export class ReadSemaphores {
  readonly #budget: BufferBudget;
  readonly #lanes = new Map<string, { runningCount: number; readonly waiting: (() => void)[] }>();

  constructor(budget: BufferBudget) {
    this.#budget = budget;
  }

  /** Returns the permit for reading a value of this size, or undefined if it needs none. */
  take(command: string, partition: number, sizeBytes: number): ReadPermit | undefined {
    if (sizeBytes <= CONNECTION_ALLOWANCE_BYTES) return undefined;
    return this.#enter(`${command} ${partition} ${Math.clz32(sizeBytes)}`, sizeBytes);
  }

  /** Returns the permit for reading a small value, which only the commands of a crowd need. */
  takeSmall(command: string, partition: number): ReadPermit {
    return this.#enter(`${command} ${partition}`);
  }

  /** Returns the permit for reading a value that is on other nodes, or yet to be written. */
  takeUnmeasured(command: string, key = ""): ReadPermit {
    return this.#enter(`${command}:${key}`);
  }

  #enter(name: string, sizeBytes = 0): ReadPermit {
    const lane = this.#lanes.get(name) ?? { runningCount: 0, waiting: [] };
    this.#lanes.set(name, lane);
    const budgetBytes = this.#budget.sizeBytes;
    // A reply is built once before its size is reserved. A second reader must be able to wait for
    // memory, because only that ends a stalled one early.
    const isFull = lane.runningCount * COMMAND_BYTES > BUDGET_SHARE * budgetBytes ||
      lane.runningCount > 1 && lane.runningCount * sizeBytes > budgetBytes;
    if (!isFull) lane.runningCount++;
    return {
      started: isFull ? new Promise((start) => lane.waiting.push(start)) : undefined,
      end: () => {
        if (lane.waiting.length > 0) lane.waiting.shift()!();
        else if (--lane.runningCount === 0) this.#lanes.delete(name);
      },
    };
  }
}
