// Tests a crowd of watches with backlogs on a model of the HTTP server, which copies what a client
// leaves unread.

import { assert, assertEquals } from "@std/assert";
import { EventEncoder } from "../../../src/http/watch/event_encoding.ts";
import { SharedPositions } from "../../../src/http/watch/shared_positions.ts";
import { WatchSession } from "../../../src/http/watch/watch_session.ts";
import { Database, encodeVersionstamp } from "../../../src/kv_connect/key_layout.ts";
import { Encoding } from "../../../src/kv_connect/messages.ts";
import { watchFrames } from "../../../src/kv_connect/watch.ts";
import { ResponseBudget } from "../../../src/node/api/response_budget.ts";
import { MemoryLedger } from "../../../src/node/memory_ledger.ts";
import { MemoryGuard } from "../../../src/node/pressure/memory_guard.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";
import { ALL, at, pendingHistory } from "./support.ts";

const MIB = 1024 * 1024;
const LIMIT_BYTES = 300 * MIB;
const CONTAINER_BYTES = LIMIT_BYTES / 0.7;
const WATCH_COUNT = 1000;
const VALUE = "x".repeat(64_000);

/** For each kind of watch, a function that returns a stream whose first event has `VALUE`. */
const KINDS = {
  "an HTTP watch": ({ budget, pacing }) => {
    const host = {
      ...pacing,
      service: pendingHistory(),
      positions: new SharedPositions(),
      progressTexts: { of: () => VALUE },
      label: "",
      nowMs: () => 0,
      encoder: new EventEncoder(budget.buffers),
      ended() {},
    };
    const session = new WatchSession(host, ALL, [{ partition: 1, position: at(1) }]);
    session.start();
    return session.stream;
  },
  "a Deno KV watch": ({ budget, pacing, clock }) => {
    const host = { ...pacing, clock, service: pendingHistory(), databases: { isEventual: true } };
    const entry = {
      key: "a",
      valueLength: VALUE.length,
      value: () => VALUE,
      encoding: Encoding.Bytes,
      versionstamp: encodeVersionstamp(0, 1),
    };
    const response = budget.open({});
    const first = { partition: 1, appliedIndex: 1, ranges: [[entry]] };
    const frames = watchFrames(host, new Database("db"), ["a"], first, response);
    return response.stream(frames, undefined, false);
  },
};

/** Starts a crowd. The process grows by `growth` times the bytes that the server takes. */
function startCrowd(open, { residentBytes, growth }) {
  const clock = new VirtualClock();
  const ledger = new MemoryLedger(LIMIT_BYTES);
  const crowd = { clock, residentBytes, outcomes: { served: 0, aborted: 0 } };
  const process = { memoryBytes: () => crowd.residentBytes, releaseMemory() {} };
  new MemoryGuard({ clock, process, ledger, hosting: { stores: () => [] } });
  const budget = new ResponseBudget(clock, ledger.buffers);
  const pacing = { maySendMuch: () => false, awaitRound: () => budget.socketBuffers.awaitRound() };
  const take = async (reader) => {
    for (let takenBytes = 0; takenBytes < VALUE.length;) {
      const { length } = (await reader.read()).value;
      takenBytes += length;
      crowd.residentBytes += growth * length;
    }
  };
  for (let i = 0; i < WATCH_COUNT; i++) {
    take(open({ budget, pacing, clock }).getReader())
      .then(() => crowd.outcomes.served++, () => crowd.outcomes.aborted++);
  }
  return crowd;
}

for (const [kind, open] of Object.entries(KINDS)) {
  Deno.test(`${kind} is aborted before a stalled crowd outgrows the container`, async () => {
    const crowd = startCrowd(open, { residentBytes: 1.2 * LIMIT_BYTES, growth: 1.6 });
    await crowd.clock.advance(2000);
    assert(crowd.residentBytes < CONTAINER_BYTES, `${crowd.residentBytes / MIB} MiB`);
    assertEquals(crowd.outcomes, { served: 0, aborted: WATCH_COUNT });
  });

  Deno.test(`${kind} outlasts a peak of garbage`, async () => {
    const crowd = startCrowd(open, { residentBytes: 1.4 * LIMIT_BYTES, growth: 0 });
    await crowd.clock.advance(200);
    crowd.residentBytes = 1.27 * LIMIT_BYTES;
    await crowd.clock.advance(2000);
    assertEquals(crowd.outcomes, { served: WATCH_COUNT, aborted: 0 });
  });
}
