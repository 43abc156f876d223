// Entry point of the checker's command under Deno.
// The npm package's `knossos` command starts in `bin.ts`.

import { main } from "./command.ts";
import type { ModuleChecker } from "./workload.ts";

export { main };

/** Changes to the user's directory, because `deno task` starts commands in the repository root. */
function chdirToInitialCwd(): void {
  const { state } = Deno.permissions.querySync({ name: "env", variable: "INIT_CWD" });
  const folder = state === "granted" ? Deno.env.get("INIT_CWD") : undefined;
  // Outside the repository root, `INIT_CWD` was inherited from an unrelated task and must be
  // ignored.
  const root = new URL("../../", import.meta.url);
  if (folder === undefined || Deno.realPathSync(".") !== Deno.realPathSync(root)) return;
  Deno.chdir(folder);
}

/** Runs the command with this process's arguments, and exits. */
export async function runCommand(checkModule?: ModuleChecker): Promise<never> {
  chdirToInitialCwd();
  return Deno.exit(await main(Deno.args, "check", checkModule));
}

if (import.meta.main) await runCommand();
