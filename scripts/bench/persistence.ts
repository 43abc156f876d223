// Entry point of `deno task bench persistence`, which `runner/table.ts` defines.

import { runTask } from "./runner/table.ts";

await runTask("persistence");
