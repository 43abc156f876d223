// Minimal pipelining Redis client for the source of an import. Commands and replies are binary-safe
// strings with one character per byte.

import { bytesFromLatin1, concatBytes, latin1FromBytes, utf8Bytes } from "../../base/bytes.ts";
import { redactAddress } from "../../base/redaction.ts";
import { type ParsedReply, ReplyParser, ServerError } from "../../redis_data/resp/reply_parser.ts";
import { errorMessage, EXIT, Exit, usage } from "../exit.ts";
import { readTextFile } from "../input.ts";

/** Time without any data after which the server counts as lost. */
const SILENCE_MS_MAX = 120_000;
const READ_SIZE_BYTES = 256 * 1024;
/** Pause in a large reply after which the bytes received so far are parsed. */
const PARSE_DELAY_MS = 20;

/** The source as given on the command line. The CA, certificate and key are PEM files. */
export interface RedisOptions {
  readonly redis: string;
  /** Password to use if the address has none. */
  readonly redisPassword?: string;
  readonly redisCa?: string;
  readonly redisCert?: string;
  readonly redisKey?: string;
}

/** A server and the credentials for it. */
export interface RedisAddress {
  readonly hostname: string;
  readonly port: number;
  readonly user: string;
  readonly password: string;
  /** Database number in the address, or undefined to import all databases. */
  readonly database: number | undefined;
  readonly tls: { caCerts?: string[]; cert?: string; key?: string } | undefined;
  /** Name that the server's certificate must have, if it is not `hostname`. */
  readonly serverName?: string;
}

type Socket = Pick<Deno.Conn, "read" | "write" | "close">;

/** Parses the source's address and reads its certificates. Throws `Exit`. */
export function parseRedisAddress(options: RedisOptions): RedisAddress {
  const { redis, redisPassword = "", redisCa, redisCert, redisKey } = options;
  const url = URL.parse(redis.includes("://") ? redis : `redis://${redis}`);
  if (!url?.hostname || !/^rediss?:$/.test(url.protocol) || !/^(\/\d*)?$/.test(url.pathname)) {
    throw usage(
      "--redis must be HOST:PORT or redis[s]://USER:PASSWORD@HOST:PORT/DB, with / ? # in the " +
        `password percent-encoded: got ${redactAddress(redis)}`,
    );
  }
  const isTls = url.protocol === "rediss:";
  if (!isTls && (redisCa ?? redisCert ?? redisKey) !== undefined) {
    throw usage("--redis-ca, --redis-cert and --redis-key need a rediss:// address");
  }
  if ((redisCert === undefined) !== (redisKey === undefined)) {
    throw usage("--redis-cert and --redis-key must be given together");
  }
  const [ca, cert, key] = [redisCa, redisCert, redisKey].map((path) => path && readTextFile(path));
  return {
    hostname: url.hostname.replace(/^\[|\]$/g, ""),
    port: Number(url.port || 6379),
    user: decodePercent(url.username),
    password: decodePercent(url.password) || latin1FromBytes(utf8Bytes(redisPassword)),
    database: url.pathname.length > 1 ? Number(url.pathname.slice(1)) : undefined,
    tls: isTls ? { caCerts: ca ? [ca] : undefined, cert, key } : undefined,
  };
}

/** Decodes a URL component to bytes. `URL` has already encoded non-ASCII characters as UTF-8. */
function decodePercent(text: string): string {
  return text.replace(/%([\da-f]{2})/gi, (_, hex) => String.fromCharCode(parseInt(hex, 16)));
}

export function formatAddress({ hostname, port }: RedisAddress): string {
  return `${hostname.includes(":") ? `[${hostname}]` : hostname}:${port}`;
}

/** Opens a connection and completes its TLS handshake, so that a wrong certificate fails here. */
async function connect(address: RedisAddress, signal: AbortSignal): Promise<Socket> {
  const { hostname, port, tls, serverName } = address;
  if (tls === undefined) return await Deno.connect({ hostname, port, signal });
  if (serverName !== undefined) return await connectByName(address, signal);
  const socket = await Deno.connectTls({ hostname, port, ...tls });
  try {
    await socket.handshake();
    return socket;
  } catch (error) {
    socket.close();
    throw error;
  }
}

/** Connects with `node:tls`, because Deno's API cannot combine a server name with a client key. */
async function connectByName(address: RedisAddress, signal: AbortSignal): Promise<Socket> {
  const [nodeTls, { once }] = await Promise.all([import("node:tls"), import("node:events")]);
  const { hostname: host, port, serverName: servername, tls: { caCerts: ca, cert, key } = {} } =
    address;
  const socket = nodeTls.connect({ host, port, servername, ca, cert, key });
  await once(socket, "secureConnect", { signal }).catch((error) => {
    socket.destroy();
    throw error;
  });
  // Reads and writes report errors.
  socket.on("error", () => {});
  const chunks = socket.iterator();
  let rest = new Uint8Array();
  return {
    async read(into) {
      if (rest.length === 0) {
        const { done, value } = await chunks.next();
        if (done) return null;
        rest = value;
      }
      const count = Math.min(into.length, rest.length);
      into.set(rest.subarray(0, count));
      rest = rest.subarray(count);
      return count;
    },
    write: (bytes) =>
      new Promise((resolve, reject) =>
        socket.write(bytes, (error) => error ? reject(error) : resolve(bytes.length))
      ),
    close: () => void socket.destroy(),
  };
}

