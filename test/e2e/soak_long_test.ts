// Runs the shortest soak run that has all its events. It checks the results only, because errors,
// elections and costs depend on the machine.

import { assertEquals, assertStringIncludes } from "@std/assert";
import { fileURLToPath } from "node:url";

const FLAGS = "--minutes 1 --rate 15 --spike 5 --memory 512 --fill 0.1 --backlog 100";

Deno.test("an application keeps its data through restarts and replaced machines", async () => {
  const script = fileURLToPath(new URL("../../scripts/bench/soak.ts", import.meta.url));
  const { code, stdout, stderr } = await new Deno.Command(Deno.execPath(), {
    args: ["run", "--quiet", "-A", "--no-lock", script, ...FLAGS.split(" "), "--results-only"],
    stdin: "null",
  }).output();
  const output = [stdout, stderr].map((bytes) => new TextDecoder().decode(bytes)).join("");
  assertEquals(code, 0, output);
  assertStringIncludes(output, "n2 is replaced");
});
