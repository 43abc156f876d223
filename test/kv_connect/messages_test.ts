// Tests the KV Connect codec with known bytes, random round trips and malformed input.

import { assert, assertEquals, assertThrows } from "@std/assert";
import fc from "fast-check";
import { utf8Bytes } from "../../src/base/bytes.ts";
import { CodecError } from "../../src/base/codec.ts";
import {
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

Deno.test("varint and bytes fields round-trip in any order", () => {
  const field = fc.tuple(
    fc.integer({ min: 1, max: 500 }),
    fc.oneof(fc.nat({ max: Number.MAX_SAFE_INTEGER }), fc.uint8Array({ maxLength: 300 })),
  );
  fc.assert(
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

Deno.test("arbitrary bytes are decoded or rejected with a CodecError", () => {
  fc.assert(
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
  assertEquals([...snapshotReadOutput([[entry], []]).next().value], [
    ...head,
    ...written,
    0x0a,
    0,
    0x20,
    1,
    0x40,
    1,
  ]);
});

Deno.test("a watch frame marks every key as changed, because Deno treats unmarked keys as deleted", () => {
  const frame = watchFrame([undefined]);
  assertEquals([...frame], [6, 0, 0, 0, 0x08, 1, 0x12, 2, 0x08, 1]);
});
