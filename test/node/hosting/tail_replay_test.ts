// Tests that startup holds only a bounded piece of the WAL in memory.

import { assert, assertEquals } from "@std/assert";
import { WAL_REPLAY_PIECE_BYTES } from "../../../src/base/limits.ts";
import { replayTail } from "../../../src/node/hosting/tail_replay.ts";
import { WalRig } from "../../wal/rig.ts";
import { CallLog } from "../doubles.ts";

import type { Entry } from "../../../src/raft/mod.ts";
import type { Recovered } from "../../../src/wal/mod.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

const WINDOW_BYTES = 1024 * 1024;
const ENTRIES = 100;

Deno.test("replayTail() reads no further until the replicas have applied each piece", async () => {
  const { clock, scheduler } = new WalRig("tail");
  const received: Entry[] = [];
  let applied = 0;
  let dropped = 0;
  const replica = {
    recover(entries: readonly Entry[]) {
      received.push(...entries);
      clock.setTimer(50, () => applied = received.length);
    },
    get isApplying() {
      return applied < received.length;
    },
    dropAppliedEntries: () => void (dropped = applied),
  };
  const wal = {
    groups: new Map([1, 2].map((group) => [group, { hardState: { commit: ENTRIES - 1 } }])),
    async replay(visit, pause) {
      for (let index = 1; index <= ENTRIES; index++) {
        assert((index - dropped - 1) * WINDOW_BYTES <= WAL_REPLAY_PIECE_BYTES, `entry ${index}`);
        const data = new Uint8Array(WINDOW_BYTES).subarray(0, 10);
        // Group 2 is damaged, so nothing applies its entries.
        for (const group of [1, 2]) visit(group, { index, term: 1, type: 0, data });
        await pause!();
      }
    },
  } as Pick<Recovered, "groups" | "replay">;
  await scheduler.settle(replayTail(wal, clock, (group) => group === 1 ? replica : undefined));
  assertEquals(received.map(({ index }) => index), Array.from(received, (_, i) => i + 1));
  assertEquals([received.length, applied], [ENTRIES, ENTRIES]);
  // The uncommitted entry stays in memory, so it must not retain its window.
  assertEquals(received.at(-1)!.data.buffer.byteLength, 10);
});

Deno.test("a piece counts each read window once, and ends only beyond its size", async () => {
  const calls = new CallLog();
  const replica = {
    recover: (entries) => calls.spy("recover")(entries.map(({ data }) => data.isCopy ?? false)),
    ...calls.spies("dropAppliedEntries"),
  };
  const [full, small] = [WAL_REPLAY_PIECE_BYTES, 1].map((byteLength) => ({ byteLength }));
  const wal = {
    groups: new Map([[1, { hardState: { commit: 4 } }]]),
    async replay(visit, pause) {
      for (const [i, buffer] of [full, full, small, { ...small }, small].entries()) {
        visit(1, { index: i + 1, data: { buffer, slice: () => ({ isCopy: true }) } });
        await pause();
      }
    },
  };
  await replayTail(wal, new VirtualClock(), () => replica);
  assertEquals(calls.take(), [
    ["recover", [false, false, false]],
    ["dropAppliedEntries"],
    ["recover", [false, true]],
  ]);
});
