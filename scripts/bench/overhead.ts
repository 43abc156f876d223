// Entry point of `deno task bench overhead`, which `runner/table.ts` defines.

import { runTask } from "./runner/table.ts";

await runTask("overhead");
