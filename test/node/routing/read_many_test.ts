// Tests of chunked multi-key reads between nodes: atomicity, bounds on held responses, and
// restarts.

import { assert, assertEquals } from "@std/assert";
import { NEWEST_LEVEL } from "../../../src/base/levels.ts";
import { BytesReader } from "../../../src/base/codec.ts";
import {
  READ_MANY_HELD_MAX,
  READ_MANY_HOLD_MS,
  READ_MANY_PIECE_BYTES,
} from "../../../src/base/limits.ts";
import { HeldReads, readAllPieces } from "../../../src/node/routing/read_many.ts";
import {
  decodePiece,
  encodeManyReadRequest,
  encodePiece,
  readManyRequest,
} from "../../../src/node/peer/read_many_codec.ts";
import { Driver } from "../../store/support.ts";
import { CallLog, createStub, OVERLOADED, peek, repeat, responded } from "../doubles.ts";

import type { ReadManyResponse } from "../../../src/node/service.ts";
import type { Clock } from "../../../src/platform/ports.ts";
import type { ManyReadQuery } from "../../../src/store/types.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

/** Creates 40 values of 100 kB, and a query with a missing key whose response has four pieces. */
function rig() {
  const driver = new Driver(NEWEST_LEVEL);
  for (let i = 10; i < 50; i++) driver.put(`k${i}`, String(i).repeat(50_000));
  const query: ManyReadQuery = {
    keys: ["k11", "none"],
    ranges: [
      { start: "k10", end: "k40", limit: 100, reverse: false },
      { start: "", end: undefined, limit: 3, reverse: true },
      { start: "x", end: undefined, limit: 3, reverse: false },
    ],
  };
  const ask = (): ReadManyResponse => {
    const place = { partition: 1, appliedIndex: driver.index, timeMs: driver.timeMs };
    return { ok: true, ...place, ...driver.store.readMany(query)! };
  };
  const clock = new VirtualClock();
  const held = new HeldReads(clock as unknown as Clock, "leader");
  return { driver, query, ask, clock, held };
}

Deno.test("a response in several pieces is unaffected by concurrent writes", async () => {
  const { driver, ask, clock, held } = rig();
  const expected = ask();
  assertEquals(expected.ranges.map((range) => range.length), [30, 3, 0]);
  let pulls = 0;
  const response = await readAllPieces(
    clock,
    {
      request: (to, body) => {
        assertEquals(to, "leader");
        driver.put(`k${10 + pulls}`, "later");
        pulls++;
        const reader = new BytesReader(body.subarray(1));
        return Promise.resolve({
          kind: "responded",
          body: held.next(reader.integer(), reader.u32()),
        });
      },
    },
    () => Promise.resolve(decodePiece(held.begin(ask()))),
    1000,
  );
  assertEquals(response, expected);
  assertEquals([pulls, held.count], [3, 0]);
});

Deno.test("a read restarts after a lost piece, and fails at its deadline", async () => {
  const { ask, clock, held } = rig();
  let started = 0;
  const response = await readAllPieces(clock, {
    request: () => {
      clock.advanceSync(300);
      return Promise.resolve({ kind: "unknown", reason: "the link broke" });
    },
  }, () => {
    started++;
    return Promise.resolve(decodePiece(held.begin(ask())));
  }, 1000);
  assertEquals([response.ok, !response.ok && response.outcome, started], [false, "none", 4]);
});

Deno.test("unfetched responses are limited in number and expire", () => {
  const { ask, clock, held } = rig();
  for (let i = 0; i < READ_MANY_HELD_MAX; i++) held.begin(ask());
  const rejected = decodePiece(held.begin(ask()));
  assert(!rejected.ok);
  assertEquals([rejected.code, rejected.outcome], ["overloaded", "none"]);
  clock.advanceSync(READ_MANY_HOLD_MS);
  assertEquals(held.count, 0);
  const gone = decodePiece(held.next(1, 5));
  assertEquals(!gone.ok && gone.code, "unavailable");
  assert(decodePiece(held.begin(ask())).ok);
});

Deno.test("a query survives encoding and decoding", () => {
  const { query } = rig();
  const reader = new BytesReader(encodeManyReadRequest(7, query).subarray(1));
  assertEquals(reader.u32(), 7);
  assertEquals(readManyRequest(reader), query);
});

const FIRST_OF_TWO = { ok: true, keyCount: 2, rangeCounts: [], items: [undefined] };
const REST = { nodeId: "b", read: 1 };

Deno.test("a read restarts if a piece is rejected, empty or too long, or cannot be requested", async () => {
  const pieces = [[OVERLOADED, []], [{ ok: true }, []], [{ ok: true }, [undefined, undefined]]];
  for (const piece of [...pieces, undefined]) {
    const [begin, request] = [createStub(), createStub()];
    readAllPieces(new VirtualClock(), { request }, begin, 100);
    await begin.answer({ ...FIRST_OF_TWO, rest: piece && REST });
    if (piece !== undefined) await request.answer(responded(encodePiece(...piece)));
    assertEquals([begin.open(), request.open()], [[[100]], []]);
  }
});

Deno.test("no piece is requested once the deadline is reached", async () => {
  const [clock, begin] = [new VirtualClock(), createStub()];
  const result = readAllPieces(clock, { request: createStub() }, begin, 100);
  clock.nowMs = 100;
  await begin.answer({ ...FIRST_OF_TWO, rest: REST });
  assertEquals((await peek(result)).code, "unavailable");
});

/** Returns a response of `count` pieces, which records its release in `calls`. */
function createPieces(count, calls) {
  const value = "v".repeat(READ_MANY_PIECE_BYTES);
  const record = { key: "k", value, contentType: "", revision: 1, createRevision: 1 };
  return { ok: true, records: repeat(count, () => record), ranges: [], ...calls.spies("release") };
}

Deno.test("a response is released with its last piece, and each piece restarts its timer", async () => {
  const [clock, calls] = [new VirtualClock(), new CallLog()];
  const held = new HeldReads(clock, "b");
  held.begin(createPieces(1, calls));
  assertEquals([calls.takeNames(), held.count], [["release"], 0]);
  const { rest } = decodePiece(held.begin(createPieces(3, calls)), true);
  await clock.advance(10);
  held.next(rest.read, 1);
  assertEquals([calls.take(), clock.pendingMs], [[], [READ_MANY_HOLD_MS]]);
  held.next(rest.read, 2);
  assertEquals([calls.takeNames(), clock.pendingMs, held.count], [["release"], [], 0]);
});
