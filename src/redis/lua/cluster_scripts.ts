// The scripts that EVALSHA can run. As in Redis, scripts from SCRIPT LOAD and scripts from EVAL
// have separate caches, because a client that loads a script once may never send it again.
//
// SCRIPT LOAD and SCRIPT FLUSH go to all nodes. A node that starts copies the loaded scripts from
// its peers (`peer_state.ts`). A node that still lacks a script, for example because EVAL
// brought the script to another node, fetches it when a client asks for it.

import type { PeerQueries } from "../peer_queries.ts";
import type { Script } from "./engine.ts";
import { type Owner, ScriptCache, type ScriptCacheOptions } from "./script_cache.ts";

const DIGEST = /^[0-9a-f]{40}$/i;

/** Number of scripts that a starting node fetches concurrently. */
const COPIES_IN_FLIGHT_MAX = 16;

type Claims = ReturnType<ScriptCache["listClaims"]>;

interface LoadQuery {
  readonly loadScript: string;
  readonly owner: Owner;
}

interface FlushQuery {
  readonly flushScripts: "all" | "own";
  readonly owner: Owner;
}

interface FoundScript {
  readonly text: string;
  readonly isLoaded: boolean;
}

export class ClusterScripts {
  readonly #loaded: ScriptCache;
  readonly #evaluated: ScriptCache;
  readonly #peers: PeerQueries | undefined;
  /** The fetches in flight by digest. After a restart, all connections miss the same scripts. */
  readonly #fetches = new Map<string, Promise<void>>();
  #flushCount = 0;

  constructor(options: ScriptCacheOptions, peers: PeerQueries | undefined) {
    this.#loaded = new ScriptCache(options);
    this.#evaluated = new ScriptCache(options);
    this.#peers = peers;
    peers?.on("loadScript", (query: LoadQuery) => void this.#loadHere(query));
    peers?.on("flushScripts", (query: FlushQuery) => this.#flushHere(query));
    peers?.on("listScripts", (): Claims => this.#loaded.listClaims());
    peers?.on("script", ({ script: digest }: { script: string }): FoundScript | undefined => {
      const script = this.peek(digest);
      return script && { text: script.text, isLoaded: script === this.#loaded.peek(digest) };
    });
  }

  /** Returns a script of this node without claiming it. */
  peek(digest: string): Script | undefined {
    return this.#loaded.peek(digest) ?? this.#evaluated.peek(digest);
  }

  /** Returns a script of this node, which `owner` claims. */
  use(digest: string, owner: Owner): Script | undefined {
    return this.#loaded.use(digest, owner) ?? this.#evaluated.use(digest, owner);
  }

  /** Caches a script from EVAL on this node. */
  add(text: string, owner: Owner): Script {
    return this.#evaluated.add(text, owner);
  }

  /** Caches a script from SCRIPT LOAD on all reachable nodes. */
  async load(text: string, owner: Owner): Promise<Script> {
    const query: LoadQuery = { loadScript: text, owner };
    const script = this.#loadHere(query);
    await this.#peers?.ask(query);
    return script;
  }

  #loadHere({ loadScript: text, owner }: LoadQuery): Script {
    return this.#loaded.add(text, owner);
  }

  /** Drops all scripts, or those that only `owner` claims, on all reachable nodes. */
  async flush(which: "all" | "own", owner: Owner): Promise<void> {
    const query: FlushQuery = { flushScripts: which, owner };
    this.#flushHere(query);
    await this.#peers?.ask(query);
  }

  #flushHere({ flushScripts: which, owner }: FlushQuery): void {
    this.#flushCount++;
    for (const cache of [this.#loaded, this.#evaluated]) {
      if (which === "all") cache.flushAll();
      else cache.flush(owner);
    }
  }

  /**
   * Copies the peers' loaded scripts, with the claims on them. Returns the number of peers whose
   * scripts this node now has.
   */
  async copyLoaded(): Promise<number> {
    const flushCount = this.#flushCount;
    const copy = async (digest: string, owner: Owner): Promise<boolean> => {
      const query = { script: digest };
      const found = this.peek(digest) ??
        await this.#peers!.find<FoundScript>(query, { includesReadReplicas: true });
      // A list from before a flush must not bring the scripts back.
      if (found === undefined || flushCount !== this.#flushCount) return false;
      this.#loaded.add(found.text, owner);
      return true;
    };
    const lists = await this.#peers?.gather<Claims>({ listScripts: true }) ?? [];
    for (const { owner, digests } of lists.flat()) {
      for (let at = 0; at < digests.length; at += COPIES_IN_FLIGHT_MAX) {
        const piece = digests.slice(at, at + COPIES_IN_FLIGHT_MAX);
        const copied = await Promise.all(piece.map((digest) => copy(digest, owner)));
        if (copied.includes(false)) return 0;
      }
    }
    return lists.length;
  }

  /** Copies a script from a peer, if any has it. Returns undefined if there is nothing to fetch. */
  fetch(digest: string, owner: Owner): Promise<void> | undefined {
    if (this.peek(digest) !== undefined || !DIGEST.test(digest)) return undefined;
    const fetching = this.#fetches.get(digest) ??
      this.#peers?.find<FoundScript>({ script: digest }).then((found) => {
        this.#fetches.delete(digest);
        if (found === undefined) return;
        (found.isLoaded ? this.#loaded : this.#evaluated).add(found.text, owner);
      });
    if (fetching !== undefined) this.#fetches.set(digest, fetching);
    return fetching;
  }
}
