// Minimal HTTP/1.1 client for load generators. A general client would use as much CPU time as the
// nodes under test.

import { Buffer } from "node:buffer";

/** A request to send. */
export interface HttpRequest {
  /** Server address as host:port. */
  readonly host: string;
  /** A PUT carries text, and a POST carries JSON. */
  readonly method: "PUT" | "GET" | "POST";
  readonly path: string;
  readonly body?: Uint8Array;
}

const CONTENT_TYPE_HEADERS = {
  GET: "",
  PUT: "content-type: text/plain\r\n",
  POST: "content-type: application/json\r\n",
} as const;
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
  async send({ host, method, path, body }: HttpRequest): Promise<number> {
    const length = method === "GET" ? "" : `content-length: ${body?.length ?? 0}\r\n`;
    const type = CONTENT_TYPE_HEADERS[method];
    const head = `${method} ${path} HTTP/1.1\r\nhost: ${host}\r\n${type}${length}\r\n`;
    const sizeBytes = head.length + (body?.length ?? 0);
    if (sizeBytes > this.#buffer.length) this.#buffer = Buffer.alloc(sizeBytes);
    const buffer = this.#buffer;
    buffer.write(head, "latin1");
    if (body !== undefined) buffer.set(body, head.length);
    for (let sent = 0; sent < sizeBytes;) {
      sent += await this.#connection.write(new Uint8Array(buffer.buffer, sent, sizeBytes - sent));
    }
    for (let text = "";;) {
      const count = await this.#connection.read(buffer);
      if (count === null) throw new Error("the connection was closed");
      text += buffer.toString("latin1", 0, count);
      if (isComplete(text)) return Number(text.slice(9, 12));
    }
  }
}

/** Returns whether `text`, with one character per byte, is a whole response. */
function isComplete(text: string): boolean {
  const end = text.indexOf("\r\n\r\n");
  if (end < 0) return false;
  const length = /\r\ncontent-length: (\d+)/i.exec(text);
  if (length !== null) return text.length >= end + 4 + Number(length[1]);
  return !/\r\ntransfer-encoding: chunked/i.test(text) || text.endsWith("0\r\n\r\n");
}
