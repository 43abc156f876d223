// Minimal HTTP/1.1 client for load generators. A general client would use as much CPU time as the
// nodes under test.

import { Buffer } from "node:buffer";

/** A request to send. */
export interface HttpRequest {
  /** Server address as host:port. */
  readonly host: string;
  /** A POST carries JSON, and a PUT carries text unless `isJson` is set. */
  readonly method: "PUT" | "GET" | "POST";
  readonly path: string;
  readonly body?: Uint8Array;
  readonly isJson?: boolean;
  /** Further header lines, each ending in CRLF. */
  readonly headers?: string;
}

const CONTENT_TYPE_HEADERS = {
  GET: "",
  PUT: "content-type: text/plain\r\n",
  POST: "content-type: application/json\r\n",
} as const;
const HEAD_END = "\r\n\r\n";
const LAST_CHUNK = "\r\n0\r\n\r\n";
const BUFFER_SIZE_BYTES = 16 * 1024;

/** An HTTP/1.1 connection with one request in flight at a time. */
export class HttpConnection {
  readonly #connection: Deno.TcpConn;
  /** Buffer for the request and then for the response. Allocating one costs a microsecond. */
  #buffer = Buffer.alloc(BUFFER_SIZE_BYTES);

  private constructor(connection: Deno.TcpConn) {
    this.#connection = connection;
  }

  static async open(host: string): Promise<HttpConnection> {
    const [hostname, port] = host.split(":");
    const connection = await Deno.connect({ hostname, port: Number(port) });
    connection.setNoDelay(true);
    return new HttpConnection(connection);
  }

  close(): void {
    try {
      this.#connection.close();
    } catch {
      // The connection is already closed.
    }
  }

  /** Sends a request and returns the response status. Throws if the connection fails. */
  async send({ host, method, path, body, isJson, headers = "" }: HttpRequest): Promise<number> {
    const length = method === "GET" ? "" : `content-length: ${body?.length ?? 0}\r\n`;
    const type = CONTENT_TYPE_HEADERS[isJson ? "POST" : method];
    const head = `${method} ${path} HTTP/1.1\r\nhost: ${host}\r\n${type}${length}${headers}\r\n`;
    const sizeBytes = head.length + (body?.length ?? 0);
    if (sizeBytes > this.#buffer.length) this.#buffer = Buffer.alloc(sizeBytes);
    const buffer = this.#buffer;
    buffer.write(head, "latin1");
    if (body !== undefined) buffer.set(body, head.length);
    for (let sent = 0; sent < sizeBytes;) {
      sent += await this.#connection.write(new Uint8Array(buffer.buffer, sent, sizeBytes - sent));
    }
    let text = "";
    while (!text.includes(HEAD_END)) text += buffer.toString("latin1", 0, await this.#read());
    const bodyAt = text.indexOf(HEAD_END) + HEAD_END.length;
    const responseHead = text.slice(0, bodyAt);
    const bodyBytes = /\r\ncontent-length: (\d+)/i.exec(responseHead)?.[1];
    if (bodyBytes !== undefined) {
      for (let left = bodyAt + Number(bodyBytes) - text.length; left > 0;) {
        left -= await this.#read();
      }
    } else if (/\r\ntransfer-encoding: chunked/i.test(responseHead)) {
      while (!text.endsWith(LAST_CHUNK)) {
        text = text.slice(-LAST_CHUNK.length) + buffer.toString("latin1", 0, await this.#read());
      }
    }
    return Number(responseHead.slice(9, 12));
  }

  async #read(): Promise<number> {
    const count = await this.#connection.read(this.#buffer);
    if (count === null) throw new Error("the connection was closed");
    return count;
  }
}

/** Sends a request, and resolves to whether it succeeded. */
export type HttpSender = (
  method: HttpRequest["method"],
  path: string,
  body?: Uint8Array,
) => Promise<boolean>;

/** Returns a function that lends an idle connection to a random host, and opens one if needed. */
export function createPool<Connection extends { close(): void }>(
  hosts: readonly string[],
  open: (host: string) => Promise<Connection>,
): (use: (connection: Connection, host: string) => Promise<boolean>) => Promise<boolean> {
  const idle = hosts.map((): Connection[] => []);
  return async (use) => {
    const node = Math.floor(Math.random() * hosts.length);
    let connection = idle[node].pop();
    try {
      connection ??= await open(hosts[node]);
      const succeeded = await use(connection, hosts[node]);
      idle[node].push(connection);
      return succeeded;
    } catch {
      connection?.close();
      return false;
    }
  };
}

/** Returns a sender that spreads requests over `hosts`, with a connection per request in flight. */
export function createHttpSender(hosts: readonly string[], headers?: string): HttpSender {
  const lend = createPool(hosts, HttpConnection.open);
  return (method, path, body) =>
    lend(async (connection, host) =>
      await connection.send({ host, method, path, body, headers }) < 300
    );
}
