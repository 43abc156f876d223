// Entry point of `deno task bench redis`, which `runner/table.ts` defines.

import { runTask } from "./runner/table.ts";

await runTask("redis");
