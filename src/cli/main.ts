// Entry point of the `kv` command-line client, for `deno run`, `deno install` and `deno compile`.

import "../require_deno.ts";
import { start } from "./start.ts";

await start(() => import("./program.ts"));
