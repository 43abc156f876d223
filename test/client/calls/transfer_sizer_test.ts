// Checks how the size of transfers follows a link.

import { assert, assertEquals } from "@std/assert";
import { TransferSizer } from "../../../src/client/calls/transfer_sizer.ts";
import { TRANSFER_SIZE_BYTES_MIN } from "../../../src/client/limits.ts";
import { FakeRuntime } from "../fake_runtime.ts";

const [INITIAL_BYTES, TARGET_MS] = [1_000_000, 1000];

/** Makes one transfer at this rate, of at most `availableBytes`, and returns its allowed size. */
async function transfer(runtime, sizer, bytesPerMs, availableBytes = Infinity, peer = undefined) {
  const open = sizer.begin(TARGET_MS, peer);
  const allowedBytes = open.chooseSizeBytes();
  const sizeBytes = Math.min(allowedBytes, availableBytes);
  await runtime.advanceTo(performance.now() + sizeBytes / bytesPerMs);
  open.end(sizeBytes);
  return allowedBytes;
}

Deno.test("the size follows the link down to a minimum, and back up", async () => {
  using runtime = new FakeRuntime();
  const sizer = new TransferSizer(INITIAL_BYTES);
  for (const bytesPerMs of [200, 5000, 1, 500]) {
    for (let i = 0; i < 3; i++) await transfer(runtime, sizer, bytesPerMs);
    const expected = Math.max(TRANSFER_SIZE_BYTES_MIN, bytesPerMs * TARGET_MS);
    assert(Math.abs(await transfer(runtime, sizer, bytesPerMs) / expected - 1) < 0.01);
  }
});

Deno.test("small transfers, fast or slow, say nothing about the link", async () => {
  using runtime = new FakeRuntime();
  const sizer = new TransferSizer(INITIAL_BYTES);
  for (const bytesPerMs of [1e6, 20, 1e6]) {
    assertEquals(await transfer(runtime, sizer, bytesPerMs, 10_000), INITIAL_BYTES);
  }
});

Deno.test("a near peer's rate does not apply to a far one", async () => {
  using runtime = new FakeRuntime();
  const [sizer, near, far] = [new TransferSizer(INITIAL_BYTES), {}, {}];
  await transfer(runtime, sizer, 1e6, Infinity, near);
  assertEquals(await transfer(runtime, sizer, 100, Infinity, far), INITIAL_BYTES);
  assert(await transfer(runtime, sizer, 1e6, Infinity, near) > INITIAL_BYTES);
});
