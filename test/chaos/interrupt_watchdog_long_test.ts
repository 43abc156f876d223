// Tests that a signal ends a runner whose main thread never yields.

import { assertEquals } from "@std/assert";

const WATCHDOG = new URL("../../chaos/run/interrupt_watchdog.ts", import.meta.url).href;

/** Runs `steps` in a process that then blocks. Returns how the process ended. */
async function block(steps: string, blockMs = 60_000) {
  const script = `import { startWatchdog } from ${JSON.stringify(WATCHDOG)};
    Deno.addSignalListener("SIGINT", () => {});
    ${steps}
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ${blockMs});
    Deno.exit(0);`;
  const { success, stderr } = await new Deno.Command(Deno.execPath(), {
    args: ["eval", "--quiet", script],
  }).output();
  return { success, printed: new TextDecoder().decode(stderr).trim() };
}

Deno.test("an interruption ends a blocked runner, whenever it came", async () => {
  const ends = await Promise.all([
    block(`await startWatchdog("too long", () => false); Deno.kill(Deno.pid, "SIGINT");`),
    block(`await startWatchdog("too long", () => true);`),
  ]);
  assertEquals(ends, Array(2).fill({ success: false, printed: "too long" }));
});

Deno.test("a runner that has finished its report is spared", async () => {
  const end = await block(`{ using _ = await startWatchdog("too long", () => true); }`, 2000);
  assertEquals(end, { success: true, printed: "" });
});
