// Test harness: one fake node behind all three frontends, with a token file that a test can
// replace.

import { type Principal, Scope } from "../../src/auth/mod.ts";
import { utf8Bytes } from "../../src/base/bytes.ts";
import { AccessControl, TokenTable } from "../../src/http/access/mod.ts";
import { createApp } from "../../src/http/app.ts";
import { NodeDigest } from "../../src/platform/deno/mod.ts";
import type { Log } from "../../src/platform/ports.ts";
import { OPEN_ACCESS } from "../redis/open_access.ts";
import { CONTENT_TYPES } from "../../src/redis_data/codec.ts";
import { INDEX_ONLY_QUERY } from "../../src/store/mod.ts";
import { rawRequest } from "../http/harness.ts";
import type { TestClient } from "../redis/client.ts";
import { ManualClock, TestRedisServer } from "../redis/harness.ts";
import { SeededRandom } from "../sim/world/random.ts";
import { PACKED_HEADERS } from "../support/packed_puts.ts";

/** Entries of a token file by name. The secret of a token is its name. */
export type Tokens = Record<
  string,
  { roles: string[]; prefixes?: string[]; readPrefixes?: string[] }
>;

export const RW = ["read", "write"];
export const OWNER: Tokens = { owner: { roles: ["read", "write", "admin"] } };

const digest = new NodeDigest();
const SILENT: Log = { log: () => {}, with: () => SILENT };

export class GuardedNode implements AsyncDisposable {
  readonly clock = new ManualClock({ holdsTimers: true });
  redis!: TestRedisServer;
  readonly #clients: TestClient[] = [];
  #table!: TokenTable;
  #app!: ReturnType<typeof createApp>;
  #unguardedApp!: ReturnType<typeof createApp>;

  /** Starts a node with `tokens`. The token `owner` always exists. */
  static async open(tokens: Tokens): Promise<GuardedNode> {
    const node = new GuardedNode();
    const { clock } = node;
    node.setTokens(tokens);
    node.redis = await TestRedisServer.open({
      clock,
      access: { ...OPEN_ACCESS, requiresAuth: () => true, find: (token) => node.#find(token) },
    });
    // The other members of the fake cluster never report, and the clock does not advance.
    node.redis.door.topology.refresh = () => Promise.resolve();
    const shared = { clock, digest, log: SILENT };
    const options = {
      ...shared,
      requestTimeoutMs: 5000,
      bodyIdleMs: 5000,
      random: new SeededRandom(1),
    };
    const policy = { tokens: () => node.#table, hosts: [], corsOrigins: [] };
    const access = new AccessControl({ ...shared, policy, onRefused: () => {} });
    node.#app = createApp(node.redis.node, { ...options, access });
    node.#unguardedApp = createApp(node.redis.node, options);
    return node;
  }

  #find(token: string): Principal | undefined {
    return this.#table.find(`Bearer ${token}`, digest);
  }

  setTokens(given: Tokens): void {
    const tokens = Object.entries({ ...OWNER, ...given }).map(([name, rights]) => (
      { name, sha256: digest.sha256(utf8Bytes(name)).toHex(), ...rights }
    ));
    this.#table = TokenTable.parse(JSON.stringify({ tokens }));
  }

  /** Opens a RESP3 connection that is authenticated with `token`. */
  async client(token: string): Promise<TestClient> {
    const client = await this.redis.client();
    this.#clients.push(client);
    await client.call("HELLO", 3, "AUTH", "default", token);
    return client;
  }

  /**
   * Sends an HTTP request. A body that is neither bytes nor a stream is sent as JSON.
   * `skipsAdmission` bypasses the request-level checks, to simulate a route that does not declare
   * its keys and role.
   */
  async fetch(
    token: string,
    method: string,
    target: string,
    body?: unknown,
    { skipsAdmission = false } = {},
  ): Promise<Response> {
    const stream = body instanceof ReadableStream ? body : undefined;
    const bytes = stream
      ? undefined
      : body === undefined || body instanceof Uint8Array
      ? body as Uint8Array<ArrayBuffer> | undefined
      : utf8Bytes(JSON.stringify(body));
    const headers = {
      authorization: `Bearer ${token}`,
      ...(bytes && { "content-type": "application/json", "content-length": `${bytes.length}` }),
      ...(stream && { "content-type": "application/json" }),
      ...(target.startsWith("/cluster/edits") &&
        { "content-type": "application/vnd.pontoon.edits" }),
      ...(target === "/batch/puts" && PACKED_HEADERS),
      ...(target.endsWith("/items") &&
        { "if-none-match": "*", "content-type": CONTENT_TYPES.list }),
    };
    const request = rawRequest(method, target, { headers, body: stream ?? bytes });
    if (!skipsAdmission) return await this.#app.fetch(request);
    const scope = new Scope(this.#find(token)!, () => this.#find(token), this.clock);
    return await this.#unguardedApp.fetch(request, { scope });
  }

  /** Resolves once a Redis client waits in a blocking command. */
  async blocked(): Promise<void> {
    const isBlocked = () => this.redis.door.clients().some(({ endWait }) => endWait !== undefined);
    for (let turns = 0; !isBlocked(); turns++) {
      if (turns > 10_000) throw new Error("no client has blocked");
      await new Promise<void>((resolve) => this.clock.defer(resolve));
    }
  }

  /** Describes every record, with its revision, except those under `ignoredPrefix`. */
  async dump(ignoredPrefix?: string): Promise<string> {
    const { node } = this.redis;
    const query = {
      ...INDEX_ONLY_QUERY,
      want: "records",
      limit: 10_000,
      sizeBytesMax: 1 << 24,
    } as const;
    const options = { forward: "forward", timeoutMs: 1000 } as const;
    const pages = await Promise.all(
      node.dataPartitions().map((one) => node.scanPage(one, query, undefined, options)),
    );
    const isKept = ({ key }) => ignoredPrefix === undefined || !key.startsWith(ignoredPrefix);
    return JSON.stringify(pages.map((page) => page.ok ? page.records.filter(isKept) : page));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const client of this.#clients) client.close();
    await this.redis[Symbol.asyncDispose]();
  }
}

/** Encodes a protobuf message whose fields are small numbers and short byte strings. */
export function protobuf(...fields: [number, number | string | Uint8Array][]): Uint8Array {
  return Uint8Array.from(fields.flatMap(([number, value]) => {
    if (typeof value === "number") return [number << 3, value];
    const bytes = typeof value === "string" ? utf8Bytes(value) : value;
    return [number << 3 | 2, bytes.length, ...bytes];
  }));
}

/** Request bodies of KV Connect for the key `k`. */
export const DENO_KV = {
  read: protobuf([1, protobuf([1, "a"], [2, "z"], [3, 10])]),
  watch: protobuf([1, protobuf([1, "k"])]),
  set: (value: string) =>
    protobuf([2, protobuf([1, "k"], [2, protobuf([1, value], [2, 3])], [3, 1])]),
};
