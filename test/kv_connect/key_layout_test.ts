// Tests the keys, versionstamps, generations and ID of a Deno KV database.

import { assertEquals, assertThrows } from "@std/assert";
import { bytesFromLatin1, utf8Bytes } from "../../src/base/bytes.ts";
import {
  CONTENT_TYPES,
  Database,
  databaseTag,
  encodeGeneration,
  encodeVersionstamp,
  formatDatabaseId,
  generationDigits,
  nextGeneration,
  parseRevision,
  readGeneration,
  toEncoding,
} from "../../src/kv_connect/key_layout.ts";
import { Encoding } from "../../src/kv_connect/messages.ts";

Deno.test("a versionstamp yields its revision only in its own generation", () => {
  for (const revision of [1, 2 ** 32, Number.MAX_SAFE_INTEGER]) {
    const stamp = encodeVersionstamp(3, revision);
    assertEquals([3, 2, 4].map((generation) => parseRevision(stamp, generation)), [
      revision,
      undefined,
      undefined,
    ]);
    assertEquals(parseRevision(stamp.subarray(0, -1), 3), undefined);
  }
  for (const revision of [0, 2 ** 53]) {
    assertEquals(parseRevision(encodeVersionstamp(3, revision), 3), undefined);
  }
});

Deno.test("a database name has 1 to 64 plain characters", () => {
  const longest = "a".repeat(64);
  assertEquals(
    [databaseTag("A-z_0.9"), databaseTag(longest)],
    ["{deno/A-z_0.9}", `{deno/${longest}}`],
  );
  for (const name of ["", `${longest}a`, "a}", "a/b"]) {
    assertEquals(databaseTag(name), undefined);
    assertThrows(() => new Database(name), RangeError);
  }
  const database = new Database("db");
  assertEquals(
    [database.name, database.key("k"), database.generationKey],
    ["db", "{deno/db}:k", "{deno/db}!"],
  );
});

Deno.test("only the header of V8 format 16 is relabelled, in a copy of the stored value", () => {
  const rows = [["\xff\x10I", "\xff\x0fI"], ["\xff\x0eI", "\xff\x0eI"], ["\xfe\x10I", "\xfe\x10I"]];
  for (const [stored, served] of rows) {
    const record = { key: "{deno/db}:k", contentType: CONTENT_TYPES[Encoding.V8], revision: 1 };
    const read = (fields) => new Database("db").entry({ ...record, ...fields }, 0).value();
    const commandValue = bytesFromLatin1(stored);
    assertEquals(
      [read({ value: stored }), read({ commandValue })],
      [served, bytesFromLatin1(served)],
    );
    assertEquals(commandValue, bytesFromLatin1(stored));
  }
});

Deno.test("a value of any other content type is served as bytes", () => {
  const types = [CONTENT_TYPES[Encoding.V8], CONTENT_TYPES[Encoding.U64], "text/plain"];
  assertEquals(types.map(toEncoding), [Encoding.V8, Encoding.U64, Encoding.Bytes]);
});

Deno.test("a versionstamp is the generation and the revision, both big-endian", () => {
  assertEquals([...encodeVersionstamp(0x102, 0x30405)], [1, 2, 0, 0, 0, 0, 0, 3, 4, 5]);
  assertEquals(generationDigits(0x102), "0102");
});

Deno.test("a generation record is a number and a cluster ID, and anything else is ignored", () => {
  assertEquals(encodeGeneration({ generation: 12, clusterId: "c" }), utf8Bytes("12 c"));
  assertEquals(readGeneration({ value: "12 c" }), { generation: 12, clusterId: "c" });
  for (const record of [undefined, { value: "12" }, { value: "123456 c" }]) {
    assertEquals(readGeneration(record), undefined);
  }
});

Deno.test("generations start at 0 and stop at the largest that a versionstamp holds", () => {
  for (
    const [found, generation] of [
      [undefined, 0],
      [{ generation: 0 }, 1],
      [{ generation: 0xffff }, 0xffff],
    ]
  ) {
    assertEquals(nextGeneration(found, "c"), { generation, clusterId: "c" });
  }
});

Deno.test("a database ID is a UUID of version 8", () => {
  const hash = Uint8Array.from({ length: 32 }, (_, i) => 0xff - i);
  assertEquals(formatDatabaseId(hash), "fffefdfc-fbfa-89f8-b7f6-f5f4f3f2f1f0");
});
