// Entry point of `deno task bench cost`, which `runner/table.ts` defines.

import { runTask } from "./runner/table.ts";

await runTask("cost");
