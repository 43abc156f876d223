// Fuzz target for abandoned responses on a real node. HTTP and Redis clients disconnect, half-close
// or stop reading at a random point in each kind of response.

import {
  type Frontends,
  HTTP_REQUESTS,
  readFrontends,
  REDIS_REQUESTS,
  writeLargeValues,
} from "../../chaos/nemeses/misbehaving_clients.ts";
import type { TestCluster } from "../../scripts/support/cluster.ts";
import type { Surface } from "./surface.ts";
import type { NodeUnderTest } from "./victim.ts";

/** Number of large values written before the first case. */
const VALUES = 16;
/** Number of cases between writes, which generate events for watchers. */
const CASES_PER_CHANGE = 10;
/** Maximum bytes that a client reads before it abandons the response. */
const READ_BYTES_MAX = 2_000_000;
/** Idle time after which a client stops waiting for data. */
const SILENCE_MS = 15;
/** Maximum number of stalled connections that are kept open. */
const SILENT_MAX = 32;

const WAYS = ["breaks off", "ends its side", "stops reading"] as const;

interface Leaving {
  readonly kind: string;
  readonly way: typeof WAYS[number];
  readonly readBytes: number;
}

/** Reads until `sizeBytes` have arrived, or the connection is closed or idle. */
async function read(connection: Deno.Conn, sizeBytes: number): Promise<void> {
  const buffer = new Uint8Array(64 * 1024);
  for (let left = sizeBytes; left > 0;) {
    const silence = Promise.withResolvers<null>();
    const timer = setTimeout(() => silence.resolve(null), SILENCE_MS);
    const part = buffer.subarray(0, Math.min(left, buffer.length));
    const count = await Promise.race([connection.read(part).catch(() => null), silence.promise]);
    clearTimeout(timer);
    if (count === null) return;
    left -= count;
  }
}

export function leavers(victim: NodeUnderTest): Surface {
  const kinds = Object.keys({ ...HTTP_REQUESTS, ...REDIS_REQUESTS });
  const silent: Deno.Conn[] = [];
  let node: { readonly cluster: TestCluster; readonly doors: Frontends } | undefined;
  let cases = 0;
  const frontendsNow = async () => {
    const cluster = await victim.cluster();
    if (node?.cluster !== cluster) {
      node = { cluster, doors: readFrontends(cluster.nodes[0])! };
      for (let i = 0; i < VALUES; i++) await writeLargeValues(node.doors.http, i);
    }
    return node.doors;
  };
  return {
    name: "leavers",
    corpus: [],
    once: true,
    input: (random) => {
      const leaving: Leaving = {
        kind: random.pick(kinds),
        way: random.pick(WAYS),
        readBytes: random.chance(0.3) ? 0 : Math.ceil(READ_BYTES_MAX ** random.float()),
      };
      return new TextEncoder().encode(JSON.stringify(leaving));
    },
    ready: frontendsNow,
    take: async (input) => {
      const { kind, way, readBytes }: Leaving = JSON.parse(new TextDecoder().decode(input));
      const { http, redis } = await frontendsNow();
      if (++cases % CASES_PER_CHANGE === 0) await writeLargeValues(http, cases / CASES_PER_CHANGE);
      const [hostname, port] = (kind in HTTP_REQUESTS ? http : redis!).split(":");
      const connection = await Deno.connect({ hostname, port: Number(port) });
      await connection.write((HTTP_REQUESTS[kind] ?? REDIS_REQUESTS[kind])!());
      if (way === "ends its side") await connection.closeWrite().catch(() => {});
      await read(connection, readBytes);
      // Closing with unread data sends a TCP reset, as when a process dies.
      if (way !== "stops reading") connection.close();
      else if (silent.push(connection) > SILENT_MAX) silent.shift()!.close();
      await victim.check();
    },
    close: async () => {
      for (const connection of silent.splice(0)) connection.close();
      await victim.close();
    },
  };
}
