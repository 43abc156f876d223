// Entry point of `deno task bench leader`, which `runner/table.ts` defines.

import { runTask } from "./runner/table.ts";

await runTask("leader");