/** A connection with one pipeline in flight at a time. */
export class RedisConnection implements Disposable {
  readonly address: RedisAddress;
  readonly #socket: Socket;
  readonly #signal: AbortSignal;
  readonly #parser = new ReplyParser();
  readonly #buffer = new Uint8Array(READ_SIZE_BYTES);
  /** The read in flight, which outlives a wait that times out. */
  #reading: Promise<number | null> | undefined;

  private constructor(address: RedisAddress, socket: Socket, signal: AbortSignal) {
    this.address = address;
    this.#socket = socket;
    this.#signal = signal;
  }

  /** Connects and authenticates. `signal` cancels all commands. Throws `Exit` on failure. */
  static async open(address: RedisAddress, signal: AbortSignal): Promise<RedisConnection> {
    const { user, password } = address;
    let socket: Socket;
    try {
      socket = await connect(address, signal);
    } catch (cause) {
      const why = `Cannot reach Redis at ${formatAddress(address)}: ${errorMessage(cause)}`;
      throw new Exit(EXIT.error, why);
    }
    const connection = new RedisConnection(address, socket, signal);
    try {
      if (password !== "") await connection.run("AUTH", ...(user === "" ? [] : [user]), password);
      return connection;
    } catch (error) {
      socket.close();
      throw error;
    }
  }

  /**
   * Sends commands and returns their replies, including errors. Throws `Exit` if the link fails.
   */
  async pipeline(commands: readonly (readonly string[])[]): Promise<ParsedReply[]> {
    let text = "";
    for (const words of commands) {
      text += `*${words.length}\r\n`;
      for (const word of words) text += `$${word.length}\r\n${word}\r\n`;
    }
    const bytes = bytesFromLatin1(text);
    try {
      const [replies] = await Promise.all([this.#receive(commands.length), this.#send(bytes)]);
      return replies;
    } catch (cause) {
      this.#signal.throwIfAborted();
      const why = `Cannot read from Redis at ${formatAddress(this.address)}: ${
        errorMessage(cause)
      }`;
      throw new Exit(EXIT.error, why);
    }
  }

  /** Runs one command and returns its reply, which may be an error. */
  async attempt(...words: string[]): Promise<ParsedReply> {
    return (await this.pipeline([words]))[0];
  }

  /** Runs one command and returns its reply. Throws `Exit` on an error reply. */
  async run(...words: string[]): Promise<ParsedReply> {
    const reply = await this.attempt(...words);
    if (!(reply instanceof ServerError)) return reply;
    throw new Exit(EXIT.error, `Redis rejected ${words[0]}: ${reply.message}`);
  }

  async #send(bytes: Uint8Array): Promise<void> {
    for (let sent = 0; sent < bytes.length;) sent += await this.#socket.write(bytes.subarray(sent));
  }

  /**
   * Receives `count` replies. The parser starts an incomplete reply again on every call, so a large
   * reply is passed to it only when its size has doubled or the server pauses.
   */
  async #receive(count: number): Promise<ParsedReply[]> {
    let replies: ParsedReply[] = [];
    let chunks: Uint8Array<ArrayBuffer>[] = [];
    let [chunksBytes, incompleteBytes] = [0, 0];
    while (replies.length < count) {
      const chunk = await this.#read(chunks.length > 0 ? PARSE_DELAY_MS : SILENCE_MS_MAX);
      if (chunk !== undefined) {
        chunks.push(chunk);
        chunksBytes += chunk.length;
        if (incompleteBytes > 4 * READ_SIZE_BYTES && chunksBytes < incompleteBytes) continue;
      } else if (chunks.length === 0) throw new Error("the server does not respond");
      const parsed = this.#parser.take(
        chunks.length === 1 ? chunks[0] : concatBytes(chunks),
      );
      incompleteBytes = parsed.length > 0 ? 0 : incompleteBytes + chunksBytes;
      replies = replies.concat(parsed);
      [chunks, chunksBytes] = [[], 0];
    }
    return replies;
  }

  /** Returns the next bytes, or undefined if none arrive within `timeoutMs`. */
  async #read(timeoutMs: number): Promise<Uint8Array<ArrayBuffer> | undefined> {
    this.#signal.throwIfAborted();
    const { promise, resolve } = Promise.withResolvers<undefined>();
    const stop = () => resolve(undefined);
    const timer = setTimeout(stop, timeoutMs);
    this.#signal.addEventListener("abort", stop);
    try {
      const size = await Promise.race([this.#reading ??= this.#socket.read(this.#buffer), promise]);
      if (size === undefined) return undefined;
      this.#reading = undefined;
      if (size === null) throw new Error("Redis closed the connection");
      return this.#buffer.slice(0, size);
    } finally {
      clearTimeout(timer);
      this.#signal.removeEventListener("abort", stop);
    }
  }

  [Symbol.dispose](): void {
    this.#socket.close();
  }
}
