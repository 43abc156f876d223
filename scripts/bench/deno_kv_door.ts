// Entry point of `deno task bench deno-kv`, which `runner/table.ts` defines.

import { runTask } from "./runner/table.ts";

await runTask("deno-kv");
