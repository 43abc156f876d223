// In-memory network for tests. A connection delivers bytes in the chunks in which they were
// written.

import type { Address, Connection, Listener, Network } from "../../src/platform/ports.ts";

class End implements Connection {
  readonly remote: Address;
  peer: End | undefined;
  readonly #chunks: Uint8Array[] = [];
  #isClosed = false;
  #wake: (() => void) | undefined;
  /** Promise that blocks the peer's writes while it is set. */
  stalled: Promise<void> | undefined;

  constructor(remote: Address) {
    this.remote = remote;
  }

  async read(into: Uint8Array): Promise<number | null> {
    while (this.#chunks.length === 0) {
      if (this.#isClosed) return null;
      await new Promise<void>((resolve) => this.#wake = resolve);
    }
    const [chunk] = this.#chunks;
    const taken = chunk.subarray(0, into.length);
    into.set(taken);
    if (taken.length === chunk.length) this.#chunks.shift();
    else this.#chunks[0] = chunk.subarray(taken.length);
    return taken.length;
  }

  async write(bytes: Uint8Array): Promise<void> {
    const { peer } = this;
    if (peer?.stalled !== undefined) await peer.stalled;
    if (this.#isClosed || peer === undefined) throw new Error("connection closed");
    peer.#chunks.push(bytes.slice());
    peer.#wake?.();
  }

  close(): void {
    for (const end of [this, this.peer]) {
      if (end === undefined) continue;
      end.#isClosed = true;
      end.#wake?.();
    }
  }
}

export class MemoryNetwork implements Network {
  readonly #listeners = new Map<Address, (connection: Connection) => void>();

  listen(address: Address, onConnection: (connection: Connection) => void): Promise<Listener> {
    if (this.#listeners.has(address)) {
      return Promise.reject(new Error(`Cannot listen on ${address}: address in use`));
    }
    this.#listeners.set(address, onConnection);
    return Promise.resolve({ address, close: () => void this.#listeners.delete(address) });
  }

  dial(address: Address): Promise<Connection> {
    const accept = this.#listeners.get(address);
    if (accept === undefined) return Promise.reject(new Error(`Cannot reach ${address}: refused`));
    const [near, far] = [new End(address), new End("client:1")];
    near.peer = far;
    far.peer = near;
    accept(far);
    return Promise.resolve(near);
  }

  /** Simulates a client that stops reading until the returned function is called. */
  static stall(connection: Connection): () => void {
    const end = connection as End;
    const { promise, resolve } = Promise.withResolvers<void>();
    end.stalled = promise;
    return () => {
      end.stalled = undefined;
      resolve();
    };
  }
}
