// Minimal HTTP/1.1 client for load generators. A general client would use as much CPU time as the
// nodes under test.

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
const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** An HTTP/1.1 connection with one request in flight at a time. */
export class HttpConnection {
  readonly #connection: Deno.TcpConn;
  readonly #buffer = new Uint8Array(16 * 1024);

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
    const head = encoder.encode(
      `${method} ${path} HTTP/1.1\r\nhost: ${host}\r\n${type}${length}\r\n`,
    );
    const bytes = new Uint8Array(head.length + (body?.length ?? 0));
    bytes.set(head);
    if (body !== undefined) bytes.set(body, head.length);
    for (let sent = 0; sent < bytes.length;) {
      sent += await this.#connection.write(bytes.subarray(sent));
    }
    return await this.#readStatus();
  }

  async #readStatus(): Promise<number> {
    let text = "";
    for (;;) {
      const count = await this.#connection.read(this.#buffer);
      if (count === null) throw new Error("the connection was closed");
      text += decoder.decode(this.#buffer.subarray(0, count));
      const end = text.indexOf("\r\n\r\n");
      if (end < 0) continue;
      const length = Number(/\r\ncontent-length: (\d+)/i.exec(text)?.[1] ?? 0);
      if (/\r\ntransfer-encoding: chunked/i.test(text) && !text.endsWith("0\r\n\r\n")) continue;
      // Response bodies are ASCII, so the character count equals the byte count.
      if (text.length >= end + 4 + length) return Number(text.slice(9, 12));
    }
  }
}
