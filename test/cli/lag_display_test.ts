// Tests the lag display of `kv follow`.

import { assertEquals } from "@std/assert";
import { LagDisplay } from "../../src/cli/follow/lag_display.ts";
import type { Io } from "../../src/cli/io.ts";

Deno.test("the lag is shown periodically, with a warning whenever a high lag has doubled", () => {
  const lines: string[] = [];
  const io = { err: { isTerminal: false } } as Io;
  const display = new LagDisplay({ io, note: (line) => lines.push(line.split(";")[0]) });
  [300, 400, 5000, 9000, 10_000, 200].forEach((lagMs, i) => display.update(lagMs, i, 2000 * i));
  assertEquals(lines, [
    "lag 300 ms, 0 changes applied",
    "kv: warning: the lag has grown to 5.0 s",
    "kv: warning: the lag has grown to 10.0 s",
    "kv: the lag is back to 200 ms",
    "lag 200 ms, 5 changes applied",
  ]);
});
