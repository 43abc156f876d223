// An HTTP server that accepts its connections itself, so that a node can count, delay and close
// them. `Deno.serve` can do none of that, and gives each connection its buffers at once.
//
// Each connection is then served by the code behind `Deno.serve`, through a function that Deno
// exports but does not document. Any other than the tested version of Deno gets `Deno.serve`.

import type { HttpDelivery, HttpHandler, HttpSocket } from "../ports.ts";
import { acceptLive, formatAddress } from "./network.ts";

export type Server = Pick<Deno.HttpServer<Deno.NetAddr>, "addr" | "finished" | "shutdown">;
type ListenOptions = Deno.ListenOptions | Deno.ListenOptions & Deno.TlsCertifiedKeyPem;
type Responding = ReturnType<HttpHandler>;

type ServeConnection = (
  connection: Deno.Conn,
  signal: { addEventListener(type: "abort", abort: () => void): void },
  handler: (request: Request, info: Deno.ServeHandlerInfo) => Responding,
  onError: () => Response,
  onListen: () => void,
) => Server;

/** The minor version of Deno with which that function is tested, and its first such patch. */
const TESTED_VERSION = "2.9.";
const PATCH_MIN = 6;

function findServeConnection(): ServeConnection | undefined {
  const { deno } = Deno.version;
  const patch = parseInt(deno.slice(TESTED_VERSION.length));
  if (!deno.startsWith(TESTED_VERSION) || patch < PATCH_MIN) return undefined;
  return Reflect.get(Deno, Reflect.get(Deno, "internal"))?.serveHttpOnConnection;
}

const serveConnection = findServeConnection();
const ignore = (): void => {};
const onError = (): Response => new Response(null, { status: 500 });

class DenoHttpSocket implements HttpSocket {
  readonly host: string;
  startedCount = 0;
  inFlightCount = 0;
  readonly #connection: Deno.Conn<Deno.NetAddr>;
  readonly #handler: HttpHandler;
  /** The open sockets of its server. */
  readonly #siblings: Set<DenoHttpSocket>;
  #server: Server | undefined;
  #abort: (() => void) | undefined;
  #isEnding = false;

  constructor(
    connection: Deno.Conn<Deno.NetAddr>,
    handler: HttpHandler,
    siblings: Set<DenoHttpSocket>,
  ) {
    this.host = connection.remoteAddr.hostname;
    this.#connection = connection;
    this.#handler = handler;
    this.#siblings = siblings.add(this);
  }

  async serve(): Promise<void> {
    if (this.#isEnding) return;
    const remote = formatAddress(this.#connection.remoteAddr);
    const address = (withPort = false) => withPort ? remote : this.host;
    // Other requests may share an HTTP/2 connection.
    const disconnect = () => void (this.inFlightCount === 1 && this.close());
    const respond = (request: Request, { completed }: HttpDelivery) => {
      const responding = this.#handler(request, address, { completed, disconnect });
      const end = () => this.#endRequest(responding);
      this.startedCount++;
      this.inFlightCount++;
      completed.then(end, end);
      return responding;
    };
    try {
      // A TLS connection has no such option. The runtime sets TCP_NODELAY, as for `Deno.serve`.
      (this.#connection as Partial<Deno.TcpConn>).setKeepAlive?.(true);
      // A real signal would turn an error of its listener into an uncaught exception.
      const signal = { addEventListener: (_: string, abort: () => void) => this.#abort = abort };
      this.#server = serveConnection!(this.#connection, signal, respond, onError, ignore);
      await this.#server.finished;
      this.#abort = ignore;
    } catch {
      // The client has broken the connection or the protocol.
    }
    this.close();
    // After an error, only this frees the runtime's resource.
    await this.#server?.shutdown().catch(ignore);
  }

  #endRequest(responding: Responding): void {
    this.inFlightCount--;
    // The runtime drops the response for a closed connection without cancelling its stream.
    if (this.#isEnding) {
      Promise.resolve(responding).then(({ body }) => body?.cancel()).catch(ignore);
    }
  }

  close(): void {
    this.#siblings.delete(this);
    this.#isEnding = true;
    try {
      if (this.#abort === undefined) this.#connection.close();
      else this.#abort();
    } catch {
      // The connection has closed, or is shutting down.
    }
  }

  /** Closes the connection after the requests in flight. */
  async shutdown(): Promise<void> {
    if (this.#server === undefined) return this.close();
    this.#isEnding = true;
    await this.#server.shutdown().catch(ignore);
  }
}

/** Starts a server. `finished` rejects if it cannot accept a connection. Throws if it cannot bind. */
export function startServer(
  options: ListenOptions,
  handler: HttpHandler,
  onSocket: (socket: HttpSocket) => void = (socket) => void socket.serve(),
): Server {
  if (serveConnection === undefined) return startUncounted(options, handler);
  const listener = "cert" in options
    ? Deno.listenTls({ ...options, alpnProtocols: ["h2", "http/1.1"] })
    : Deno.listen(options);
  const sockets = new Set<DenoHttpSocket>();
  let isListening = true;
  const accept = async () => {
    using _ = listener;
    try {
      for (;;) {
        onSocket(
          new DenoHttpSocket(await acceptLive<Deno.Conn<Deno.NetAddr>>(listener), handler, sockets),
        );
      }
    } catch (cause) {
      if (isListening) throw cause;
    }
  };
  const finished = accept();
  return {
    addr: listener.addr,
    finished,
    async shutdown() {
      isListening = false;
      listener[Symbol.dispose]();
      await finished.catch(ignore);
      await Promise.all([...sockets].map((socket) => socket.shutdown()));
    },
  };
}

function startUncounted(options: ListenOptions, handler: HttpHandler): Server {
  return Deno.serve({ ...options, onListen: ignore, onError }, (request, info) => {
    // The address is looked up lazily, because the lookup costs as much as a small response.
    const address = (withPort = false) =>
      withPort ? formatAddress(info.remoteAddr) : info.remoteAddr.hostname;
    return handler(request, address, info);
  });
}
