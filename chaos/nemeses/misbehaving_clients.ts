// Misbehaving clients for every frontend of a node. Each client requests a large or streaming
// response and then, at random, disconnects, aborts mid-read or stops reading. The clients connect
// directly to the node, bypassing the link proxy.

import { pick } from "../base/random.ts";
import type { Random, SystemNode } from "../types.ts";

/** Listen addresses of a Pontoon node, from its `node.started` log line. */
export interface Frontends {
  /** Address of the HTTP API and of Deno KV Connect. */
  readonly http: string;
  readonly redis?: string;
}

/** Returns the addresses from the node's last start, or undefined if its log has none. */
export function readFrontends({ logFile }: Pick<SystemNode, "logFile">): Frontends | undefined {
  const lines = Deno.readTextFileSync(logFile).split("\n");
  const started = lines.findLast((line) => line.includes('"event":"node.started"'));
  return started === undefined ? undefined : JSON.parse(started) as Frontends;
}

const VALUES = 16;
const VALUE_BYTES = 500_000;
/** Pause between two requests of one client. */
const PAUSE_MS = 100;
/** Maximum time that a client stays connected without reading. */
const STAYS_MS = 3_000;
const PREFIX = "crowd-";
const JSON_TYPE = "Content-Type: application/json\r\n";

const encoder = new TextEncoder();

function request(method: string, path: string, body = "", headers = ""): Uint8Array<ArrayBuffer> {
  const length = encoder.encode(body).length;
  return encoder.encode(
    `${method} ${path} HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: ${length}\r\n${headers}\r\n${body}`,
  );
}

/** Encodes a length-delimited protobuf field for KV Connect. The length must be below 128. */
function field(number: number, ...parts: readonly string[]): string {
  const text = parts.join("");
  return String.fromCharCode(number << 3 | 2, text.length) + text;
}

function commands(...all: readonly (readonly string[])[]): Uint8Array<ArrayBuffer> {
  const texts = all.map((words) =>
    `*${words.length}\r\n` + words.map((word) => `$${word.length}\r\n${word}\r\n`).join("")
  );
  return encoder.encode(texts.join(""));
}

const KEYS = Array.from({ length: VALUES }, (_, i) => `${PREFIX}${i}`);
const BATCH = JSON.stringify({
  operations: [...KEYS, ...KEYS, ...KEYS, ...KEYS].map((key) => ({ op: "get", key })),
});
const KV_TYPE = "x-denokv-version: 3\r\n";
/** HTTP paths of the Deno KV keys "a0", "a1", … in the database "crowd". */
const KV_KEYS = KEYS.map((_, i) => `/key/%7Bdeno%2Fcrowd%7D%3Aa${i}`);

/** Requests for the HTTP API and Deno KV Connect, by kind of response. */
export const HTTP_REQUESTS: Readonly<Record<string, () => Uint8Array<ArrayBuffer>>> = {
  value: () => request("GET", `/key/${KEYS[0]}`),
  scan: () => request("GET", `/keys?prefix=${PREFIX}`),
  lines: () => request("GET", `/keys?prefix=${PREFIX}`, "", "Accept: application/x-ndjson\r\n"),
  batch: () => request("POST", "/batch", BATCH, JSON_TYPE),
  watch: () => request("GET", `/watch?prefix=${PREFIX}`),
  "shared watch": () => request("GET", `/watch?prefix=${PREFIX}&name=a`),
  "half a body": () => request("PUT", `/key/${PREFIX}none`, "v".repeat(100_000)).slice(0, 50_000),
  lock: () => request("POST", "/lock", '{"name":"crowd","wait":20}', JSON_TYPE),
  copy: () => request("GET", "/cluster/partitions/1/copy"),
  "Deno KV list": () =>
    request(
      "POST",
      "/kv/crowd/snapshot_read",
      field(1, field(1, "a"), field(2, "b"), "\x18\x64"),
      KV_TYPE,
    ),
  "Deno KV watch": () => request("POST", "/kv/crowd/watch", field(1, field(1, "a0")), KV_TYPE),
};

