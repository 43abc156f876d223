// The connection limit that all listeners share, and the file descriptors reserved for storage.
//
// The limit is the process's own limit on descriptors, less a reserve. It is probed instead of
// counted, because `Deno.serve` does not report its connections. The reserve is held open, and is
// released when storage needs it or the HTTP server runs out. Until it is whole again, no listener
// accepts a client.

/** The reserve: segments, snapshots in transit, links to peers, and modules that load late. */
const COUNT = 32;
const RETRY_MS = 250;
/** The descriptors beside the reserve that Redis clients leave to storage, peers and HTTP probes. */
const CLIENT_HEADROOM = 16;
/** The descriptors of the released reserve that peers leave to storage. */
const PEER_HEADROOM = 16;
/** The number of clients that one successful probe admits, which keeps accepting cheap. */
const CLIENTS_PER_PROBE = 16;

/** Decides whether a listener may keep the connection that it has just accepted. */
export interface ConnectionLimit {
  admits(): boolean;
  /** What a rejected connection is told, where the protocol allows it. */
  readonly rejection?: Uint8Array;
}

export class SpareFiles {
  /** Something that may be opened any number of times: a folder. */
  readonly #path: string;
  #files: Deno.FsFile[] = [];
  #timer: ReturnType<typeof setTimeout> | undefined;
  #closed = false;
  /** The number of clients that may be admitted before the next probe. */
  #credit = 0;

  constructor(path: string) {
    this.#path = path;
    this.#take();
  }

  /** Whether they are kept back now: there is room for connections, too. */
  get areThere(): boolean {
    return this.#files.length > 0;
  }

  /** Returns whether a client that was just accepted leaves enough descriptors. */
  admitsClient(): boolean {
    if (!this.areThere && !this.#closed) this.#take();
    if (!this.areThere) return false;
    if (this.#credit === 0) {
      const free = this.#countFree(CLIENT_HEADROOM + CLIENTS_PER_PROBE - 1);
      this.#credit = Math.max(0, free - CLIENT_HEADROOM + 1);
    }
    if (this.#credit === 0) return false;
    this.#credit--;
    return true;
  }

  /** Returns the same for a peer, which may use a part of the reserve. */
  admitsPeer(): boolean {
    if (this.#countFree(PEER_HEADROOM) === PEER_HEADROOM) return true;
    return this.release();
  }

  /** Counts the descriptors that can be opened now, up to `countMax`. */
  #countFree(countMax: number): number {
    const files: Deno.FsFile[] = [];
    try {
      while (files.length < countMax) files.push(Deno.openSync(this.#path));
    } catch (cause) {
      // Any other failure says nothing about descriptors, and must not lock everybody out.
      if (!/too many open files/i.test(String(cause))) return countMax;
    } finally {
      for (const file of files) file.close();
    }
    return files.length;
  }

  #take(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    try {
      while (this.#files.length < COUNT) this.#files.push(Deno.openSync(this.#path));
    } catch {
      this.release();
    }
  }

  /** Gives them up until there is room for all again; false if they were given up already. */
  release(): boolean {
    const held = this.#files;
    this.#files = [];
    this.#credit = 0;
    for (const file of held) file.close();
    if (this.#timer === undefined && !this.#closed) {
      const timer = setTimeout(() => this.#take(), RETRY_MS);
      Deno.unrefTimer(timer);
      this.#timer = timer;
    }
    return held.length > 0;
  }

  close(): void {
    this.#closed = true;
    this.release();
    clearTimeout(this.#timer);
  }
}
