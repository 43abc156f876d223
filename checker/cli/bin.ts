// Entry point of the npm package's `knossos` command, for Node and Deno.

import process from "node:process";
import { main } from "./command.ts";

// Unlike `process.exit`, this lets output to a pipe finish.
process.exitCode = await main(process.argv.slice(2), "knossos");
