// Tests the KV Connect codec with known bytes, random round trips and malformed input.

import { assert, assertEquals, assertThrows } from "@std/assert";
import * as fc from "fast-check";
import { utf8Bytes } from "../../src/base/bytes.ts";
import { CodecError } from "../../src/base/codec.ts";
import { RESPONSE_CHUNK_SIZE_BYTES } from "../../src/base/limits.ts";
import {
  atomicWriteOutput,
  checkFailureOutput,
  readAtomicWrite,
  readSnapshotRead,
  readWatch,
  snapshotReadOutput,
  watchFrame,
} from "../../src/kv_connect/messages.ts";
import { MessageWriter, readFields } from "../../src/kv_connect/protobuf.ts";
import { testSeed } from "../support/seed.ts";

const parameters = { seed: testSeed(), numRuns: 300 };

/** A list request in the encoding of Deno's client. */
const LIST = [0x0a, 0x0c, 0x0a, 2, 2, 0x61, 0x12, 2, 2, 0x62, 0x18, 100, 0x20, 1];

Deno.test("a range from Deno's client is decoded", () => {
  assertEquals(readSnapshotRead(new Uint8Array(LIST)), [
    { start: "\x02a", end: "\x02b", limit: 100, reverse: true },
  ]);
});

Deno.test("varint and bytes fields round-trip in any order", async () => {
  const field = fc.tuple(
    fc.integer({ min: 1, max: 500 }),
    fc.oneof(fc.nat({ max: Number.MAX_SAFE_INTEGER }), fc.uint8Array({ maxLength: 300 })),
  );
  await fc.assert(
    fc.property(fc.array(field), (fields) => {
      const writer = new MessageWriter();
      for (const [number, value] of fields) {
        if (typeof value === "number") writer.number(number, value);
        else writer.bytes(number, value);
      }
      const found = [...readFields(writer.take())];
      assertEquals(
        found.map(({ number, varint, bytes }) => [number, bytes ? [...bytes] : Number(varint)]),
        fields.map(([number, value]) => [number, typeof value === "number" ? value : [...value]]),
      );
    }),
    parameters,
  );
});

Deno.test("a negative int64 is decoded, and unknown fields are skipped", () => {
  const minusOne = [0x20, ...Array(9).fill(0xff), 1];
  const mutation = [0x0a, 1, 7, ...minusOne, 0x79, 1, 2, 3, 4, 5, 6, 7, 8, 0x7d, 1, 2, 3, 4];
  const { mutations } = readAtomicWrite(new Uint8Array([0x12, mutation.length, ...mutation]));
  assertEquals(mutations.map(({ key, expiresAtMs }) => [key, expiresAtMs]), [["\x07", -1]]);
});

Deno.test("arbitrary bytes are decoded or rejected with a CodecError", async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 60 }), (bytes) => {
      for (const read of [readSnapshotRead, readAtomicWrite, readWatch]) {
        try {
          read(bytes);
        } catch (error) {
          assert(error instanceof CodecError, String(error));
        }
      }
    }),
    parameters,
  );
  assertThrows(() => readWatch(new Uint8Array([0x0a, 200])), CodecError, "ends within");
});

Deno.test("entries are written with key, value, encoding and versionstamp", () => {
  const entry = {
    key: "\x02a",
    valueLength: 2,
    value: () => utf8Bytes("ü"),
    encoding: 3,
    versionstamp: new Uint8Array(10).fill(1),
  };
  const written = [0x0a, 2, 2, 0x61, 0x12, 2, 0xc3, 0xbc, 0x18, 3, 0x22, 10, ...Array(10).fill(1)];
  const head = [0x0a, written.length + 2, 0x0a, written.length];
  assertEquals(
    [...snapshotReadOutput([[entry], []]).next().value],
    [...head, ...written, 0x0a, 0, 0x20, 1, 0x40, 1],
  );
});

Deno.test("a watch frame marks every key as changed, because Deno treats unmarked keys as deleted", () => {
  const frame = watchFrame([undefined]);
  assertEquals([...frame], [6, 0, 0, 0, 0x08, 1, 0x12, 2, 0x08, 1]);
});

const message = () => new MessageWriter();
const repeated = (count, ...bytes) =>
  Uint8Array.from({ length: count * bytes.length }, (_, i) => bytes[i % bytes.length]);

Deno.test("an unknown field is ignored at every level of a request", () => {
  const finish = (writer) => writer.number(9, 7).take();
  const range = finish(message().number(4, 0).number(3, 2));
  assertEquals(readSnapshotRead(finish(message().bytes(1, range))), [{
    start: "",
    end: "",
    limit: 2,
    reverse: false,
  }]);
  assertEquals(readWatch(finish(message().bytes(1, finish(message().latin1(1, "k"))))), ["k"]);
  const check = finish(message().latin1(1, "c").latin1(2, "\x01"));
  const value = finish(message().latin1(1, "\x02").number(2, 3));
  const mutation = finish(message().latin1(1, "m").bytes(2, value).number(3, 1).number(4, 5));
  assertEquals(
    readAtomicWrite(finish(message().bytes(1, check).bytes(2, mutation).latin1(3, ""))),
    {
      checks: [{ key: "c", versionstamp: Uint8Array.of(1) }],
      mutations: [{ type: 1, key: "m", data: Uint8Array.of(2), encoding: 3, expiresAtMs: 5 }],
      enqueueCount: 1,
    },
  );
});

Deno.test("a field of the wrong wire type is rejected", () => {
  assertThrows(
    () => readSnapshotRead(Uint8Array.of(8, 1)),
    CodecError,
    "1 is not length-delimited",
  );
  assertThrows(
    () => readSnapshotRead(Uint8Array.of(10, 2, 26, 0)),
    CodecError,
    "3 is not a varint",
  );
});

Deno.test("decoding stops after 2,000 items", () => {
  const { checks, mutations } = readAtomicWrite(repeated(1001, 10, 0, 18, 0));
  const items = repeated(2001, 10, 0);
  assertEquals(
    [checks, mutations, readSnapshotRead(items), readWatch(items)].map(({ length }) => length),
    [1000, 1000, 2000, 2000],
  );
});

Deno.test("a read is split before the value that would exceed a chunk", () => {
  const entry = (valueLength) => ({
    key: "k",
    valueLength,
    value: () => new Uint8Array(valueLength),
    encoding: 3,
    versionstamp: new Uint8Array(10),
  });
  // The head of the range takes 4 bytes, and the first entry 22.
  for (const [extra, lengths] of [[0, []], [1, [26]]]) {
    const entries = [entry(1), entry(RESPONSE_CHUNK_SIZE_BYTES - 26 + extra)];
    assertEquals([...snapshotReadOutput([entries])].map(({ length }) => length), lengths);
  }
});

Deno.test("a response says whether its read was strong, and whether its checks held", () => {
  assertEquals([...snapshotReadOutput([], true).next().value], [0x20, 0, 0x40, 1]);
  assertEquals([...atomicWriteOutput(Uint8Array.of(7))], [8, 1, 0x12, 1, 7]);
  assertEquals([...checkFailureOutput()], [8, 2]);
});

Deno.test("a watch frame has the entry of a key that exists", () => {
  const entry = {
    key: "k",
    valueLength: 1,
    value: () => "\xff",
    encoding: 3,
    versionstamp: Uint8Array.of(7),
  };
  const written = [0x0a, 1, 0x6b, 0x12, 1, 0xff, 0x18, 3, 0x22, 1, 7];
  assertEquals([...watchFrame([entry])], [19, 0, 0, 0, 8, 1, 0x12, 15, 8, 1, 0x12, 11, ...written]);
});
