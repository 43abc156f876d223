// Entry point of `deno task bench latency`, which `runner/table.ts` defines.

import { runTask } from "./runner/table.ts";

await runTask("latency");
