// Starts the fuzzer, which is in `test/fuzz/`. This file keeps the entry-point path of earlier
// releases working. It spawns the fuzzer because `scripts/` is packaged without `test/`.

import { fileURLToPath } from "node:url";
import { lockFlag } from "./support/lock_file.ts";

const main = fileURLToPath(new URL("../test/fuzz/main.ts", import.meta.url));
const args = ["run", "--quiet", lockFlag(), "-A", main, ...Deno.args];
Deno.exit((await new Deno.Command(Deno.execPath(), { args }).spawn().status).code);
