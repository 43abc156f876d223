// Decides when a module's node is ready. A node that serves a read is. In a primary/secondary system
// the followers never do, so a follower is ready if it listens while the primary serves.
//
// A system counts as primary/secondary once exactly one node has served for a while, although all
// were listening. The followers of another system only need a moment to catch up.

export interface NodeProbes {
  /** Returns whether the node accepts connections. */
  isListening(): Promise<boolean>;
  /** Returns whether the node serves a read. */
  serves(): Promise<boolean>;
}

/** Time for which only one node must serve before the others count as its followers. */
const PRIMARY_ONLY_MS = 3000;
/** Age after which a node's last read is repeated before it counts. */
const FRESH_MS = 500;

export class Readiness {
  readonly #nodes: readonly NodeProbes[];
  readonly #now: () => number;
  /** The last read of each node. */
  readonly #reads: { serves: boolean; atMs: number; isRepeating?: boolean }[];
  #aloneSinceMs = Infinity;
  /** Whether only the primary serves. It is decided once, while the system starts. */
  #isPrimaryOnly: boolean | undefined;

  constructor(nodes: readonly NodeProbes[], now: () => number = () => performance.now()) {
    this.#nodes = nodes;
    this.#now = now;
    this.#reads = nodes.map(() => ({ serves: false, atMs: -Infinity }));
  }

  /** Returns whether the node at `index` is ready, given whether it has just served a read. */
  async isReady(index: number, serves: boolean): Promise<boolean> {
    this.#reads[index] = { serves, atMs: this.#now() };
    if (this.#isPrimaryOnly === false) return serves;
    const serving = this.#reads.filter((read) => read.serves && this.#isFresh(read)).length;
    if (serving > 1) this.#isPrimaryOnly ??= false;
    if (serves) return true;
    this.#repeatOldReads();
    if (this.#isPrimaryOnly) return serving > 0 && await this.#nodes[index]!.isListening();
    const listening = await Promise.all(this.#nodes.map((node) => node.isListening()));
    const isAlone = this.#reads.filter((read) => read.serves).length === 1 &&
      listening.every(Boolean);
    this.#aloneSinceMs = isAlone ? Math.min(this.#aloneSinceMs, this.#now()) : Infinity;
    if (this.#now() - this.#aloneSinceMs >= PRIMARY_ONLY_MS) this.#isPrimaryOnly ??= true;
    return false;
  }

  #isFresh({ atMs }: { readonly atMs: number }): boolean {
    return this.#now() - atMs < FRESH_MS;
  }

  /** Repeats the reads that no longer count. It does not wait, because a paused node hangs. */
  #repeatOldReads(): void {
    this.#reads.forEach((read, index) => {
      if (this.#isFresh(read) || read.isRepeating) return;
      read.isRepeating = true;
      this.#nodes[index]!.serves().catch(() => false)
        .then((serves) => this.#reads[index] = { serves, atMs: this.#now() });
    });
  }
}
