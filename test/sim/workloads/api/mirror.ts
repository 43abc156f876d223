// A program that mirrors one group of keys as the SDK's documentation recommends. It lists the keys,
// follows the changes from the list's cursor by watching or polling, and lists again after an error.
// Changes must arrive in order, and the mirror must finally equal a fresh list.

import { type Kv, PontoonError } from "../../../../src/client/mod.ts";
import type { Change, Entry } from "../../../../src/client/types.ts";
import { connectSdk, type Environment } from "./environment.ts";
import { endRound } from "./rounds/round.ts";

const PAUSE_MS = 150;
const CATCH_UP_MS_MAX = 8000;

export class Mirror {
  readonly #stop = new AbortController();
  #kv: Kv | undefined;
  /** Revisions by key. */
  #held = new Map<string, number>();
  /** Revision of the last change that was delivered for each partition since the last list. */
  readonly #delivered = new Map<number, number>();
  readonly #ended: Promise<void>;

  constructor(
    readonly env: Environment,
    readonly prefix: string,
    readonly polls: boolean,
    onError: (error: unknown) => void,
  ) {
    this.#ended = this.#run().catch(onError);
  }

  /** Returns the revision of `key` that the mirror holds, or 0. */
  getRevision(key: string): number {
    return this.#held.get(key) ?? 0;
  }

  #pause(): Promise<void> {
    return this.env.sleep(PAUSE_MS);
  }

  async #run(): Promise<void> {
    const { note } = this.env;
    const { prefix } = this;
    const { signal } = this.#stop;
    for (; !signal.aborted; await this.#pause()) {
      let cursorMs = Date.now();
      try {
        const kv = this.#kv ??= await connectSdk(this.env);
        if (kv === undefined) continue;
        this.#delivered.clear();
        const list = kv.list({ prefix }, { signal, pageSize: 2 });
        this.#held = toRevisions(await Array.fromAsync(list));
        note("mirror", `${prefix} listed ${[...this.#held]}`);
        let after = list.watchCursor;
        for (; this.polls && !signal.aborted; await this.#pause()) {
          const polledMs = Date.now();
          const { changes, cursor } = await kv.changes({ prefix }, { after, signal });
          cursorMs = polledMs;
          for (const change of changes) this.#take(change);
          after = cursor;
        }
        if (signal.aborted) return;
        for await (const event of kv.watch({ prefix }, { after, signal })) {
          if (event.type !== "progress") this.#take(event);
        }
      } catch (error) {
        if (!(error instanceof PontoonError || signal.aborted)) throw error;
        note("mirror", `${prefix} ${error}`);
        if (!signal.aborted) endRound(this.env, error, { cursorAgeMs: Date.now() - cursorMs });
      }
    }
  }

  #take({ type, key, revision, partition }: Change): void {
    const last = this.#delivered.get(partition) ?? 0;
    if (revision < last) throw new Error(`A change of ${key} at ${revision} follows ${last}`);
    this.#delivered.set(partition, revision);
    this.env.note("mirror", `${type} ${key} ${revision}`);
    if (type === "put") this.#held.set(key as string, revision);
    else this.#held.delete(key as string);
  }

  /**
   * Waits for the mirror to catch up after the last write, and throws if it does not.
   *
   * @param stallMs time for which a shrunk limit may stall a watch
   */
  async conclude(stallMs: number): Promise<void> {
    const text = (held: Map<string, number>) => String([...held].sort());
    let listed: string | undefined;
    const waitMsMax = Math.max(CATCH_UP_MS_MAX, this.polls ? 0 : stallMs);
    for (let waitedMs = 0; waitedMs < waitMsMax; waitedMs += PAUSE_MS) {
      const list = this.#kv?.list({ prefix: this.prefix });
      listed = list && text(toRevisions(await Array.fromAsync(list)));
      if (listed === text(this.#held)) {
        this.#stop.abort();
        await this.#ended;
        return await this.#kv!.close();
      }
      await this.#pause();
    }
    const how = this.polls ? "changes()" : "watch()";
    throw new Error(
      `A mirror of ${this.prefix} by ${how} holds ${text(this.#held)}, not ${listed}`,
    );
  }
}

function toRevisions(entries: readonly Entry[]): Map<string, number> {
  return new Map(entries.map(({ key, revision }) => [key as string, revision]));
}
