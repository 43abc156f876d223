// Entry point of `deno task bench scans`, which `runner/table.ts` defines.

import { runTask } from "./runner/table.ts";

await runTask("scans");
