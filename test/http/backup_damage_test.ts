// Tests of what a backup tool receives from a copy that meets a damaged value.

import { assertEquals, assertRejects } from "@std/assert";
import { BLOCK_TYPES_HEADER, BlockReader, BlockType } from "../../src/backup/mod.ts";
import { BytesWriter } from "../../src/base/codec.ts";
import { ColdRecord } from "../../src/store/cold/cold_record.ts";
import { writeCommandValue } from "../../src/store/value.ts";
import { INITIAL_WALL_STATE } from "../../src/store/wall_time.ts";
import { PARTITION } from "./fake_node.ts";
import { Api, rawRequest } from "./harness.ts";

/** Runs a dump on a disk that has lost the value of key `a`. */
function* failFetches(steps: Iterable<{ onDamaged?(key: string, isTransient: boolean): void }>) {
  for (const step of steps) {
    if (step === undefined || !("fetch" in step)) yield step;
    else if (step.onDamaged === undefined) throw new Error("the value is damaged");
    else step.onDamaged("a", false);
  }
}

/** Copies a partition whose only key is damaged, and returns the types of the blocks. */
async function copyDamaged(headers: HeadersInit): Promise<number[]> {
  const api = new Api();
  const writer = new BytesWriter();
  writeCommandValue(writer, new Uint8Array(1));
  const body = { revision: 1, createRevision: 1, storedLength: 1, expiresAtMs: Infinity };
  const record = new ColdRecord("a", body as never, "", { valueOf: () => writer.view() } as never);
  const state = {
    timeMs: 0,
    wall: INITIAL_WALL_STATE,
    leases: { leasedKeys: () => [record] },
    records: { size: 1, get: () => record, release: () => {} },
  };
  const frozen = { ok: true, nodeId: "a", appliedIndex: 1, state, fetchSteps: failFetches };
  api.node.freezePartition = () => Promise.resolve(frozen as never);
  const target = `/cluster/partitions/${PARTITION}/copy?want=leased`;
  const response = await api.app.fetch(rawRequest("GET", target, { headers }));
  const reader = new BlockReader();
  reader.push(await api.scheduler.settle(response.bytes()));
  const types: number[] = [];
  for (let block; (block = reader.next());) types.push(block.type);
  return types;
}

Deno.test("a copy continues past a damaged value only for a tool that knows Damaged blocks", async () => {
  const upTo = (type: number) => ({ [BLOCK_TYPES_HEADER]: String(type) });
  const types = await copyDamaged(upTo(BlockType.Damaged));
  assertEquals(types, [BlockType.Begin, BlockType.Damaged, BlockType.End]);
  for (const headers of [upTo(BlockType.Damaged - 1), {}]) {
    await assertRejects(() => copyDamaged(headers), Error, "the copy failed");
  }
});
