// Minimal full-duplex HTTP/1.1 client for one POST on a dedicated socket. `node:http` takes twice
// the CPU time, and `fetch` is not full-duplex in every runtime. It accepts only the response that
// a node sends: status 200 with chunked encoding (RFC 9112 §7.1).

import { DUPLEX_LINE_LENGTH_MAX } from "../limits.ts";
import { isRequestScoped } from "./request_scope.ts";
import { bytesOfLatin1 } from "../encoding/base64.ts";

/** Subset of the `node:net` and `node:tls` socket API that is used here. */
interface Socket {
  ref(): void;
  unref(): void;
  setNoDelay(): void;
  /** Returns false if further writes are buffered until `drain`. */
  write(bytes: Uint8Array): boolean;
  destroy(): void;
  on(event: string, listener: (value: never) => void): void;
}

interface SocketModule {
  connect(options: Record<string, unknown>): Socket;
}

const CR = 0x0d;
const LF = 0x0a;
const encoder = new TextEncoder();

function builtin(name: "net" | "tls"): SocketModule | undefined {
  const { process } = globalThis as {
    process?: { getBuiltinModule?(name: string): SocketModule | undefined };
  };
  try {
    return process?.getBuiltinModule?.(name);
  } catch {
    // The Edge runtime of Next.js replaces the functions of `process` with functions that throw.
    return undefined;
  }
}

/** Returns whether the runtime provides sockets that calls can share. */
export function canStream(): boolean {
  return !isRequestScoped() && builtin("net") !== undefined;
}

function connectTo({ protocol, hostname, port }: URL): Socket {
  const host = hostname.replace(/^\[|\]$/g, "");
  if (protocol === "http:") return builtin("net")!.connect({ host, port: Number(port || 80) });
  // SNI does not allow IP addresses.
  const isAddress = host.includes(":") || /^[\d.]+$/.test(host);
  const named = isAddress ? {} : { servername: host };
  return builtin("tls")!.connect({ host, port: Number(port || 443), ...named });
}

function encodeHead({ host, pathname }: URL, authorization: string | undefined): Uint8Array {
  const headers = new Headers({ host, "content-type": "application/json" });
  // `Headers` throws `TypeError` for an invalid value, which prevents header injection.
  if (authorization !== undefined) headers.set("authorization", authorization);
  const lines = Array.from(headers, ([name, value]) => `${name}: ${value}\r\n`);
  return bytesOfLatin1(
    `POST ${pathname} HTTP/1.1\r\n${lines.join("")}transfer-encoding: chunked\r\n\r\n`,
  );
}

/**
 * Encodes an HTTP chunk in one buffer, so that it takes one write. The size is filled in
 * afterwards.
 */
function encodeChunk(text: string): Uint8Array {
  const bytes = encoder.encode(`00000000\r\n${text}\r\n`);
  const length = (bytes.length - 12).toString(16).padStart(8, "0");
  for (let i = 0; i < 8; i++) bytes[i] = length.charCodeAt(i);
  return bytes;
}

export interface PostEvents {
  /** Delivers part of the response body. An exception is passed to `ended`. */
  received(bytes: Uint8Array): void;
  /** Reports that the socket accepts data again after `write` returned false. */
  drained(): void;
  /** Reports that the response has ended or is invalid, or that the connection was lost. */
  ended(error?: Error): void;
}

export class DuplexPost {
  /** Promise that resolves when the socket is closed. */
  readonly closed: Promise<void>;
  readonly #socket: Socket;
  readonly #events: PostEvents;
  /** Received part of the current header line or chunk-size line. */
  #line = "";
  #isOk = false;
  #isChunked = false;
  #isBody = false;
  /** Bytes remaining in the current chunk. */
  #left = 0;

  /**
   * Connects and sends the headers. Throws `TypeError` if `authorization` is not a valid header
   * value.
   */
  constructor(target: string, authorization: string | undefined, events: PostEvents) {
    const url = new URL(target);
    const head = encodeHead(url, authorization);
    this.#events = events;
    const socket = this.#socket = connectTo(url);
    socket.setNoDelay();
    this.rest();
    socket.on("drain", () => events.drained());
    socket.on("error", (error: Error) => events.ended(error));
    this.closed = new Promise((resolve) => socket.on("close", () => resolve()));
    socket.on("close", () => events.ended());
    socket.on("data", (bytes: Uint8Array) => {
      try {
        this.#read(bytes);
      } catch (error) {
        events.ended(error as Error);
      }
    });
    socket.write(head);
  }

  /** Writes one chunk. Returns false if further writes are buffered until `drained`. */
  write(text: string): boolean {
    return this.#socket.write(encodeChunk(text));
  }

  /** Makes the socket keep the process alive, while a response is pending. */
  wake(): void {
    this.#socket.ref();
  }

  /** Lets the process exit although the socket is open. */
  rest(): void {
    this.#socket.unref();
  }

  destroy(): void {
    this.#socket.destroy();
  }

  #read(bytes: Uint8Array): void {
    for (let at = 0; at < bytes.length;) {
      if (this.#left > 0) {
        const end = Math.min(bytes.length, at + this.#left);
        this.#left -= end - at;
        this.#events.received(bytes.subarray(at, end));
        at = end;
        continue;
      }
      const code = bytes[at++];
      if (code === LF) {
        const line = this.#line;
        this.#line = "";
        if (this.#isBody) this.#beginChunk(line);
        else this.#readHead(line);
      } else if (code !== CR) {
        if (this.#line.length === DUPLEX_LINE_LENGTH_MAX) {
          throw new Error("response line is too long");
        }
        this.#line += String.fromCharCode(code);
      }
    }
  }

  #readHead(line: string): void {
    if (/^HTTP\/1\.1 200\b/.test(line)) this.#isOk = true;
    else if (/^transfer-encoding:\s*chunked\s*$/i.test(line)) this.#isChunked = true;
    else if (line === "") {
      if (!this.#isOk || !this.#isChunked) throw new Error("response is not a chunked 200");
      this.#isBody = true;
    }
  }

  #beginChunk(line: string): void {
    // Skip the CRLF that ends the previous chunk.
    if (line === "") return;
    if (!/^[\da-f]{1,8}\s*(?:;|$)/i.test(line)) throw new Error("invalid chunk size");
    this.#left = Number.parseInt(line, 16);
    if (this.#left === 0) this.#events.ended();
  }
}
