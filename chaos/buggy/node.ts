// Deliberately buggy key-value stores, used as canaries: the chaos runner must find a violation in
// each. They serve the key API and exit when stdin closes. Arguments: KIND NAME HOST:PORT FILE
// ALL-ADDRESSES.
//
// - `wrong-lww`: every node accepts writes and replicates them asynchronously; the last write wins.
// - `wrong-stale`: writes go through the first node, but reads are served from a lagging local
//   copy.
// - `wrong-unsynced`: the first node serves everything and acknowledges writes before persisting
//   them.

import { endWithInput, serve } from "../systems/gateway.ts";
import { holds, keyApi, type Result, type Store } from "../systems/api_adapter.ts";

interface Entry {
  /** Value as JSON. Absent for a deleted key. */
  readonly text?: string;
  readonly revision: number;
}

/** Delay of replication and of persistence. */
const LAG_MS = 300;

const [kind, name, http, file, list] = Deno.args as [string, string, string, string, string];
const addresses = list.split(",");
const leader = addresses[0]!;
const entries = new Map<string, Entry>();
let lastRevision = 0;

function apply(key: string, entry: Entry): void {
  if ((entries.get(key)?.revision ?? 0) < entry.revision) entries.set(key, entry);
  lastRevision = Math.max(lastRevision, entry.revision);
}

function spread(key: string, entry: Entry): void {
  if (kind === "wrong-unsynced") return;
  setTimeout(() => {
    for (const address of addresses) {
      if (address === http) continue;
      fetch(`http://${address}/copy`, { method: "POST", body: JSON.stringify({ key, entry }) })
        .then((response) => response.body?.cancel())
        .catch((cause) => console.error(`${name}: copy to ${address} failed: ${cause}`));
    }
  }, LAG_MS);
}

function found(key: string): { text: string; revision: number } | undefined {
  const { text, revision = 0 } = entries.get(key) ?? {};
  return text === undefined ? undefined : { text, revision };
}

const local: Store = {
  transact(compares, then, otherwise) {
    const succeeded = compares.every((one) => holds(one, found(one.key)));
    const results = (succeeded ? then : otherwise).map((operation): Result => {
      const { op, key } = operation;
      const before = found(key);
      if (op === "get") return { op, found: before };
      if (op === "delete" && before === undefined) return { op, deleted: false };
      const entry = { ...(op === "put" ? { text: operation.text } : {}), revision: ++lastRevision };
      apply(key, entry);
      spread(key, entry);
      return op === "put" ? { op, created: before === undefined } : { op, deleted: true };
    });
    return Promise.resolve({ succeeded, revision: lastRevision, results });
  },
};
const api = keyApi(local);

async function forward(request: Request): Promise<Response> {
  try {
    const response = await fetch(`http://${leader}${new URL(request.url).pathname}`, {
      method: request.method,
      headers: request.headers,
      ...(request.method === "PUT" ? { body: await request.text() } : {}),
    });
    return new Response(await response.text(), { status: response.status });
  } catch {
    return Response.json({ code: "timeout", outcome: "unknown" }, { status: 504 });
  }
}

async function handle(request: Request): Promise<Response> {
  const { pathname } = new URL(request.url);
  if (pathname === "/copy") {
    const { key, entry } = await request.json();
    apply(key, entry);
    return Response.json({});
  }
  const isLocal = kind === "wrong-lww" || http === leader || pathname === "/health/ready" ||
    (kind === "wrong-stale" && request.method === "GET");
  return await (isLocal ? api(request) : forward(request));
}

if (kind === "wrong-unsynced" && http === leader) {
  try {
    for (const [key, entry] of JSON.parse(Deno.readTextFileSync(`${file}.json`))) apply(key, entry);
  } catch (cause) {
    if (!(cause instanceof Deno.errors.NotFound)) throw cause;
  }
  // Write the previous interval's state, so that a kill loses writes whenever it comes.
  let state = JSON.stringify([...entries]);
  setInterval(() => {
    Deno.writeTextFileSync(`${file}.part`, state);
    state = JSON.stringify([...entries]);
    Deno.renameSync(`${file}.part`, `${file}.json`);
  }, LAG_MS);
}

serve(http, handle);
await endWithInput();
