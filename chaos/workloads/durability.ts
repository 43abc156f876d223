// The `durability` workload: many keys that are rarely overwritten, a few with large values. The
// register workloads overwrite their keys many times per second, which hides a bug that loses old
// data during recovery, compaction or catch-up.

import { type Json, kv } from "../../checker/mod.ts";
import { draw, shuffled } from "../base/random.ts";
import { kvRequest, overwrite, requestCall, undecided } from "./kv_calls.ts";
import type { Call, WorkloadDefinition, WorkloadRun, WorkloadSettings } from "./types.ts";

/** Number of newest keys, which get half of the reads because a failover loses the last writes. */
const RECENT = 40;
/** Every write with a multiple of this number has a large value. */
const LARGE_EVERY = 25;
/** Lengths of large values, just above common buffer sizes. */
const LARGE_LENGTHS = [70_000, 1100, 4200, 17_000, 34_000];
/** Length of the large values that a nemesis asks for. */
const AIMED_LENGTH = Math.min(...LARGE_LENGTHS);
/** Statuses with which a store may reject a large value. */
const TOO_LARGE = [400, 413];

/** Returns the length of the value of write number `id`, if that value is large. */
function findLength(id: number): number | undefined {
  if (id % LARGE_EVERY !== 0) return undefined;
  return LARGE_LENGTHS[id / LARGE_EVERY % LARGE_LENGTHS.length];
}

/** Returns the value of write number `id`. A large value has characters that need escaping. */
function expand(id: number): Json {
  const length = findLength(id);
  return length === undefined ? id : `${id} "é"\n`.padEnd(length, `${id}.`);
}

/** Returns the number of the write that `value` came from, or a description of a damaged value. */
function shorten(value: Json): Json {
  if (typeof value !== "string") return value;
  const id = parseInt(value);
  return value === expand(id) ? id : `${value.slice(0, 12)}… (${value.length} characters)`;
}

function read(key: string): Call {
  const input = { f: "get", key } as const;
  return requestCall(
    "read",
    input,
    kvRequest(input),
    ({ status, body }): Json =>
      status === 200 ? { status, value: shorten(body.value ?? null) } : { status },
  );
}

function write(key: string, id: number): Call {
  return {
    kind: "write",
    input: { f: "put", key, value: id },
    async perform(session) {
      const request = kvRequest({ f: "put", key, value: expand(id) });
      const response = await session.attempt({
        ...request,
        decided: [200, 201, 204, ...TOO_LARGE],
      });
      if (response.kind !== "decided") return undecided(response);
      const { status } = response;
      return TOO_LARGE.includes(status)
        ? { type: "fail", error: `${status}` }
        : { type: "ok", output: {} };
    },
  };
}

function start({ random }: WorkloadSettings): WorkloadRun {
  const keys: string[] = [];
  /** Keys that the nemeses have written. */
  const aimed: string[] = [];
  let lastId = 0;
  return {
    model: kv(),
    next() {
      const [dice, old] = [random(), keys[draw(random, keys.length)]];
      if (old !== undefined && dice < 0.17) {
        return read(keys.at(-1 - draw(random, Math.min(RECENT, keys.length)))!);
      }
      if (old !== undefined && dice < 0.35) return read(old);
      if (old !== undefined && dice < 0.45) return write(old, ++lastId);
      keys.push(`d${keys.length}`);
      return write(keys.at(-1)!, ++lastId);
    },
    newKey(isLarge) {
      const key = `d-aimed${aimed.length}`;
      aimed.push(key);
      do lastId++; while (findLength(lastId) !== (isLarge ? AIMED_LENGTH : undefined));
      return { write: write(key, lastId), read: () => read(key) };
    },
    after: () =>
      shuffled(random, [...keys, ...aimed]).map((key, first) => ({
        ...read(key),
        first,
      })),
    finalWrites: () => [...keys, ...aimed].map(overwrite),
  };
}

export const durabilityWorkload: WorkloadDefinition = {
  name: "durability",
  summary: "many keys that are rarely overwritten, some with large values",
  needs: ["kv"],
  kinds: ["read", "write"],
  start,
};
