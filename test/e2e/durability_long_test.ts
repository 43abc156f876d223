// Runs three rounds of the durability benchmark, which kills all nodes simultaneously under load,
// restarts them, and checks every response against the recovered data.

import { assertEquals } from "@std/assert";
import { fileURLToPath } from "node:url";
import { lockFlag } from "../../scripts/support/lock_file.ts";

Deno.test("acknowledged writes survive a simultaneous crash of all nodes", async () => {
  const script = new URL("../../scripts/bench/durability.ts", import.meta.url);
  const { code, stdout, stderr } = await new Deno.Command(Deno.execPath(), {
    args: ["run", "--quiet", lockFlag(), "-A", fileURLToPath(script), "3"],
    stdin: "null",
  }).output();
  const decoder = new TextDecoder();
  assertEquals(code, 0, decoder.decode(stdout) + decoder.decode(stderr));
});
