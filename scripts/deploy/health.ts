// Container health check. `health.ts HOST:PORT [PID] [LIMIT_MS]` succeeds if the node is ready. It
// tries HTTP first and then HTTPS.
//
// Docker only marks a container as unhealthy and does not restart it. If the request times out
// because the node is hung, this script therefore kills the node, which makes the container
// restart.

const [address, pid, limitMs = "10000"] = Deno.args;

async function isReady(scheme: string): Promise<boolean> {
  const signal = AbortSignal.timeout(Number(limitMs));
  const answer = await fetch(`${scheme}://${address}/health/ready`, { signal });
  await answer.body?.cancel();
  return answer.ok;
}

function isTimeout(error: unknown): boolean {
  return error instanceof DOMException && error.name === "TimeoutError";
}

/** Returns the node's process ID. By default that is the child of the container's init process. */
function nodePid(): number {
  return Number(pid ?? Deno.readTextFileSync("/proc/1/task/1/children").split(" ")[0]);
}

try {
  const ready = await isReady("http").catch((error) => {
    if (isTimeout(error)) throw error;
    return isReady("https");
  });
  Deno.exit(ready ? 0 : 1);
} catch (error) {
  if (isTimeout(error)) Deno.kill(nodePid(), "SIGKILL");
  Deno.exit(1);
}
