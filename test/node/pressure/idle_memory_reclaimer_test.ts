// Tests that a node returns unused memory only while idle, and does not trim the same memory twice.

import { assertEquals } from "@std/assert";
import { IdleMemoryReclaimer } from "../../../src/node/pressure/idle_memory_reclaimer.ts";
import { MEMORY_UNUSED_BYTES_MIN } from "../../../src/base/limits.ts";

const MB = 1e6;

/** Creates a busy node with 100 MB resident, of which 60 MB are objects and buffers. */
function nodeAtWork() {
  const clock = { nowMs: 0, monotonicMs: () => clock.nowMs };
  const node = {
    resident: 100 * MB,
    allocated: 60 * MB,
    isAtRest: false,
    trims: 0,
    /** Number of compaction steps that remain. */
    untidy: 0,
    collections: 0,
  };
  const process = {
    fatal: () => {
      throw new Error("not expected");
    },
    memoryBytes: () => node.resident,
    allocatedBytes: () => node.allocated,
    trimMemory: () => void node.trims++,
    releaseMemory: () => void node.collections++,
  };
  const rest = new IdleMemoryReclaimer({
    clock: clock as never,
    process,
    hosting: {
      get isAtRest() {
        return node.isAtRest;
      },
      stores: () => [[1, { compact: () => node.untidy > 0 && node.untidy-- > 0 }]],
    },
  });
  /** Advances time, and returns the number of trims so far. */
  const pass = (seconds: number): number => {
    for (let i = 0; i < seconds * 20; i++) {
      clock.nowMs += 50;
      rest.tick();
    }
    return node.trims;
  };
  pass(2);
  return { node, pass };
}

Deno.test("an idle node returns unused memory once", () => {
  const { node, pass } = nodeAtWork();
  node.resident = 200 * MB;
  assertEquals(pass(60), 0);
  node.isAtRest = true;
  assertEquals(pass(10), 0);
  assertEquals(pass(10), 1);
  // Part of the memory cannot be returned.
  node.resident = 150 * MB;
  assertEquals(pass(100), 1);
  node.isAtRest = false;
  pass(2);
  node.isAtRest = true;
  assertEquals(pass(100), 1);
  node.resident = 200 * MB;
  assertEquals(pass(20), 2);
});

Deno.test("an idle node does not trim memory that is in use", () => {
  const { node, pass } = nodeAtWork();
  node.resident = 900 * MB;
  node.allocated = 850 * MB;
  node.isAtRest = true;
  assertEquals(pass(100), 0);
});

Deno.test("an idle node compacts its records incrementally, and then returns the freed memory", () => {
  const { node, pass } = nodeAtWork();
  node.untidy = 5;
  pass(20);
  assertEquals(node.untidy, 5);
  node.isAtRest = true;
  pass(17);
  assertEquals([node.untidy > 0, node.collections, node.trims], [true, 0, 0]);
  pass(100);
  assertEquals([node.untidy, node.collections], [0, 0], "a short pause keeps optimized code");
  pass(1000);
  assertEquals([node.collections, node.trims], [1, 1]);
});

Deno.test("a long rest collects the garbage of much work once, and not that of a little", () => {
  const { node, pass } = nodeAtWork();
  const collections = [500 * MB, 1 * MB, 100 * MB].map((sizeBytes) => {
    node.isAtRest = false;
    node.allocated += sizeBytes;
    node.resident += sizeBytes;
    pass(2);
    node.isAtRest = true;
    pass(1000);
    return node.collections;
  });
  assertEquals(collections, [1, 1, 2]);
});

Deno.test("memory is trimmed from the smallest gain on, after 15 s of unbroken rest", () => {
  for (const missingBytes of [0, 1]) {
    const { node, pass } = nodeAtWork();
    node.resident += MEMORY_UNUSED_BYTES_MIN - missingBytes;
    for (const [isAtRest, seconds] of [[true, 10], [false, 1], [true, 15]]) {
      node.isAtRest = isAtRest;
      assertEquals(pass(seconds), 0);
    }
    assertEquals([pass(1), node.collections], [1 - missingBytes, 0]);
  }
});
