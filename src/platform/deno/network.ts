// Implements `Network` over plain TCP with `Deno.listen` and `Deno.connect`.

import type { Address, Connection, Listener, Network } from "../ports.ts";
import type { ConnectionLimit } from "./reserved_fds.ts";
import { Resolver } from "./resolver.ts";
import { sleep } from "./wait.ts";

/**
 * Parses `host:port` and strips the brackets of an IPv6 host. Returns undefined if it is malformed.
 */
export function parseAddress(address: Address): { hostname: string; port: number } | undefined {
  const match = /^(?:\[([0-9a-fA-F:.%]+)\]|([^:[\]]+)):(\d{1,5})$/.exec(address);
  if (match === null) return undefined;
  const port = Number(match[3]);
  if (port > 65535) return undefined;
  return { hostname: match[1] ?? match[2], port };
}

export function formatAddress({ hostname, port }: { hostname: string; port: number }): Address {
  return hostname.includes(":") ? `[${hostname}]:${port}` : `${hostname}:${port}`;
}

/** Works like {@linkcode parseAddress}, but throws if the address is malformed. */
export function parseAddressOrThrow(address: Address): { hostname: string; port: number } {
  const result = parseAddress(address);
  if (result === undefined) throw new Error(`Cannot use address "${address}": expected host:port`);
  return result;
}

/** Accepts the next connection whose client has not reset it, as the checks of load balancers do. */
async function acceptLive(listener: Deno.TcpListener): Promise<Deno.TcpConn> {
  const { ConnectionAborted, ConnectionReset, NotConnected } = Deno.errors;
  for (;;) {
    try {
      return await listener.accept();
    } catch (cause) {
      const kinds = [NotConnected, ConnectionReset, ConnectionAborted];
      // macOS reports EINVAL for the address of such a connection.
      const isReset = kinds.some((kind) => cause instanceof kind) || /os error 22/.test(`${cause}`);
      if (!isReset) throw cause;
    }
  }
}

class DenoConnection implements Connection {
  readonly remote: Address;
  readonly #connection: Deno.TcpConn;

  constructor(connection: Deno.TcpConn) {
    this.#connection = connection;
    this.remote = formatAddress(connection.remoteAddr);
    connection.setNoDelay(true);
    // Otherwise the idle connection of a client whose machine has vanished would never end.
    connection.setKeepAlive(true);
  }

  read(into: Uint8Array): Promise<number | null> {
    return this.#connection.read(into);
  }

  async write(bytes: Uint8Array): Promise<void> {
    let written = await this.#connection.write(bytes);
    while (written < bytes.length) {
      written += await this.#connection.write(bytes.subarray(written));
    }
  }

  close(): void {
    try {
      this.#connection.close();
    } catch {
      // Closing twice is allowed.
    }
  }
}

/** TCP network with an optional limit on accepted connections. */
export class DenoNetwork implements Network {
  readonly #limit: ConnectionLimit | undefined;
  readonly #resolver = new Resolver();

  constructor(limit?: ConnectionLimit) {
    this.#limit = limit;
  }

  // Binding is synchronous in Deno. The interface is asynchronous for other implementations.
  listen(address: Address, onConnection: (connection: Connection) => void): Promise<Listener> {
    let listener: Deno.TcpListener;
    try {
      listener = Deno.listen({ ...parseAddressOrThrow(address), transport: "tcp" });
    } catch (cause) {
      const reason = cause instanceof Error ? cause.message : String(cause);
      return Promise.reject(new Error(`Cannot listen on ${address}: ${reason}`, { cause }));
    }
    const accept = async () => {
      for (;;) {
        let accepted: Deno.TcpConn;
        try {
          accepted = await acceptLive(listener);
        } catch (cause) {
          if (cause instanceof Deno.errors.BadResource) return; // The listener was closed.
          if (cause instanceof Deno.errors.Interrupted) return;
          await sleep(50); // Out of file descriptors.
          continue;
        }
        if (this.#limit?.admits() === false) {
          // The socket's send buffer is empty, so this write does not wait for the client.
          const { rejection } = this.#limit;
          if (rejection !== undefined) await accepted.write(rejection).catch(() => {});
          accepted.close();
          continue;
        }
        try {
          onConnection(new DenoConnection(accepted));
        } catch {
          accepted.close(); // The peer disconnected before the socket options were set.
        }
      }
    };
    accept();
    return Promise.resolve({
      address: formatAddress(listener.addr as Deno.NetAddr),
      close: () => {
        try {
          listener.close();
        } catch {
          // Closing twice is allowed.
        }
      },
    });
  }

  async dial(address: Address, timeoutMs: number): Promise<Connection> {
    try {
      const { hostname, port } = parseAddressOrThrow(address);
      const open = async (host: string, signal: AbortSignal) =>
        new DenoConnection(await Deno.connect({ hostname: host, port, signal }));
      return await this.#resolver.connect(hostname, timeoutMs, open);
    } catch (cause) {
      const reason = cause instanceof Error ? cause.message : String(cause);
      throw new Error(`Cannot reach ${address}: ${reason}`, { cause });
    }
  }
}
