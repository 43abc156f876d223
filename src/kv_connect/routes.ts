// The routes of KV Connect: POST /kv/NAME exchanges metadata, POST /kv/NAME/snapshot_read, atomic_write and watch are
// the data path. Never throws or rejects: what goes wrong is a text with a status that clients digest (refusal.ts).

import { CodecError } from "../base/codec.ts";
import {
  ANSWER_CHUNK_SIZE_BYTES,
  KV_CONNECT_BODY_SIZE_BYTES_MAX,
  KV_CONNECT_WATCHES_MAX,
  READ_SIZE_BYTES_MAX,
} from "../base/limits.ts";
import type { Clock, Digest, Log, Random } from "../platform/ports.ts";
import { Database, tagOf } from "./database.ts";
import { Databases, ENTRY_SIZE_BYTES_MAX } from "./databases.ts";
import type { Answers, Client, LongAnswer } from "../node/answers.ts";
import type { NodeService } from "../node/service.ts";
import {
  atomicWriteOutput,
  checkFailureOutput,
  readAtomicWrite,
  type ReadRange,
  readSnapshotRead,
  readWatch,
  snapshotReadOutput,
} from "./messages.ts";
import { Pace } from "./pace.ts";
import { Refusal } from "./refusal.ts";
import { watchFrames } from "./watch.ts";

const PREFIX = "/kv/";
const ACTIONS: ReadonlySet<string> = new Set(["snapshot_read", "atomic_write", "watch"]);
/** Of the protocol. Version 1 has no relative endpoints, which reach the cluster as the client did. */
const VERSIONS: readonly number[] = [3, 2];
/**
 * Clients exchange metadata every minute whatever it says; after it no call works without a new exchange. Metadata
 * stays true as long as the cluster does, and another cluster answers 401.
 */
const EXPIRES_AT = "2999-01-01T00:00:00.000Z";
/** The token of clients that need none: Deno's client always sends one. */
const NO_TOKEN = "none";

export interface KvConnectOptions {
  readonly service: NodeService;
  readonly clock: Clock;
  readonly digest: Digest;
  readonly random: Random;
  readonly log: Log;
  readonly answers: Answers;
  readonly requestTimeoutMs: number;
  /** The whole body, or a rejection with a `status` below 500. */
  readBody(request: Request, sizeBytesMax: number): Promise<Uint8Array>;
}

/** What a path of the door names; undefined for any other path. */
export function kvConnectPathOf(
  path: string,
): { readonly name: string; readonly action: string } | undefined {
  if (!path.startsWith(PREFIX)) return undefined;
  const [name, action = "", ...rest] = path.slice(PREFIX.length).split("/");
  if (rest.length > 0 || (action !== "" && !ACTIONS.has(action))) return undefined;
  return { name, action };
}

/** What all keys of the database at a path begin with; undefined if it names none. */
export function databaseTagOf(path: string): string | undefined {
  const named = kvConnectPathOf(path);
  return named && tagOf(named.name);
}

export class KvConnectRoutes {
  readonly #options: Omit<KvConnectOptions, "service">;
  readonly #databases: Databases;
  #watchCount = 0;
  readonly #pace: Pace;

  constructor(options: KvConnectOptions) {
    this.#options = options;
    this.#pace = new Pace(options.clock);
    this.#databases = new Databases(options);
  }

  /** @param service the service in the scope of the request's principal */
  async handle(
    request: Request,
    service: NodeService,
    { path, client }: { readonly path: string; readonly client: Client },
  ): Promise<Response> {
    try {
      const response = await this.#answer(request, service, path, client);
      await this.#pace.turn();
      return response;
    } catch (error) {
      if (error instanceof Refusal) return textResponse(error.status, error.message);
      if (error instanceof CodecError) return textResponse(400, error.message);
      const status = (error as { status?: unknown }).status;
      if (typeof status === "number" && status < 500) {
        return textResponse(status, (error as Error).message);
      }
      this.#options.log.log("error", "a request of KV Connect failed", { error: String(error) });
      // It is unknown how far it came; 500 would be repeated.
      return textResponse(409, "This node failed to handle the request; its outcome is unknown");
    }
  }

