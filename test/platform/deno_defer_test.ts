// Tests `DenoClock.defer` on the real event loop.

import { assert, assertEquals } from "@std/assert";
import { DenoClock } from "../../src/platform/deno/clock.ts";

const clock = new DenoClock();
const rest = () => new Promise<void>((resolve) => clock.defer(resolve));

function block(durationMs: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, durationMs);
}

Deno.test("sockets are read while chains of deferred work keep the event loop busy", async () => {
  using listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const [near, far] = await Promise.all([Deno.connect(listener.addr), listener.accept()]);
  near.setNoDelay(true);
  let reads = 0;
  const reading = (async () => {
    while (await far.read(new Uint8Array(999))) reads++;
    far.close();
  })();
  await Promise.all([0, 1, 2].map(async () => {
    for (let i = 0; i < 50; i++) {
      await rest();
      near.write(new Uint8Array(1));
      block(4);
    }
  }));
  const readsDuringWork = reads;
  near.close();
  await reading;
  assert(readsDuringWork >= 4, `the socket was read ${readsDuringWork} times in 50 iterations`);
});

Deno.test("deferred callbacks keep their order and can be cancelled, also across a pause", async () => {
  const calls: string[] = [];
  for (const durationMs of [0, 30, 0]) {
    await rest();
    clock.defer(() => calls.push("a"));
    const early = clock.defer(() => calls.push("cancelled"));
    block(durationMs);
    const done = clock.defer(() => calls.push("b"));
    clock.defer(() => calls.push("cancelled")).cancel();
    early.cancel();
    await rest();
    done.cancel();
    assertEquals(calls.splice(0), ["a", "b"]);
  }
});
