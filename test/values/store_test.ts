// Tests the value files under the real store and its cold index.

import { assert, assertEquals } from "@std/assert";
import { latin1FromBytes } from "../../src/base/bytes.ts";
import { NEWEST_LEVEL } from "../../src/base/levels.ts";
import { encodeEnvelope, StoreMachine } from "../../src/store/mod.ts";
import { ValuesRig } from "./rig.ts";

Deno.test("overwrites of a store's cold values keep the files within 1.6 times their size", async () => {
  const rig = new ValuesRig();
  const values = rig.store.open(1, 1, { cold: () => machine.store.cold });
  const machine = new StoreMachine(NEWEST_LEVEL, NEWEST_LEVEL, values);
  const expected = new Map();
  let index = 0;
  const apply = (command) =>
    machine.apply(++index, 1, encodeEnvelope({ timeMs: 1, command }), true);
  for (let round = 0; round < 8; round++) {
    for (let i = 0; i < 1500; i++) {
      const key = `key-${rig.random.int(3000)}`;
      const value = new Uint8Array(1000).fill(index);
      apply({ kind: "put", key, value, contentType: "text/plain" });
      expected.set(key, latin1FromBytes(value));
    }
    apply({ kind: "trimHistory", sizeBytes: 0, limit: 10_000 });
    while (machine.store.evict(Infinity) > 0);
    await rig.settle(values.sync());
    while (await rig.settle(values.compact()));
    values.collect();
    const { fileBytes, liveBytes } = values.usage();
    assert(liveBytes > 0 && fileBytes <= 1.6 * liveBytes, `${fileBytes} bytes hold ${liveBytes}`);
  }
  while (await rig.settle(values.scrub()));
  const readAll = () => new Map(expected.keys().map((key) => [key, machine.store.get(key).value]));
  assertEquals(await rig.settle(rig.store.read(readAll)), expected);
  const { compactions, coldReads, blockingReads, damagedReads } = rig.store.stats();
  assert(compactions > 0 && coldReads > 0);
  assertEquals([blockingReads, damagedReads], [0, 0]);
});
