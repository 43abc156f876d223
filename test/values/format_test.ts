// Checks the value file format against a recorded file. Never edit `recorded.val`.

import { assert, assertEquals } from "@std/assert";
import { crc32 } from "node:zlib";
import { bytesFromLatin1 } from "../../src/base/bytes.ts";
import { FakeCold, ValuesRig } from "./rig.ts";

const PATH = "values/1-1/70.val";
const ENTRIES = [
  { key: "plain", revision: 1, bytes: Uint8Array.of(0, 0, 0, 0, 3, 97, 98, 99) },
  { key: "\x00\xff".padEnd(255, "k"), revision: 2 ** 40 + 5, bytes: Uint8Array.of(0, 0, 0, 0, 0) },
  { key: "zstd", revision: 7, bytes: Uint8Array.of(1, 0, 0, 1, 0, 1, 2, 3, 4, 0, 0, 0, 2, 8, 9) },
  { key: "last", revision: 8, bytes: Uint8Array.of(0, 0, 0, 0, 1, 42) },
];

let nextAddress = 70 * 2 ** 26;
const VALUES = ENTRIES.map(({ key, revision, bytes: { length } }) => {
  const address = nextAddress;
  nextAddress += 5 + key.length + length;
  return { key, revision, address, length };
});
const recorded = Deno.readFileSync(new URL("recorded.val", import.meta.url));

Deno.test("the recorded value file follows the documented layout", () => {
  const expected = ENTRIES.flatMap(({ key, revision, bytes }, i) => {
    const seed = BigUint64Array.of(BigInt(VALUES[i].address), BigInt(revision));
    const body = [key.length, ...bytesFromLatin1(key), ...bytes];
    const checksum = crc32(Uint8Array.of(...new Uint8Array(seed.buffer), ...body));
    return [...new Uint8Array(Uint32Array.of(checksum).buffer), ...body];
  });
  assertEquals([...recorded], expected);
});

Deno.test("today's writer produces the recorded value file", async () => {
  const rig = new ValuesRig();
  rig.disk.mkdir("values/1-1");
  rig.disk.open("values/1-1/69.val", { create: true });
  const { values } = rig.open();
  for (const { key, revision, bytes } of ENTRIES) {
    values.append(bytesFromLatin1(key), revision, bytes);
  }
  new FakeCold(values, VALUES);
  await rig.settle(values.sync());
  assertEquals(rig.disk.dump().get(PATH), recorded);
});

Deno.test("the recorded value file is read, and parsed in one pass", async () => {
  const rig = new ValuesRig();
  rig.disk.mkdir("values/1-1");
  rig.disk.open(PATH, { create: true }).writeSync(recorded, 0);
  const { values, cold } = rig.recover(1, VALUES);
  assertEquals(VALUES.map((value) => values.valueOf(value)), ENTRIES.map(({ bytes }) => bytes));
  for (const { key } of VALUES.slice(0, 3)) cold.delete(key);
  assert(await rig.settle(values.compact()));
  assertEquals(rig.store.stats().diskReads, VALUES.length + 1);
});
