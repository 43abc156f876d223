// Tests of optimistic multi-partition reads: validation, re-reads and the shared size limit.

import { assert, assertEquals } from "@std/assert";
import { NEWEST_LEVEL } from "../../../src/base/levels.ts";
import { READ_SIZE_BYTES_MAX } from "../../../src/base/limits.ts";
import { type OptimisticReadDeps, readAndValidate } from "../../../src/node/txn/optimistic_read.ts";
import { failure } from "../../../src/node/api/errors.ts";
import { Driver } from "../../store/support.ts";
import { largeTest } from "../../support/scale.ts";
import { createStub, OVERLOADED, peek, repeat } from "../doubles.ts";

import type { ManyReadQuery } from "../../../src/store/types.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

const OPTIONS = { forward: "forward", timeoutMs: 1000 } as const;

/**
 * Creates partitions in which a key's first digit is its partition. `between` runs between each
 * read and its validation.
 */
function rig(count: number, between: (drivers: Driver[], read: number) => void = () => {}) {
  const drivers = Array.from({ length: count }, () => new Driver(NEWEST_LEVEL));
  const reads: { partition: number; query: ManyReadQuery }[] = [];
  let checks = 0;
  let isBetween = false;
  const deps: OptimisticReadDeps = {
    clock: { monotonicMs: () => 0 },
    service: {
      partitionOf: (key) => Number(key[0]),
      isDistant: () => false,
      readMany: (partition, query) => {
        reads.push({ partition, query });
        isBetween = true;
        const { store, index: appliedIndex, timeMs } = drivers[partition];
        const found = store.readMany(query);
        return Promise.resolve(
          found === undefined
            ? { ok: false, code: "read-too-large", outcome: "none", detail: "too large" }
            : { ok: true, partition, appliedIndex, timeMs, ...found },
        );
      },
      validateReadSet: (partition, seen) => {
        if (isBetween) between(drivers, checks++);
        isBetween = false;
        return Promise.resolve({ ok: true, unchanged: drivers[partition].store.isUnchanged(seen) });
      },
    },
  };
  const read = async (...keys: string[]) => {
    const response = await readAndValidate(deps, keys, OPTIONS);
    if (response === undefined) return "restless";
    return response.ok ? response.records.map((record) => record?.value) : response.code;
  };
  return { drivers, parts: deps, reads, read };
}

Deno.test("records are returned in request order, with one read per partition", async () => {
  const { drivers, reads, read } = rig(3);
  for (const [i, driver] of drivers.entries()) driver.put(`${i}a`, `v${i}`);
  assertEquals(await read("2a", "0a", "1b", "1a", "0a"), ["v2", "v0", undefined, "v1", "v0"]);
  assertEquals(reads.map(({ partition }) => partition), [0, 1, 2]);
});

Deno.test("only the partitions that changed are read again", async () => {
  const { drivers, reads, read } = rig(2, ([, second], read) => {
    if (read === 0) second.put("1a", "new");
  });
  drivers[0].put("0a", "v");
  drivers[1].put("1a", "old");
  assertEquals(await read("0a", "1a"), ["v", "new"]);
  assertEquals(reads.map(({ partition }) => partition), [0, 1, 1]);
});

Deno.test("a key that is created and deleted before validation counts as a change", async () => {
  const { drivers, reads, read } = rig(2, ([first], read) => {
    if (read > 0) return;
    first.put("0a", "for a moment");
    first.apply({ kind: "delete", key: "0a" });
  });
  drivers[0].put("0b", "other");
  assertEquals(await read("0a", "1a"), [undefined, undefined]);
  assertEquals(reads.length, 3);
});

Deno.test("a key that expires before validation counts as a change, even without an event", async () => {
  const { drivers, read } = rig(2, ([first], read) => {
    if (read === 0) first.advance(1000);
  });
  drivers[0].put("0a", "short", { ttlMs: 500 });
  drivers[1].put("1a", "v");
  assertEquals(await read("0a", "1a"), [undefined, "v"]);
});

