// Tests the input that a connection reads behind a blocked write.

import { assertEquals } from "@std/assert";
import { InputBacklog } from "../../../src/redis/connection/input_backlog.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { testSeed } from "../../support/seed.ts";

Deno.test("a backlog returns all input in order and frees its memory, however reads interleave", async () => {
  const random = new SeededRandom(testSeed());
  const input = random.bytes(20_000);
  let [sentBytes, heldBytes] = [0, 0];
  const read = async (room) => {
    await undefined;
    const piece = input.subarray(
      sentBytes,
      sentBytes += 1 + random.int(Math.min(room.length, 300)),
    );
    room.set(piece);
    return piece.length || null;
  };
  const backlog = new InputBacklog({ read }, (changeBytes) => heldBytes += changeBytes);
  const received = [];
  for (let count = 0; count !== null;) {
    for (let left = random.int(4); left > 0 && !backlog.hasEnded; left--) await backlog.fill();
    if (random.chance(0.5) && !backlog.hasEnded) void backlog.fill();
    const room = new Uint8Array(1 + random.int(600));
    count = await backlog.read(room);
    received.push(...room.subarray(0, count ?? 0));
  }
  assertEquals([received.join(), heldBytes], [input.join(), 0]);
});
