// One stream of a partition's copy: makes block after block as the client reads them, and takes only a small part of
// the event loop's time. Owns the pace; does not know what the blocks hold.

import { type Block, BlockType, encodeBlock } from "../../backup/mod.ts";
import type { Clock, Log } from "../../platform/ports.ts";

/** Pause for each ms of work, ms: a copy takes a tenth of the event loop at most while clients want something, */
const PAUSE_RATIO = 9;
/** and half of it otherwise. */
const PAUSE_RATIO_IDLE = 1;
/** Shorter pauses are added up. */
const PAUSE_MS_MIN = 1;
/** After this many steps without a pause, other work that is ready goes first. */
const STEPS_AT_ONCE = 8;

/** A pause after the first `Items` block. A client that cannot read the block hangs up meanwhile. */
export interface Probe {
  readonly pauseMs: number;
  onHangUp(): void;
}

export class CopyStream {
  readonly stream: ReadableStream<Uint8Array>;
  readonly #clock: Clock;
  readonly #log: Log;
  readonly #blocks: Generator<Block | undefined, void>;
  readonly #onEnd: (isWhole: boolean) => void;
  readonly #isBusy: () => boolean;
  #controller: ReadableStreamDefaultController<Uint8Array> | undefined;
  #owedMs = 0;
  #steps = 0;
  #over = false;
  #probe: Probe | undefined;
  /** Whether the probe's block is the last one that was sent. */
  #isProbing = false;
  /** Monotonic time at which the client last read something. */
  takenMs: number;

  /**
   * `isBusy`: whether clients ask for anything else. `onEnd` runs once, when no more blocks will be asked for; it is told
   * whether all were taken.
   */
  constructor(
    clock: Clock,
    log: Log,
    blocks: Generator<Block | undefined, void>,
    isBusy: () => boolean,
    onEnd: (isWhole: boolean) => void,
    probe?: Probe,
  ) {
    this.#probe = probe;
    this.#isBusy = isBusy;
    this.#clock = clock;
    this.#log = log;
    this.#blocks = blocks;
    this.#onEnd = onEnd;
    this.takenMs = clock.monotonicMs();
    // No block is made before the connection asks for it.
    this.stream = new ReadableStream({
      start: (controller) => void (this.#controller = controller),
      pull: (controller) => this.#pull(controller),
      cancel: () => {
        if (this.#isProbing) probe?.onHangUp();
        this.#end(false);
      },
    }, { highWaterMark: 0 });
  }

  /** Ends it early; the client sees a broken answer. */
  cut(reason: string): void {
    if (this.#over) return;
    this.#controller?.error(new Error(reason));
    this.#end(false);
  }

  async #pull(controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> {
    try {
      const block = await this.#next();
      if (this.#over) return;
      this.takenMs = this.#clock.monotonicMs();
      this.#isProbing = this.#probe !== undefined && block?.type === BlockType.Items;
      if (this.#isProbing) {
        this.#owedMs += this.#probe!.pauseMs;
        this.#probe = undefined;
      }
      if (block !== undefined) return controller.enqueue(encodeBlock(block));
      controller.close();
      this.#end(true);
    } catch (error) {
      this.#log.log("error", "copy of a partition failed", { error: String(error) });
      this.cut("the copy failed");
    }
  }

  /** The next block; undefined at the end. */
  async #next(): Promise<Block | undefined> {
    for (;;) {
      await this.#pause();
      if (this.#over) return undefined;
      const startedMs = this.#clock.monotonicMs();
      const { done, value } = this.#blocks.next();
      this.takenMs = this.#clock.monotonicMs();
      this.#owedMs += (this.takenMs - startedMs) *
        (this.#isBusy() ? PAUSE_RATIO : PAUSE_RATIO_IDLE);
      if (done) return undefined;
      if (value !== undefined) return value;
    }
  }

  #pause(): Promise<void> | void {
    const delayMs = this.#owedMs;
    if (delayMs < PAUSE_MS_MIN) {
      if (++this.#steps % STEPS_AT_ONCE !== 0) return;
      return new Promise((resolve) => this.#clock.defer(resolve));
    }
    this.#owedMs = 0;
    return new Promise((resolve) => this.#clock.setTimer(delayMs, resolve));
  }

  #end(isWhole: boolean): void {
    if (this.#over) return;
    this.#over = true;
    this.#onEnd(isWhole);
  }
}