Deno.test("the read gives up if keys keep changing", async () => {
  const { drivers, reads, read } = rig(2, ([first]) => void first.put("0a", "again"));
  drivers[0].put("0a", "once");
  assertEquals(await read("0a", "1a"), "restless");
  assertEquals(reads.length, 4);
});

// Simulator seed 950267: three rounds on a slow network left too little of the timeout.
Deno.test("slow rounds that fail leave time for a locking transaction", async () => {
  let nowMs = 0;
  const { drivers, parts, read } = rig(2, ([first]) => {
    first.put("0a", "again");
    nowMs += 0.3 * OPTIONS.timeoutMs;
  });
  parts.clock.monotonicMs = () => nowMs;
  drivers[0].put("0a", "once");
  assertEquals(await read("0a", "1a"), "restless");
  assert(OPTIONS.timeoutMs - nowMs > 0.3 * OPTIONS.timeoutMs, `gave up after ${nowMs} ms`);
});

largeTest("partitions share one size limit, however the large values are distributed", async () => {
  const { drivers, reads, read } = rig(3);
  const sized = (mebibytes: number) => "x".repeat(mebibytes * 1024 * 1024);
  drivers[0].put("0a", sized(30));
  assertEquals(await read("0a", "1a", "2a"), [sized(30), undefined, undefined]);
  assertEquals(reads.at(-1)!.query.sizeBytesMax, READ_SIZE_BYTES_MAX);
  drivers[1].put("1a", sized(30));
  drivers[2].put("2a", sized(15));
  assertEquals(await read("0a", "1a", "2a"), "read-too-large");
});

/** Starts a read whose requests stay open until the test answers them. */
function startRead(keys, forward = "forward") {
  const readMany = createStub((_, { sizeBytesMax }, options) => [sizeBytesMax, options.forward]);
  const validateReadSet = createStub();
  const partitionOf = (key) => Number(key[0]);
  const service = { partitionOf, readMany, validateReadSet };
  const deps = { clock: new VirtualClock(), service };
  return {
    readMany,
    validateReadSet,
    result: readAndValidate(deps, keys, { ...OPTIONS, forward }),
  };
}

const foundWith = (...records) => ({ ok: true, records, appliedIndex: 1, timeMs: 0 });
const TOO_LARGE = failure("read-too-large", "none", "too large");

Deno.test("one partition is read once, without a size limit or validation", async () => {
  for (const response of [foundWith(undefined), TOO_LARGE]) {
    const { readMany, result } = startRead(["1a"], "never");
    assertEquals(readMany.open(), [[undefined, "forward"]]);
    await readMany.answer(response);
    assertEquals((await peek(result)).ok, response.ok);
  }
});

Deno.test("a stale read of several partitions stays local and is not validated", async () => {
  const { readMany, result } = startRead(["1a", "2a"], "local-reads");
  assertEquals(readMany.open(), repeat(2, () => [READ_SIZE_BYTES_MAX / 2, "local-reads"]));
  await readMany.answer(foundWith(undefined), foundWith(undefined));
  assertEquals((await peek(result)).records, [undefined, undefined]);
});

Deno.test("a failed read or validation of one partition fails the whole read", async () => {
  for (const isValidated of [false, true]) {
    const { readMany, validateReadSet, result } = startRead(["1a", "2a"]);
    await readMany.answer(foundWith(), isValidated ? foundWith() : OVERLOADED);
    if (isValidated) await validateReadSet.answer({ ok: true, unchanged: true }, OVERLOADED);
    assertEquals(await peek(result), OVERLOADED);
  }
});

Deno.test("a partition that exceeds its share gets exactly the bytes that the others left", async () => {
  const { readMany, result } = startRead(["1a", "1b", "2a"]);
  await readMany.answer(foundWith({ key: "1a", value: "abc" }, undefined), TOO_LARGE);
  assertEquals(readMany.open(), [[READ_SIZE_BYTES_MAX - 5, "forward"]]);
  await readMany.answer(TOO_LARGE);
  assertEquals(await peek(result), TOO_LARGE);
});
