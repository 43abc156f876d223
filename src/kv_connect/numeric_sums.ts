// Implements sums of `number` and `bigint` values, as in `mutate({ type: "sum", value: 5n })`, by
// optimistic read-modify-write.
//
// These values are V8-serialized, which the store cannot interpret. Each sum is therefore computed
// here and becomes a set, which `databases.ts` makes conditional on the revision that it read.

import { deserializeV8 } from "../deno_kv_data/v8_value.ts";
import { Encoding, type Mutation, MutationType } from "./messages.ts";
import { KvConnectError } from "./errors.ts";

const VERSION_TAG = 0xff;
/** V8 serialization format version. Later versions encode numbers identically. */
const VERSION = 15;
const U64_SIZE_BYTES = 8;

/** A key's value, including the effect of earlier mutations in the same write. */
export interface CurrentValue {
  readonly data: Uint8Array;
  readonly encoding: number;
}

export function isPlainSum({ type, encoding }: Mutation): boolean {
  return type === MutationType.Sum && encoding === Encoding.V8;
}

/** Decodes a V8-serialized `number` or `bigint`. Returns undefined for any other value. */
function decodeNumber(data: Uint8Array): number | bigint | undefined {
  try {
    const value = deserializeV8(data);
    return typeof value === "number" || typeof value === "bigint" ? value : undefined;
  } catch {
    return undefined;
  }
}

function v8Bytes(value: number | bigint): Uint8Array {
  if (typeof value === "number") {
    const bytes = new Uint8Array(11);
    bytes.set([VERSION_TAG, VERSION, "N".charCodeAt(0)]);
    new DataView(bytes.buffer).setFloat64(3, value, true);
    return bytes;
  }
  const digits: number[] = [];
  for (let rest = value < 0n ? -value : value; rest > 0n; rest >>= 8n) {
    digits.push(Number(rest & 0xffn));
  }
  while (digits.length % 8 !== 0) digits.push(0);
  const head = [];
  let size = 2 * digits.length + (value < 0n ? 1 : 0);
  for (; size >= 0x80; size >>>= 7) head.push(size & 0x7f | 0x80);
  return Uint8Array.of(VERSION_TAG, VERSION, "Z".charCodeAt(0), ...head, size, ...digits);
}

function computeSum(current: CurrentValue | undefined, operand: Uint8Array): CurrentValue {
  const amount = decodeNumber(operand);
  if (amount === undefined) throw new KvConnectError(400, "The operand of a sum must be a number");
  if (current === undefined) return { data: operand, encoding: Encoding.V8 };
  if (current.encoding === Encoding.U64 && current.data.length === U64_SIZE_BYTES) {
    if (typeof amount === "bigint" && amount === BigInt.asUintN(64, amount)) {
      const data = current.data.slice();
      const view = new DataView(data.buffer);
      view.setBigUint64(0, view.getBigUint64(0, true) + amount, true);
      return { data, encoding: Encoding.U64 };
    }
  } else if (current.encoding === Encoding.V8) {
    const before = decodeNumber(current.data);
    if (typeof before === "bigint" && typeof amount === "bigint") {
      return { data: v8Bytes(before + amount), encoding: Encoding.V8 };
    }
    if (typeof before === "number" && typeof amount === "number") {
      return { data: v8Bytes(before + amount), encoding: Encoding.V8 };
    }
  }
  throw new KvConnectError(400, "Not applied: a sum needs two numbers of the same type");
}

/**
 * Replaces each plain sum with a set of its result. `current` has the current values of those keys.
 */
export function withSums(
  mutations: readonly Mutation[],
  current: ReadonlyMap<string, CurrentValue | undefined>,
): Mutation[] {
  const now = new Map(current);
  return mutations.map((mutation): Mutation => {
    const { type, key, data, encoding } = mutation;
    if (!now.has(key)) return mutation;
    if (isPlainSum(mutation)) {
      const sum = computeSum(now.get(key), data);
      now.set(key, sum);
      return { ...mutation, ...sum, type: MutationType.Set };
    }
    if (type === MutationType.Set) now.set(key, { data, encoding });
    else if (type === MutationType.Delete) now.set(key, undefined);
    else if (type !== MutationType.SetStamped) {
      throw new KvConnectError(
        400,
        "An atomic operation cannot mix plain sums and KvU64 mutations on one key",
      );
    }
    return mutation;
  });
}
