// Entry point of `deno task kv`. Before it starts, Deno reads every module behind a literal
// `import()`, even if the call never runs. A computed name avoids that, but unlike `main.ts` it needs
// the permission to read the source.

import "../require_deno.ts";
import { start } from "./start.ts";

await start(() => import(import.meta.resolve("./program.ts")));
