// Stops the test runner and its children on a signal, or when its parent process exits. Unlike the
// cluster launcher, it does not infer an interrupt from a sleeping shell, because a wrong guess
// would abort a test run.

import { watchLauncher } from "../cluster/launcher_watch.ts";
import { killAll } from "./bounded_process.ts";

const POLL_MS = 1_000;
const EXIT_INTERRUPTED = 130;

/** Installs the handlers that kill all running tests and exit. */
export function exitWithParent(): void {
  const end = (cause: string) => {
    killAll();
    console.log(`\nstopped: ${cause}`);
    Deno.exit(EXIT_INTERRUPTED);
  };
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) {
    Deno.addSignalListener(signal, () => end(signal));
  }
  const parentPid = Deno.ppid;
  const timer = setInterval(() => {
    if (Deno.ppid !== parentPid) end("the parent process exited");
  }, POLL_MS);
  Deno.unrefTimer(timer);
  watchLauncher(parentPid, end, false);
}
