// Entry point of `deno task bench compression`, which `runner/table.ts` defines.

import { runTask } from "./runner/table.ts";

await runTask("compression");
