// Entry point of the child process of `openLocal()`: `main.ts DIR temporary|persistent PARTITIONS`.
// It starts a single node on free ports, and prints the node's URL once it serves requests.

import { startNode } from "../main.ts";
import { setTimeout as sleep } from "node:timers/promises";

const HOST = "127.0.0.1";
const POLL_INTERVAL_MS = 10;

const [dir, lifetime, partitions] = Deno.args;

if (lifetime === "temporary") {
  addEventListener("unload", () => {
    try {
      Deno.removeSync(dir, { recursive: true });
    } catch {
      // The parent, if it is still running, tries again after this process has exited.
    }
  });
}

/** Returns the addresses of two ports that were free a moment ago. */
function findFreeAddresses(): string[] {
  using http = Deno.listen({ hostname: HOST, port: 0 });
  using peer = Deno.listen({ hostname: HOST, port: 0 });
  return [http, peer].map(({ addr }) => `${HOST}:${addr.port}`);
}

/**
 * Returns whether the node is ready and its cluster map has its address. After a restart, the map
 * has the previous run's address at first, and a client would send its requests there.
 */
async function isServing(address: string, client: Deno.HttpClient): Promise<boolean> {
  const get = async (path: string) => {
    const response = await fetch(`http://${address}${path}`, { client });
    return { ok: response.ok, text: await response.text() };
  };
  if (!(await get("/health/ready")).ok) return false;
  const { members }: { members: { http: string }[] } = JSON.parse((await get("/cluster")).text);
  return members.some(({ http }) => http.endsWith(address));
}

const [http, peer] = findFreeAddresses();
await startNode([
  ...["--name", "local", "--data", dir, "--http", http, "--peer", peer],
  ...["--partitions", partitions, "--replicas", "1", "--log-level", "warn", "--lifeline", "stdin"],
]);
{
  // The explicit transport overrides HTTP_PROXY.
  const port = Number(http.split(":")[1]);
  using client = Deno.createHttpClient({ proxy: { transport: "tcp", hostname: HOST, port } });
  while (!await isServing(http, client).catch(() => false)) {
    await sleep(POLL_INTERVAL_MS);
  }
}
console.log(`http://${http}`);
