// Implements `Network` over TLS: mutual TLS for peer links, and server authentication for clients.
//
// It uses `node:tls`, because `Deno.listenTls` does not request client certificates. Each new
// connection uses the current certificates.

import { connect, createServer, type Server, type TLSSocket } from "node:tls";
import type { Address, Connection, Listener, Log, Network } from "../ports.ts";
import { formatAddress, parseAddressOrThrow } from "./network.ts";
import type { ConnectionLimit } from "./reserved_fds.ts";
import { Resolver } from "./resolver.ts";
import { oneAtATime, type TlsSource } from "./tls_material.ts";
import { sleep } from "./wait.ts";

/** Number of unread bytes above which the socket is paused for backpressure. */
const UNREAD_BYTES_MAX = 256 * 1024;
/**
 * Interval between bind attempts while the old server releases its address after a certificate
 * rotation.
 */
const REBIND_INTERVAL_MS = 5;

class TlsConnection implements Connection {
  readonly remote: Address;
  readonly #socket: TLSSocket;
  #chunks: Uint8Array[] = [];
  #unreadBytes = 0;
  #ended = false;
  #failure: Error | undefined;
  #wake: (() => void) | undefined;

  constructor(socket: TLSSocket) {
    this.#socket = socket;
    this.remote = `${socket.remoteAddress ?? "?"}:${socket.remotePort ?? 0}`;
    socket.setNoDelay(true);
    socket.setKeepAlive(true);
    socket.on("data", (chunk: Uint8Array) => {
      this.#chunks.push(chunk);
      this.#unreadBytes += chunk.length;
      if (this.#unreadBytes > UNREAD_BYTES_MAX) socket.pause();
      this.#wake?.();
    });
    socket.on("end", () => this.#finish(undefined));
    socket.on("close", () => this.#finish(undefined));
    socket.on("error", (error: Error) => this.#finish(error));
  }

  #finish(failure: Error | undefined): void {
    this.#ended = true;
    this.#failure ??= failure;
    this.#wake?.();
  }

  async read(into: Uint8Array): Promise<number | null> {
    while (this.#chunks.length === 0) {
      if (this.#failure !== undefined) throw this.#failure;
      if (this.#ended) return null;
      await new Promise<void>((resolve) => this.#wake = resolve);
      this.#wake = undefined;
    }
    const [chunk] = this.#chunks;
    const taken = chunk.subarray(0, into.length);
    into.set(taken);
    if (taken.length === chunk.length) this.#chunks.shift();
    else this.#chunks[0] = chunk.subarray(taken.length);
    this.#unreadBytes -= taken.length;
    if (this.#unreadBytes <= UNREAD_BYTES_MAX / 2) this.#socket.resume();
    return taken.length;
  }

  write(bytes: Uint8Array): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#socket.write(bytes, (error) => error ? reject(error) : resolve());
    });
  }

  close(): void {
    this.#socket.destroy();
    this.#finish(undefined);
  }
}

/**
 * Kind of connections that a network accepts. Peers must present a certificate signed by the CA.
 */
type TlsAudience = "peers" | "clients";

export class TlsNetwork implements Network {
  readonly #source: TlsSource;
  readonly #log: Log;
  readonly #audience: TlsAudience;
  readonly #limit: ConnectionLimit | undefined;
  readonly #resolver = new Resolver();

  constructor(
    source: TlsSource,
    log: Log,
    audience: TlsAudience = "peers",
    limit?: ConnectionLimit,
  ) {
    this.#limit = limit;
    this.#source = source;
    this.#log = log;
    this.#audience = audience;
  }

  get #who(): string {
    return this.#audience === "peers" ? "peer" : "client";
  }

  /** Words a failed handshake. The runtime calls any text other than TLS a corrupt message. */
  #explain({ message }: Error): string {
    if (!message.includes("InvalidContentType")) return message;
    const remedy = this.#audience === "peers" ? ": pass --ca to all or none" : "";
    return `this node uses TLS and the ${this.#who} does not${remedy}`;
  }

  async listen(
    address: Address,
    onConnection: (connection: Connection) => void,
  ): Promise<Listener> {
    const { hostname, port } = parseAddressOrThrow(address);
    let server = await this.#serve(hostname, port, onConnection);
    const bound = (server.address() as { port: number }).port;
    let closed = false;
    this.#source.onChange(oneAtATime(async () => {
      if (closed) return;
      // Existing connections stay open. The address is unbound only briefly.
      server.close();
      for (;;) {
        try {
          server = await this.#serve(hostname, bound, onConnection);
          break;
        } catch {
          await sleep(REBIND_INTERVAL_MS);
          if (closed) return;
        }
      }
      if (closed) server.close();
      else {
        this.#log.log("info", `${this.#who} certificates replaced`, {
          event: "tls.certificates_replaced",
        });
      }
    }));
    return {
      address: formatAddress({ hostname, port: bound }),
      close: () => {
        closed = true;
        server.close();
      },
    };
  }

  #serve(
    hostname: string,
    port: number,
    onConnection: (connection: Connection) => void,
  ): Promise<Server> {
    const { cert, key, ca } = this.#source.current;
    const options = this.#audience === "clients"
      ? { cert, key }
      : { cert, key, ca, requestCert: true, rejectUnauthorized: true };
    const server = createServer(options, (socket) => onConnection(new TlsConnection(socket)));
    // The limit is checked before the handshake, because a stalled handshake also holds a
    // descriptor.
    server.on("connection", (socket) => {
      if (this.#limit?.admits() === false) socket.destroy();
    });
    server.on("tlsClientError", (error: Error & { code?: string }, socket: TLSSocket) => {
      // Health checks and port scans hang up before the handshake, and show no certificate. The
      // rejection of a certificate is reported as a hang-up too, but leaves its reason on the socket.
      const rejection = socket?.authorizationError;
      const isHangUp = error.code === "ECONNRESET" || error.code === "EPIPE";
      if (isHangUp && !rejection) return;
      const level = this.#audience === "peers" ? "warn" : "debug";
      this.#log.log(level, `${this.#who} connection refused`, {
        event: "tls.connection_rejected",
        remote: socket?.remoteAddress,
        code: "certificate",
        reason: rejection ? String(rejection) : this.#explain(error),
      });
    });
    return new Promise((resolve, reject) => {
      // The handler stays registered: without it, a later accept error would crash the process.
      server.on("error", (cause: Error) => {
        reject(new Error(`Cannot listen on ${hostname}:${port}: ${cause.message}`, { cause }));
      });
      server.listen(port, hostname, () => resolve(server));
    });
  }

  dial(address: Address, timeoutMs: number): Promise<Connection> {
    const { hostname, port } = parseAddressOrThrow(address);
    const { cert, key, ca } = this.#source.current;
    const open = (host: string, signal: AbortSignal) =>
      new Promise<Connection>((resolve, reject) => {
        const socket = connect({ host, port, cert, key, ca, servername: toServerName(hostname) });
        const fail = (cause: unknown) => {
          socket.destroy();
          reject(cause);
        };
        const abort = () => fail(signal.reason);
        signal.addEventListener("abort", abort);
        socket.once("error", fail);
        socket.once("secureConnect", () => {
          signal.removeEventListener("abort", abort);
          socket.removeAllListeners("error");
          resolve(new TlsConnection(socket));
        });
      });
    return this.#resolver.connect(hostname, timeoutMs, open).catch((cause: Error) => {
      throw new Error(`Cannot reach ${address}: ${this.#explain(cause)}`, { cause });
    });
  }
}

/**
 * Returns the SNI name for a host, or undefined for an IP address (RFC 6066 §3). An IP address is
 * still verified against the certificate.
 */
function toServerName(hostname: string): string | undefined {
  return /^[\d.]+$|:/.test(hostname) ? undefined : hostname;
}
