// Entry point of `deno task bench transactions-across`, which `runner/table.ts` defines.

import { runTask } from "./runner/table.ts";

await runTask("transactions-across");
