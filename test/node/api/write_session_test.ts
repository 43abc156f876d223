// Tests of the idempotency session of a frontend's writes.

import { assertEquals, assertRejects } from "@std/assert";
import { WriteSession } from "../../../src/node/api/write_session.ts";

Deno.test("a write acknowledges everything below the oldest write in flight", async () => {
  const session = new WriteSession({ bytes: (length) => new Uint8Array(length) });
  const write = () =>
    session.run(({ sequence, acknowledgedThrough }) => [sequence, acknowledgedThrough]);
  assertEquals(await write(), [1, 0]);
  const slow = Promise.withResolvers();
  const running = session.run(() => slow.promise);
  assertEquals([await write(), await write()], [[3, 1], [4, 1]]);
  slow.reject(new Error("lost"));
  await assertRejects(() => running);
  assertEquals(await write(), [5, 4]);
});
