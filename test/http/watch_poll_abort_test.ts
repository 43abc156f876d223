// Tests that a watch poll ends when its client disconnects, at any point.

import { assert, assertEquals, assertMatch } from "@std/assert";
import { pollChunks } from "../../src/http/watch/watch_poll.ts";
import { WHOLE_REVISION } from "../../src/store/mod.ts";

for (const readsMax of [0, 1, 3]) {
  Deno.test(`a poll ends without a cursor if its client disconnects after ${readsMax} reads`, async () => {
    const position = { revision: 1, subIndex: WHOLE_REVISION };
    let reads = 0;
    let checks = 0;
    const signal = {
      get aborted() {
        // A loop of microtasks would block every timer, so the test counts its rounds.
        assert(++checks < 1000, "the poll spins");
        return reads >= readsMax;
      },
    };
    // The replica never catches up with its leader.
    const events = () => {
      reads++;
      return { result: Promise.resolve({ ok: true, events: [], position, timeMs: 0 }) };
    };
    const clock = { monotonicMs: () => 0, setTimer: (_, callback) => queueMicrotask(callback) };
    const host = { service: { events }, clock, timeoutMs: 1000, mark: "", signal, keysOnly: false };
    const places = [{ partition: 0, position, until: 2 }];
    const { done, value } = await pollChunks(host, { kind: "prefix", prefix: "" }, places).next();
    assertEquals([done, reads], [true, readsMax]);
    assertMatch(value, /^event: error\n/);
  });
}
