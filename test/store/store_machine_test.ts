// Tests the store's adapter for a replica: level checks, snapshots and their release.

import { assertEquals, assertThrows } from "@std/assert";
import { InvariantError } from "../../src/base/assert.ts";
import { Level } from "../../src/base/levels.ts";
import { EDIT_CHANGES_AT_ONCE_MAX } from "../../src/base/limits.ts";
import { Store } from "../../src/store/store.ts";
import { StoreMachine } from "../../src/store/store_machine.ts";
import {
  attemptOf,
  entryOf,
  getOf,
  PACKED_BYTES,
  prepareOf,
  putOf,
  settleOf,
  txn,
} from "./builders.ts";
import { TieredDriver } from "./cold/support.ts";
import { FILED, spilled } from "./cold/fixtures.ts";
import { imageOf, put } from "./support.ts";

Deno.test("an entry or snapshot above the announced level is neither precomputed nor accepted", () => {
  const machine = new StoreMachine(Level.First, Level.Transactions);
  const part = txn(Array(EDIT_CHANGES_AT_ONCE_MAX / 4 + 1).fill(getOf("some key")));
  const known = entryOf(prepareOf(1, part, {})).with(0, Level.Transactions);
  const unknown = known.with(0, Level.Transactions + 1);
  assertEquals([known, unknown].map((entry) => machine.precompute(entry) !== undefined), [
    true,
    false,
  ]);
  assertThrows(() => machine.apply(1, 1, unknown, true), InvariantError);
  const loader = machine.beginLoad(0);
  loader.push(imageOf(new Store(undefined, Level.Transactions + 1))[0]);
  assertThrows(() => loader.finish(), InvariantError);
});

Deno.test("a snapshot drops the cached commit results, and is reported once it is installed", () => {
  const driver = new TieredDriver();
  const { machine } = driver;
  driver.apply(prepareOf(1, txn([putOf("a")])));
  driver.apply(settleOf(1));
  const findResult = () => machine.commitResults.find(attemptOf(1))?.appliedIndex;
  const seen = [findResult()];
  machine.onReplaced = () => seen.push(findResult());
  driver.load(driver.image(), "image");
  assertEquals(seen, [2, undefined]);
});

Deno.test("images, checkpoints, hashes and loads release their value files", () => {
  const { machine, log } = spilled(put("a", FILED));
  const [image, checkpoint, steps] = [
    machine.image(),
    machine.checkpoint(),
    machine.stateHashSteps(),
  ];
  const loader = machine.beginLoad(0);
  steps.next();
  assertEquals([checkpoint.files, log.users.size], [new Set([1]), 5]);
  image.release();
  checkpoint.release();
  steps.return("");
  loader.abort();
  log.withFetched([machine.store.cold.locate("a")], () => machine.stateHash());
  assertEquals(log.users.size, 1);
  machine.store.release();
  assertEquals(log.users.size, 0);
});

Deno.test("images and hashes do not depend on the tier of a value", () => {
  const commands = [
    put("a", FILED, { ttlMs: 9 }),
    { ...putOf("b"), value: PACKED_BYTES },
    put("b0"),
  ];
  const driver = new TieredDriver();
  for (const command of [...commands, { kind: "trimHistory", sizeBytes: 0, limit: 9 }]) {
    driver.apply(command);
  }
  const hot = [driver.image(), driver.hash()];
  driver.evict();
  assertEquals([driver.store.cold.size, driver.image(), driver.hash()], [3, ...hot]);
  const values = [...driver.store.cold.values("")];
  assertEquals(driver.log.withFetched(values, () => [...driver.machine.image().chunks()]), hot[0]);
});
