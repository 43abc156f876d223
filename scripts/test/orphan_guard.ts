// Preloaded into every test process. It kills the process and its descendants once the test runner
// has exited, which covers the case that the runner gets SIGKILL and cannot clean up.

const POLL_MS = 1_000;

const runnerPid = Deno.ppid;
const timer = setInterval(() => {
  // Every test process is the leader of its process group.
  if (Deno.ppid !== runnerPid) Deno.kill(-Deno.pid, "SIGKILL");
}, POLL_MS);
Deno.unrefTimer(timer);
