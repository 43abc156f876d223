// Helpers for read-only commands, which read some keys and build a reply from their records.

import { assert } from "../../base/assert.ts";
import type { Key, PartitionTimeMs, RecordView, TxnOperationResult } from "../../store/types.ts";
import type { Reply } from "../../redis_data/resp/reply.ts";
import { getMetadata } from "../keyspace/keyspace_results.ts";
import {
  type CollectionAccessor,
  sizeBytesIn,
  textIn,
  valueTypeOf,
} from "../collections/accessor.ts";
import type { DecodedCache } from "../collections/decoded_cache.ts";
import type { NodeService } from "../../node/service.ts";
import type { CollectionAccess, OperationPlan } from "./plans.ts";
import { CommandError } from "../../redis_data/command_error.ts";
import { finish } from "../../redis_data/steps.ts";
import { PatchedString } from "../../redis_data/patched_string.ts";
import { readString } from "../values.ts";

const VALUE_LOST = "UNKNOWN The value that this command read was lost in a failover; " +
  "the commands around it were applied";

/**
 * Returns the record that a `get` read. Throws `CommandError` if a replayed result omitted it and
 * it could not be restored.
 */
export function recordOf(result: TxnOperationResult): RecordView | undefined {
  if (result.kind !== "get") return undefined;
  if (result.omitted) throw new CommandError(VALUE_LOST);
  return result.record;
}

export function readOne(
  key: Key,
  toReply: (record: RecordView | undefined, timeMs: PartitionTimeMs) => Reply,
): OperationPlan {
  return {
    operations: [{ kind: "get", key }],
    reply: ([result], timeMs) => toReply(recordOf(result), timeMs),
  };
}

/** Like `readOne`, for a command that ignores the record's value. */
export function readMetadata(key: Key, toReply: Parameters<typeof readOne>[1]): OperationPlan {
  return { ...readOne(key, toReply), operations: [getMetadata(key)] };
}

/** Builds a divisible read of keys that may span partitions. */
export function readMany(
  keys: readonly Key[],
  result: (records: readonly (RecordView | undefined)[]) => Reply,
): OperationPlan {
  return {
    operations: keys.map((key) => ({ kind: "get", key })),
    reply: (results) => result(results.map(recordOf)),
    divisible: true,
  };
}

/**
 * Converts a read-only collection command to plain reads, so that it can be batched with other
 * reads.
 */
export function asPlainReads(
  edit: CollectionAccess,
  { decodedCache: cache, service }: {
    readonly decodedCache: DecodedCache;
    readonly service: Pick<NodeService, "wallOffsetMs" | "partitionOf">;
  },
): OperationPlan {
  const { keys, run } = edit;
  const unchangeable = (): never =>
    assert(false, "a read-only command must not modify a collection") as never;
  return {
    edit,
    operations: keys.map((key) => ({ kind: "get", key })),
    reply: (results, timeMs) => {
      const records = new Map(keys.map((key, i) => [key, recordOf(results[i])]));
      const collections: CollectionAccessor = {
        need: (all) =>
          assert(
            [...all].every((key) => records.has(key)),
            "a batched read must declare all its keys",
          ),
        heldBy: (key) => valueTypeOf(records.get(key)),
        text: (key) => textIn(records.get(key)),
        wallOffsetMs: (key) => service.wallOffsetMs(service.partitionOf(key)),
        sizeBytes: (key) => sizeBytesIn(records.get(key)),
        find: (key, kind) => cache.read(records.get(key), kind),
        openString: (key) => new PatchedString(readString(records.get(key)) ?? ""),
        open: unchangeable,
        changed: unchangeable,
        announce: unchangeable,
        touch: unchangeable,
        replace: unchangeable,
        operate: unchangeable,
      };
      return finish(run(collections, timeMs));
    },
  };
}
