// Entry point of `deno task check`. It is the checker's command, except that a workload module runs in
// the same kind of host as during its run, and so can import the same libraries.

import "../src/require_deno.ts";
import { runCommand } from "../checker/cli/main.ts";
import { checkInProcess, type ModuleChecker } from "../checker/cli/workload.ts";

const checkInHost: ModuleChecker = async (file, history, isComplete, timeoutMs) => {
  const { HANG_TIMEOUT_MS, HostProcess } = await import("./workloads/module/host_process.ts");
  const host = await HostProcess.start(file, Deno.cwd());
  try {
    const failure = await host.ask("importChecks", null).catch((cause: Error) => cause);
    // This process resolves `pontoon` and `pontoon/checker` even where they are not installed.
    if (/"pontoon[\w/-]*"/.test(failure?.message ?? "")) {
      return await checkInProcess(file, history, isComplete, timeoutMs);
    }
    const hangMs = timeoutMs + Math.max(timeoutMs, HANG_TIMEOUT_MS);
    return await host.ask("check", { history, isComplete, timeoutMs }, hangMs);
  } finally {
    await host.stop();
  }
};

await runCommand(checkInHost);
