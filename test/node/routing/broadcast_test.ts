// Tests of best-effort broadcasts: their recipients, batching, replies and bounds.

import { assertEquals, assertThrows } from "@std/assert";
import { BytesWriter } from "../../../src/base/codec.ts";
import { NEWEST_LEVEL } from "../../../src/base/levels.ts";
import {
  decodeJsonResponse,
  encodeJsonResponse,
  encodeLeadsRequest,
} from "../../../src/node/peer/peer_codec.ts";
import { Broadcast, isBroadcast } from "../../../src/node/routing/broadcast.ts";
import {
  BROADCAST_IN_FLIGHT_BYTES_MAX,
  BROADCAST_SIZE_BYTES_MAX,
} from "../../../src/base/limits.ts";
import { createStub, peek, responded } from "../doubles.ts";
import { VirtualClock } from "../../support/virtual_clock.ts";

function createBroadcast(nodeIds = "ab", overrides = {}) {
  const clock = new VirtualClock();
  const request = createStub((to, body) => `${to} ${body.length}`);
  const broadcast = new Broadcast({
    clock,
    nodeId: "a",
    topology: {
      map: { members: [...nodeIds].map((nodeId) => ({ nodeId })) },
      isReadReplica: (nodeId) => nodeId === "r",
    },
    transport: { request, isUp: () => true, versionOf: () => NEWEST_LEVEL, ...overrides },
  });
  return { clock, request, broadcast, ask: (size = 1) => broadcast.ask(new Uint8Array(size)) };
}

const replying = (...replies) => responded(encodeJsonResponse({ ok: true, replies }));

Deno.test("a broadcast in a cluster of one node ends at once", async () => {
  assertEquals(await peek(createBroadcast("a").ask()), []);
});

Deno.test("a broadcast goes only to other nodes that are up and linked", async () => {
  const { clock, request, ask } = createBroadcast("abcde", {
    versionOf: (nodeId) => "abd".includes(nodeId) ? NEWEST_LEVEL : undefined,
    isUp: (nodeId) => nodeId !== "d",
  });
  ask();
  await clock.advance();
  assertEquals(request.open(), ["b 6"]);
});

Deno.test("the messages of one turn share a request, and each gets its own replies", async () => {
  const { clock, request, ask } = createBroadcast("abc");
  const asked = Promise.all([ask(), ask()]);
  await clock.advance();
  assertEquals(request.open(), ["b 11", "c 11"]);
  await request.answer(replying(0, null));
  assertEquals(await peek(asked), "pending");
  await request.answer(replying(1, 2));
  assertEquals([await peek(asked), clock.pendingMs], [[[0, 1], [2]], []]);
});

Deno.test("a broadcast does not wait for a read replica", async () => {
  const { clock, request, ask } = createBroadcast("ar");
  const asked = ask();
  await clock.advance();
  assertEquals([await peek(asked), request.open()], [[], ["r 6"]]);
});

Deno.test("a broadcast ignores the replies that arrive after its time limit", async () => {
  const { clock, request, ask } = createBroadcast("abc");
  const asked = ask();
  await clock.advance();
  await request.answer(replying("early"));
  await clock.advance(300);
  assertEquals(await peek(asked), ["early"]);
  await request.answer(replying("late"));
  assertEquals(await asked, ["early"]);
});

Deno.test("a lost or malformed response to a broadcast has no replies", async () => {
  const { clock, request, ask } = createBroadcast("abcd");
  const asked = ask();
  await clock.advance();
  const notList = responded(encodeJsonResponse({ replies: "text" }));
  await request.answer({ kind: "unknown" }, responded(Uint8Array.of(1)), notList);
  assertEquals(await peek(asked), []);
});

Deno.test("a broadcast request is sent as soon as it is full", async () => {
  const { clock, request, ask } = createBroadcast();
  ask(BROADCAST_SIZE_BYTES_MAX - 5);
  assertEquals(request.open(), [`b ${BROADCAST_SIZE_BYTES_MAX}`]);
  await clock.advance();
  assertEquals(request.open().length, 1);
});

Deno.test("broadcasts to a slow peer are dropped beyond the bytes in flight", async () => {
  const { clock, request, ask } = createBroadcast();
  const send = async (requestBytes) => {
    ask(requestBytes - 5);
    await clock.advance();
    return request.open().length;
  };
  const bytesMax = BROADCAST_IN_FLIGHT_BYTES_MAX;
  assertEquals([await send(bytesMax - 6), await send(6), await send(6)], [1, 2, 2]);
  await request.answer(replying(), replying());
  assertEquals(await send(bytesMax + 1), 1, "an idle peer gets a message of any size");
});

Deno.test("a receiver replies to the messages that precede a malformed one", () => {
  const { broadcast } = createBroadcast();
  const request = new BytesWriter().u8(0x80).u32(1).u8(7).u32(0).u32(9).view();
  const receive = () => decodeJsonResponse(broadcast.receive(request));
  assertEquals([isBroadcast(request), isBroadcast(encodeLeadsRequest())], [true, false]);
  assertEquals(receive(), { ok: true, replies: [null, null] });
  broadcast.listen((message) => message[0]);
  assertEquals(receive(), { ok: true, replies: [7, null] });
  broadcast.listen(() => new Array(-1));
  assertThrows(receive, RangeError);
});