export const REDIS_REQUESTS: typeof HTTP_REQUESTS = {
  "Redis pipeline": () =>
    commands(...[...KEYS, ...KEYS, ...KEYS, ...KEYS].map((key) => ["GET", key])),
  "Redis wait": () => commands(["BLPOP", `${PREFIX}list`, "20"]),
  "Redis subscription": () => commands(["SUBSCRIBE", PREFIX]),
};

/** Overwrites two large values, which the requests read and which trigger watch events. */
export async function writeLargeValues(
  http: string,
  turn: number,
  given?: AbortSignal,
): Promise<void> {
  const body = new Uint8Array(VALUE_BYTES);
  for (let at = 0; at < VALUE_BYTES; at += 50_000) {
    crypto.getRandomValues(body.subarray(at, at + 50_000));
  }
  for (const path of [`/key/${KEYS[turn % VALUES]}`, KV_KEYS[turn % VALUES]]) {
    const timer = AbortSignal.timeout(2000);
    const signal = given === undefined ? timer : AbortSignal.any([given, timer]);
    await fetch(`http://${http}${path}`, { method: "PUT", body, signal })
      .then((response) => response.body?.cancel()).catch(() => {});
  }
}

/** Behaviours of a client after it has sent its request. */
const BEHAVIOURS = ["disconnects immediately", "aborts mid-read", "stops reading"] as const;

/** A group of misbehaving clients for one node. */
export class MisbehavingClients {
  /** Number of abandoned responses, by kind. */
  readonly left = new Map<string, number>();
  readonly #frontends: Frontends;
  readonly #random: Random;
  readonly #open = new Set<Deno.Conn>();
  readonly #over = new AbortController();
  readonly #running: Promise<unknown>;

  constructor(frontends: Frontends, random: Random, count: number) {
    this.#frontends = frontends;
    this.#random = random;
    const clients = Array.from({ length: count }, () => this.#client());
    this.#running = Promise.all([this.#write(), ...clients]);
  }

  /** Stops the clients. Resolves when all connections are closed. */
  async end(): Promise<void> {
    this.#over.abort();
    for (const connection of this.#open) connection.close();
    await this.#running;
  }

  async #write(): Promise<void> {
    for (let i = 0; !this.#over.signal.aborted; i++) {
      await writeLargeValues(this.#frontends.http, i, this.#over.signal);
      await this.#pause(i < VALUES ? 0 : 200);
    }
  }

  async #client(): Promise<void> {
    while (!this.#over.signal.aborted) {
      const { http, redis } = this.#frontends;
      const isRedis = redis !== undefined && this.#random() < 0.25;
      const requests = isRedis ? REDIS_REQUESTS : HTTP_REQUESTS;
      const kind = pick(this.#random, Object.keys(requests));
      const way = pick(this.#random, BEHAVIOURS);
      try {
        await this.#request(isRedis ? redis : http, requests[kind]!(), way);
        this.left.set(kind, (this.left.get(kind) ?? 0) + 1);
      } catch {
        // The node may be down or may have closed the connection.
      }
      await this.#pause(PAUSE_MS);
    }
  }

  async #request(
    address: string,
    bytes: Uint8Array,
    way: typeof BEHAVIOURS[number],
  ): Promise<void> {
    const [hostname, port] = address.split(":");
    const connection = await Deno.connect({ hostname, port: Number(port) });
    this.#open.add(connection);
    try {
      await connection.write(bytes);
      if (way === "aborts mid-read") await connection.read(new Uint8Array(1000));
      else if (way === "stops reading") await this.#pause(this.#random() * STAYS_MS);
    } finally {
      this.#open.delete(connection);
      try {
        // Closing with unread data makes the kernel send a reset, as it does for a crashed process.
        connection.close();
      } catch {
        // `end` has already closed the connection.
      }
    }
  }

  #pause(ms: number): Promise<void> {
    return new Promise((resolve) => {
      const end = () => {
        clearTimeout(timer);
        this.#over.signal.removeEventListener("abort", end);
        resolve();
      };
      const timer = setTimeout(end, ms);
      this.#over.signal.addEventListener("abort", end);
    });
  }
}
