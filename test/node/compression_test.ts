// Tests that only large, compressible values are compressed.

import { assert, assertEquals, assertStrictEquals } from "@std/assert";
import { utf8Bytes } from "../../src/base/bytes.ts";
import { Compressor } from "../../src/node/compression.ts";
import { commandValueLength } from "../../src/store/mod.ts";
import { plainValue, toStoredValue } from "../../src/store/value.ts";
import { SeededRandom } from "../sim/world/random.ts";

const compressor = new Compressor({ thresholdBytes: 1000, level: 1 });

Deno.test("long text is compressed, short text is not", () => {
  const text = "a line of text, again and again\n";
  const long = utf8Bytes(text.repeat(100));
  const packed = compressor.value(long);
  assert(!(packed instanceof Uint8Array) && packed.zstd.length < 300);
  assertEquals(commandValueLength(packed), long.length);
  assertEquals(plainValue(toStoredValue(packed)), text.repeat(100));
  const short = utf8Bytes(text);
  assert(compressor.value(short) === short);
  assert(compressor.value(packed) === packed);
});

Deno.test("incompressible values of any size are left unchanged", () => {
  const random = new SeededRandom(1);
  for (const length of [1000, 5000, 200_000]) {
    const noise = random.bytes(length);
    assert(compressor.value(noise) === noise, `${length}`);
  }
});

Deno.test("values of puts are compressed, alone and in transactions; comparisons stay plain", () => {
  const value = new Uint8Array(2000);
  const contentType = "application/octet-stream";
  const operation = { kind: "put", key: "k", value, contentType } as const;
  const txn = compressor.pack({
    kind: "txn",
    compares: [{ target: "value", key: "k", operator: "=", value }],
    then: [operation, { kind: "get", key: "k" }],
    else: [operation],
  });
  assert(txn.kind === "txn");
  const isPacked = (one: { value?: unknown }) => !(one.value instanceof Uint8Array);
  assertEquals([isPacked(txn.then[0] as typeof operation), txn.then[1].kind], [true, "get"]);
  assert(isPacked(txn.else[0] as typeof operation));
  assert(txn.compares[0].target === "value" && txn.compares[0].value === value);
  const put = compressor.pack(operation);
  assert(put.kind === "put" && isPacked(put));
  const remove = { kind: "delete", key: "k" } as const;
  assert(compressor.pack(remove) === remove);
});

const MIB = 1024 * 1024;

const createPut = (length, kind = "put") => ({ kind, key: "k", value: new Uint8Array(length) });
const createTxn = (then, otherwise = []) => ({ kind: "txn", compares: [], then, else: otherwise });
const isCompressed = (value) => "zstd" in value;

Deno.test("a value is compressed from the threshold on", () => {
  const packed = [999, 1000].map((length) => compressor.value(new Uint8Array(length)));
  assertEquals(packed.map(isCompressed), [false, true]);
});

Deno.test("a value above 64 KiB is judged by a sample from its middle", () => {
  const withNoisyMiddle = (length) => {
    const value = new Uint8Array(length);
    value.set(new SeededRandom(1).bytes(8192), length >>> 1);
    return value;
  };
  const values = [withNoisyMiddle(65_536), withNoisyMiddle(65_537), new Uint8Array(65_537)];
  assertEquals(values.map((value) => isCompressed(compressor.value(value))), [true, false, true]);
});

Deno.test("a write without a compressible value is returned as it is", () => {
  for (const command of [createPut(10), { kind: "touch", key: "k", value: new Uint8Array(2000) }]) {
    assertStrictEquals(compressor.packChange(command), command);
  }
});

Deno.test("only a transaction that puts more than 2 MiB is compressed in slices", () => {
  const [put, get] = [createPut(MIB), { kind: "get", key: "k" }];
  const commands = [
    createPut(2 * MIB + 1),
    createTxn([put, get, put]),
    createTxn([put, put, createPut(1, "putStamped")]),
  ];
  assertEquals(commands.map((command) => compressor.needsSlices(command)), [false, false, true]);
});

Deno.test("compression in slices yields when a slice is over, and is done only once", async () => {
  const clock = { nowMs: 0, turns: 0, monotonicMs: () => clock.nowMs += 2 };
  clock.defer = (resume) => resume(clock.turns++);
  const plain = new Compressor({ thresholdBytes: 4 * MIB, level: 1 });
  const large = await plain.packInSlices(createTxn([createPut(2 * MIB + 1)]), clock);
  assertEquals([clock.turns, plain.needsSlices(large)], [1, false]);
  assertStrictEquals(plain.pack(large), large);

  const put = createPut(2000);
  const packed = await compressor.packInSlices(createTxn([put, put, put, put], [put]), clock);
  assertEquals(clock.turns, 3);
  const operations = [...packed.then, ...packed.else];
  assertEquals(operations.map(({ value }) => isCompressed(value)), Array(5).fill(true));
});
