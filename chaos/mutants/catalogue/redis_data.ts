// Mutants of the Redis data types: stored documents, bitmaps, and draining a full node.

import { killedBy, type Mutant } from "../types.ts";

const documents = killedBy("test/redis/stored_documents_long_test.ts");
const costs = killedBy("test/redis/accidental_costs_test.ts");
const fullQueue = killedBy("test/sim/scenarios/cluster/full_queue_long_test.ts");

export const REDIS_DATA_MUTANTS: readonly Mutant[] = [
  {
    name: "conversion-overflows-its-entry",
    breaks: "stored data can always be changed",
    seenIn: "lazy migrations whose result exceeds the limits of the write that triggers them",
    recipe: documents("together"),
    file: "src/redis/speculation/write_set.ts",
    target: "    return REDIS_CONVERTED_SIZE_BYTES_MAX / 2 - this.#convertedBytes;",
    replacement: "    return REDIS_CONVERTED_SIZE_BYTES_MAX;",
  },
  {
    name: "patched-bits-outlive-their-value",
    breaks: "a command sees the writes before it in its transaction",
    seenIn: "write buffers that are not dropped when the key is overwritten",
    recipe: costs("each"),
    file: "src/redis/speculation/speculative_txn.ts",
    target: "      this.#strings.delete(operation.key);\n",
    replacement: "",
  },
  {
    name: "every-read-decompresses",
    breaks: "a request pays for a stored value once",
    seenIn: "commands that each expand the value that they share",
    recipe: costs("decompress"),
    file: "src/redis/collections/accessor.ts",
    target: "if (value.zstd === lastRead.zstd) spend(",
    replacement: 'if (value.zstd === "") spend(',
  },
  {
    name: "bulk-commands-never-pause",
    breaks: "a command whose work is linear in its input finishes",
    seenIn: "work limits that refuse a request instead of yielding",
    recipe: killedBy("test/redis/bulk_commands_long_test.ts")("hundreds"),
    file: "src/redis_data/budget.ts",
    target: "  spent.unitsAtPause = spent.units;\n  return true;",
    replacement: "  spent.unitsAtPause = spent.units;\n  return false;",
  },
  {
    name: "pending-history-is-cut-short",
    breaks: "a recovering consumer receives all of its pending entries",
    seenIn: "paging inside the server that ends after the first page",
    recipe: killedBy("test/redis/stream_groups_test.ts")("every"),
    file: "src/redis_data/stream_group.ts",
    target: "      if (piece.length < count) break;",
    replacement: "      if (piece.length <= count) break;",
  },
  {
    name: "full-node-refuses-workers",
    breaks: "a full node can be emptied",
    seenIn: "Redis: scripts that pop a job are refused at maxmemory",
    recipe: fullQueue("workers"),
    file: "src/node/pressure/draining.ts",
    target: 'const otherwise = operation.isDraining ? "drains" : "grows";',
    replacement: 'const otherwise = "grows";',
  },
  {
    name: "producers-use-the-reserve",
    breaks: "a full node refuses additions",
    seenIn: "exemptions that are granted to every write of a kind",
    recipe: fullQueue("workers"),
    file: "src/redis/keyspace/drain_detector.ts",
    target: "after.count < before.count",
    replacement: "after.count !== before.count",
  },
  {
    name: "reserve-without-a-bound",
    breaks: "memory is bounded",
    seenIn: "Redis: a script may grow the data without limit after its first write",
    recipe: fullQueue("reserve"),
    file: "src/node/pressure/memory_guard.ts",
    target: "    if (!this.#reserveStartBytes.has(partition)) {",
    replacement: "    if (this.#reserveStartBytes.size >= 0) {",
  },
];
