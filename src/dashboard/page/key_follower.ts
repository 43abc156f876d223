/// <reference lib="dom" />
// Model of the open key. It polls for the key's own changes, whatever the list shows, and reads the
// key again after a change or a failure.

import type { KeyFields } from "../../client/encoding/key.ts";
import { type KeyChange, pollChanges } from "./change_poll.ts";
import { errorText, waitUntilVisible } from "./client.ts";
import { findPauseMs, isRecent, pause, REFRESH_MS } from "./pacing.ts";
import { readKey, type Shown } from "./read_key.ts";
import { encodeKey64, findTtlLeftMs } from "./values.ts";

export class KeyFollower {
  /** The key's record. It is undefined until it has been read, and while the key is gone. */
  shown: Shown | undefined;
  isGone = false;
  /** The reason why the last read failed, or "". */
  error = "";
  readonly #name: KeyFields;
  readonly #onChange: () => void;
  readonly #closed = new AbortController();
  #cursor: string | undefined;
  #lastChange: KeyChange | undefined;
  #isReadDue = true;
  #readsBegun = 0;
  /** Time from which the value may be read again. */
  #nextReadMs = 0;
  /** Time at which the node last responded about the key. */
  #checkedMs = performance.now();

  constructor(name: KeyFields, onChange: () => void) {
    this.#name = name;
    this.#onChange = onChange;
    this.#follow();
  }

  get isLive(): boolean {
    return this.error === "" && isRecent(this.#checkedMs);
  }

  /** The change that removed the key, if a poll has seen it. */
  get fate(): "has expired" | "was evicted" | "was deleted" | undefined {
    const { event = "put", evicted } = this.#lastChange ?? {};
    if (event === "put") return undefined;
    return evicted ? "was evicted" : event === "expire" ? "has expired" : "was deleted";
  }

  close(): void {
    this.#closed.abort();
  }

  /** Reads the key now. It never rejects. A record that `isOutdated` is hidden during the read. */
  async read({ isOutdated = false } = {}): Promise<void> {
    if (isOutdated) [this.shown, this.isGone] = [undefined, false];
    const turn = ++this.#readsBegun;
    this.#isReadDue = false;
    try {
      const found = await readKey(this.#name, this.#closed.signal);
      // The read that follows a save can overtake an earlier one.
      if (turn !== this.#readsBegun) return;
      this.shown = found;
      this.isGone = found === undefined;
      this.error = "";
      this.#checkedMs = performance.now();
      this.#nextReadMs = this.#checkedMs + findPauseMs(found?.bytes.length ?? 0);
    } catch (error) {
      if (turn !== this.#readsBegun) return;
      this.error = errorText(error);
      this.#isReadDue = true;
    }
    this.#onChange();
  }

  async #follow(): Promise<void> {
    const { signal } = this.#closed;
    for (; !signal.aborted; await pause(REFRESH_MS)) {
      await waitUntilVisible(signal);
      // Without a poll, only a read can tell whether the key has changed.
      if (!await this.#poll()) this.#isReadDue = true;
      // The renewal of a lease is not a change.
      if (this.shown && findTtlLeftMs(this.shown.record) === 0) this.#isReadDue = true;
      // A key that is gone has no value to download.
      const mayRead = performance.now() >= this.#nextReadMs || this.fate !== undefined;
      if (this.#isReadDue && mayRead) await this.read();
      else this.#onChange();
    }
  }

  /** Notes the key's changes, and returns whether its partition could report them. */
  async #poll(): Promise<boolean> {
    const key = { key64: encodeKey64(this.#name) };
    const poll = await pollChanges(key, this.#cursor, this.#closed.signal).catch(() => {});
    if (poll === undefined || poll.partitionCount === 0) return false;
    this.#cursor = poll.cursor;
    this.#checkedMs = performance.now();
    if (poll.hasGap || poll.changes.length > 0) {
      this.#lastChange = poll.hasGap ? undefined : poll.changes.at(-1);
      this.#isReadDue = true;
    }
    return true;
  }
}
