// Entry point of `deno task bench counters`, which `runner/table.ts` defines.

import { runTask } from "./runner/table.ts";

await runTask("counters");