  async #answer(
    request: Request,
    service: NodeService,
    path: string,
    client: Client,
  ): Promise<Response> {
    const named = kvConnectPathOf(path);
    if (named === undefined) throw new Refusal(404, "There is no such path of KV Connect");
    if (tagOf(named.name) === undefined) {
      throw new Refusal(
        404,
        "A database's name has 1 to 64 letters, digits, dots, dashes and underscores",
      );
    }
    const database = new Database(named.name);
    const body = await this.#options.readBody(request, KV_CONNECT_BODY_SIZE_BYTES_MAX);
    const databases = this.#databases.through(service);
    if (named.action === "") return await this.#exchange(request, databases, database, body);
    this.#checkHeaders(request.headers, database);
    switch (named.action) {
      case "snapshot_read":
        return await this.#read(databases, database, readSnapshotRead(body), client);
      case "atomic_write": {
        const versionstamp = await databases.write(database, readAtomicWrite(body));
        return messageResponse(
          versionstamp === undefined ? checkFailureOutput() : atomicWriteOutput(versionstamp),
        );
      }
      default:
        return await this.#watch(service, database, readWatch(body), client);
    }
  }

  async #exchange(
    request: Request,
    databases: Databases,
    database: Database,
    body: Uint8Array,
  ): Promise<Response> {
    const supported = supportedVersions(body);
    const version = VERSIONS.find((version) => supported.includes(version));
    if (version === undefined) {
      throw new Refusal(400, `This server speaks versions ${VERSIONS.join(" and ")} of KV Connect`);
    }
    await databases.open(database);
    const token = /^Bearer +(\S+)$/i.exec(request.headers.get("authorization") ?? "")?.[1];
    const metadata = {
      version,
      databaseId: this.#databases.idOf(database),
      endpoints: [{ url: `${PREFIX}${database.name}`, consistency: "strong" }],
      token: token ?? NO_TOKEN,
      expiresAt: EXPIRES_AT,
    };
    return new Response(JSON.stringify(metadata), {
      headers: { "content-type": "application/json", "cache-control": "no-store" },
    });
  }

  /** A client of another cluster, or of before it was made anew, has to exchange metadata again: 401 makes it. */
  #checkHeaders(headers: Headers, database: Database): void {
    const id = headers.get("x-denokv-database-id") ?? headers.get("x-transaction-domain-id");
    if (id !== null && id !== this.#databases.idOf(database)) {
      throw new Refusal(401, "This database has another id: exchange metadata again");
    }
  }

  async #read(
    databases: Databases,
    database: Database,
    ranges: readonly ReadRange[],
    client: Client,
  ): Promise<Response> {
    const sizeBytes = readSizeMax(ranges);
    if (sizeBytes <= ANSWER_CHUNK_SIZE_BYTES) {
      const found = await databases.read(database, ranges);
      return messageResponse(snapshotReadOutput(found.ranges).next().value);
    }
    const answer = await this.#begin(client, sizeBytes);
    try {
      const found = await databases.read(database, ranges, { client, inPlace: true });
      answer.signal.addEventListener("abort", () => found.release?.());
      const entries = found.ranges.flat();
      answer.shrink(entries.reduce((sum, { valueLength }) => sum + valueLength, 0));
      return messageResponse(await answer.body(snapshotReadOutput(found.ranges)));
    } catch (error) {
      answer.end();
      throw error;
    }
  }

  async #begin(client: Client, sizeBytes: number): Promise<LongAnswer> {
    const { answers, requestTimeoutMs } = this.#options;
    const answer = await answers.begin(client, sizeBytes, requestTimeoutMs);
    if (answer !== undefined) return answer;
    throw new Refusal(503, "Not applied: clients have not taken the long answers before this one");
  }

  async #watch(
    service: NodeService,
    database: Database,
    keys: readonly string[],
    client: Client,
  ): Promise<Response> {
    if (keys.length === 0) throw new Refusal(400, "A watch needs a key");
    if (this.#watchCount >= KV_CONNECT_WATCHES_MAX) {
      throw new Refusal(503, "Not applied: this node has too many watches");
    }
    const answer = await this.#begin(client, readSizeMax([{ limit: keys.length }]));
    this.#watchCount++;
    answer.signal.addEventListener("abort", () => this.#watchCount--);
    try {
      const databases = this.#databases.through(service);
      const first = await databases.readKeys(database, keys, { client });
      const host = { databases, service, clock: this.#options.clock };
      const frames = watchFrames(host, database, keys, first, answer);
      const forget = service.onStopping(() => answer.finish());
      answer.signal.addEventListener("abort", forget);
      return new Response(answer.stream(frames), {
        headers: { "content-type": "application/octet-stream", "cache-control": "no-store" },
      });
    } catch (error) {
      answer.end();
      throw error;
    }
  }
}

/** The most that ranges can hold, as far as their limits tell. */
function readSizeMax(ranges: readonly Pick<ReadRange, "limit">[]): number {
  const entries = ranges.reduce((sum, { limit }) => sum + limit, 0);
  return Math.max(0, Math.min(READ_SIZE_BYTES_MAX, entries * ENTRY_SIZE_BYTES_MAX));
}

function supportedVersions(body: Uint8Array): unknown[] {
  try {
    const { supportedVersions } = JSON.parse(new TextDecoder().decode(body));
    if (Array.isArray(supportedVersions)) return supportedVersions;
  } catch {
    // Refused below, like any other body without versions.
  }
  throw new Refusal(400, 'Expected {"supportedVersions":[…]}');
}

function textResponse(status: number, text: string): Response {
  return new Response(text, {
    status,
    headers: {
      "content-type": "text/plain; charset=utf-8",
      "x-content-type-options": "nosniff",
      // The rest of the body is not read, so the connection can't be used again.
      ...(status === 408 ? { connection: "close" } : {}),
    },
  });
}

function messageResponse(message: BodyInit): Response {
  return new Response(message, { headers: { "content-type": "application/x-protobuf" } });
}
