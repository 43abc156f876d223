// Minimal client for unary gRPC calls, multiplexed over one cleartext HTTP/2 connection (RFC 9113).
// Like `http_connection.ts`, it exists so that the load generator uses little CPU time. It does not
// decode headers: a call succeeded if a message arrived, because gRPC errors carry only trailers.

import { Buffer } from "node:buffer";

const Frame = { Data: 0, Headers: 1, Reset: 3, Settings: 4, Ping: 6, WindowUpdate: 8 } as const;
const END_STREAM = 1;
const ACK = 1;
const END_HEADERS = 4;
const FRAME_HEADER_SIZE_BYTES = 9;
const INITIAL_WINDOW_BYTES = 65_535;
const PREFACE = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
/** Index of the newest field in the HPACK dynamic table (RFC 7541 §2.3.3). */
const DYNAMIC_TABLE_START = 62;

interface Call {
  hasMessage: boolean;
  readonly resolve: (succeeded: boolean) => void;
}

const chars = String.fromCharCode;

/** Encodes a frame. Strings with one character per byte are cheaper to create than buffers. */
function encodeFrame(type: number, flags: number, stream: number, payload: string): string {
  const { length } = payload;
  return chars(0, length >> 8, length & 255, type, flags) +
    chars(stream >>> 24, stream >> 16 & 255, stream >> 8 & 255, stream & 255) + payload;
}

export class GrpcConnection {
  readonly #connection: Deno.TcpConn;
  readonly #host: string;
  readonly #calls = new Map<number, Call>();
  /** Position of each header value in the server's dynamic table, in order of insertion. */
  readonly #indexed = new Map<string, number>();
  /** Frames to write next. */
  #output = "";
  /** DATA frames that wait for the connection's flow-control window. */
  readonly #blocked: string[] = [];
  #windowBytes = INITIAL_WINDOW_BYTES;
  #nextStream = 1;
  #isWriting = false;
  #isClosed = false;

  private constructor(connection: Deno.TcpConn, host: string) {
    this.#connection = connection;
    this.#host = host;
    this.#send(PREFACE + encodeFrame(Frame.Settings, 0, 0, ""));
    // One increment of almost 2 GiB outlasts any benchmark round.
    this.#send(encodeFrame(Frame.WindowUpdate, 0, 0, chars(0x7f, 0, 0, 0)));
    this.#read().catch(() => {}).finally(() => this.close());
  }

  /** Connects to `host`, given as host:port. */
  static async open(host: string): Promise<GrpcConnection> {
    const [hostname, port] = host.split(":");
    const connection = await Deno.connect({ hostname, port: Number(port) });
    connection.setNoDelay(true);
    return new GrpcConnection(connection, host);
  }

  /**
   * Sends a framed message of less than 16 KiB, with one character per byte. Resolves to whether the
   * call succeeded. The server gives up after `timeoutMs`.
   */
  call(path: string, message: string, timeoutMs?: number): Promise<boolean> {
    if (this.#isClosed) return Promise.resolve(false);
    const stream = this.#nextStream;
    this.#nextStream += 2;
    const headers = this.#encodeField(":method", "POST") + this.#encodeField(":scheme", "http") +
      this.#encodeField(":path", path) + this.#encodeField(":authority", this.#host) +
      this.#encodeField("content-type", "application/grpc") +
      (timeoutMs === undefined ? "" : this.#encodeField("grpc-timeout", `${timeoutMs}m`));
    this.#send(encodeFrame(Frame.Headers, END_HEADERS, stream, headers));
    this.#blocked.push(encodeFrame(Frame.Data, END_STREAM, stream, message));
    this.#sendBlocked();
    return new Promise((resolve) => this.#calls.set(stream, { hasMessage: false, resolve }));
  }

  /** Closes the connection, and fails the calls in flight. */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#connection.close();
    for (const { resolve } of this.#calls.values()) resolve(false);
  }

  /**
   * Encodes a header field as a literal the first time and as an index afterwards, as etcd's clients
   * do. The few fields of a benchmark never fill the table, and have distinct values shorter than 127
   * bytes.
   */
  #encodeField(name: string, value: string): string {
    const position = this.#indexed.get(value);
    if (position !== undefined) {
      return chars(0x80 | DYNAMIC_TABLE_START + this.#indexed.size - 1 - position);
    }
    this.#indexed.set(value, this.#indexed.size);
    return chars(0x40, name.length) + name + chars(value.length) + value;
  }

  #sendBlocked(): void {
    while (this.#blocked.length > 0) {
      const sizeBytes = this.#blocked[0].length - FRAME_HEADER_SIZE_BYTES;
      if (sizeBytes > this.#windowBytes) return;
      this.#windowBytes -= sizeBytes;
      this.#send(this.#blocked.shift()!);
    }
  }

  #send(frames: string): void {
    this.#output += frames;
    if (this.#isWriting) return;
    this.#isWriting = true;
    queueMicrotask(() => this.#write().catch(() => this.close()));
  }

  async #write(): Promise<void> {
    while (this.#output.length > 0) {
      const bytes = Buffer.from(this.#output, "latin1");
      this.#output = "";
      for (let at = 0; at < bytes.length;) at += await this.#connection.write(bytes.subarray(at));
    }
    this.#isWriting = false;
  }

  async #read(): Promise<void> {
    const buffer = Buffer.alloc(256 * 1024);
    for (let end = 0;;) {
      const count = await this.#connection.read(buffer.subarray(end));
      if (count === null) return;
      end += count;
      let at = 0;
      while (end - at >= FRAME_HEADER_SIZE_BYTES) {
        const next = at + FRAME_HEADER_SIZE_BYTES + buffer.readUIntBE(at, 3);
        if (next > end) break;
        const payload = buffer.subarray(at + FRAME_HEADER_SIZE_BYTES, next);
        this.#handleFrame(buffer[at + 3], buffer[at + 4], buffer.readUInt32BE(at + 5), payload);
        at = next;
      }
      buffer.copyWithin(0, at, end);
      end -= at;
    }
  }

  #handleFrame(type: number, flags: number, stream: number, payload: Buffer): void {
    if (stream === 0) {
      if (type === Frame.WindowUpdate) {
        this.#windowBytes += payload.readUInt32BE(0);
        this.#sendBlocked();
      } else if ((type === Frame.Settings || type === Frame.Ping) && (flags & ACK) === 0) {
        this.#send(
          encodeFrame(type, ACK, 0, type === Frame.Ping ? payload.toString("latin1") : ""),
        );
      }
      return;
    }
    const call = this.#calls.get(stream);
    if (call === undefined) return;
    if (type === Frame.Data) call.hasMessage = true;
    else if (type === Frame.Reset || (type === Frame.Headers && (flags & END_STREAM) !== 0)) {
      this.#calls.delete(stream);
      call.resolve(call.hasMessage && type === Frame.Headers);
    }
  }
}
