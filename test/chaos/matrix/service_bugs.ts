// Bugs of recovery that a store of any shape can have. They wrap the store's handler of client
// requests, and all but `panic` and `never-writes` begin with the node's first restart.

import { appendFileSync, existsSync, readFileSync } from "node:fs";
import { crc32 } from "node:zlib";

export const SERVICE_BUGS = {
  "stuck-key": "The key that was written last before a crash stays locked",
  "stuck-range": "A quarter of the keys never accept a write again",
  "unreadable-key": "The key that was written last before a crash cannot be read",
  "read-only": "No write succeeds again",
  "never-writes": "No write of the workload ever succeeds",
  "dead-node": "The last node never serves again",
  "degraded": "Nineteen of twenty requests are refused",
  "panic": "A node exits by itself",
};

export type Handler = (request: Request) => Response | Promise<Response>;

/** Returns the share of a key, of `count`. */
export function hashKey(key: string, count: number): number {
  return crc32(key) % count;
}

/** The bugs of single keys spare the keys of the runner's probes, which would find them too easily. */
function isOfWorkload(key: string): boolean {
  return /^r\d/.test(key);
}

/** Adds `bug` to `handler`, if it is a bug of this file. */
export function withServiceBug(
  handler: Handler,
  bug: string,
  { dataDir, isLast }: { dataDir: string; isLast: boolean },
): Handler {
  if (!(bug in SERVICE_BUGS)) return handler;
  // The nodes agree on the last write before the first crash, as if they had replicated its lock.
  const [writes, started] = [`${dataDir}/../writes`, `${dataDir}/started`];
  const panicked = `${dataDir}/../panicked`;
  const hasRestarted = existsSync(started);
  appendFileSync(started, "");
  appendFileSync(writes, hasRestarted ? "crash\n" : "");
  const lastKey = readFileSync(writes, "utf8").split("\ncrash\n")[0].split("\n").at(-1);
  let requests = 0;
  const refuses = (key: string, isWrite: boolean) =>
    ({
      "stuck-key": isWrite && key === lastKey,
      "stuck-range": isWrite && isOfWorkload(key) && hashKey(key, 4) === hashKey("r0", 4),
      "unreadable-key": !isWrite && key === lastKey,
      "read-only": isWrite,
      "dead-node": isLast,
      "degraded": Math.random() < 0.95,
    })[bug];
  return async (request) => {
    const { pathname, search } = new URL(request.url);
    if (!pathname.startsWith("/key/") || search !== "") return await handler(request);
    const [key, isWrite] = [pathname.slice("/key/".length), request.method === "PUT"];
    if (isOfWorkload(key)) requests++;
    if (requests === 10 && bug === "panic" && !existsSync(panicked)) {
      appendFileSync(panicked, "");
      console.error("panic: assertion failed");
      Deno.exit(101);
    }
    if (bug === "never-writes" && isWrite && isOfWorkload(key)) {
      return Response.json({ code: bug }, { status: 503 });
    }
    if (hasRestarted && refuses(key, isWrite)) return Response.json({ code: bug }, { status: 503 });
    const response = await handler(request);
    if (isWrite && response.ok && !hasRestarted && isOfWorkload(key)) {
      appendFileSync(writes, `${key}\n`);
    }
    return response;
  };
}
