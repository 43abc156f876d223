// One request's claim on the CPU window and the upload budget of its node's gate.

import { Cost } from "./cost.ts";
import type { Cohort, CpuWindow } from "./cpu_window.ts";
import type { Upload, UploadBudget, UploadShare } from "./upload_budget.ts";

export interface Resources {
  readonly window: CpuWindow;
  readonly uploads: UploadBudget;
  /** Callback for when a request starts. */
  onEnter(cost: number): void;
  /** Callback for when a request may have made room for others. */
  onRelease(): void;
}

/** A permit must be ended with `finish` or `release`. Further calls of either have no effect. */
export class Permit {
  /** Time for which the request has waited at the gate. It counts toward the timeout. */
  waitedMs = 0;
  /** Whether the request consists of several Redis commands. */
  isPipeline = false;
  /** Whether the request is an open Redis transaction. */
  isTransaction = false;
  /** Number of rounds of replication that the request may take. */
  readonly rounds: number;
  readonly #resources: Resources;
  #cohort: Cohort | undefined;
  #cost = 0;
  /** Size at which the request counts while it is not an upload. */
  #shortBytes = 0;
  #upload: Upload | undefined;

  constructor(resources: Resources, rounds: number) {
    this.rounds = rounds;
    this.#resources = resources;
  }

  /** Whether the request has a share of the upload budget. */
  get isUpload(): boolean {
    return this.#upload !== undefined;
  }

  /** Counts a short request. Returns false instead if it needs a share of the upload budget. */
  tryHold(sizeBytes: number): boolean {
    const isHeld = sizeBytes === this.#shortBytes ||
      this.#resources.uploads.tryResizeShort(this.#shortBytes, sizeBytes);
    if (isHeld) this.#shortBytes = sizeBytes;
    return isHeld;
  }

  /** Takes a share of the upload budget, whether or not there is room. */
  reserve(sizeBytes: number): void {
    this.tryHold(0);
    this.#upload = this.#resources.uploads.enter(sizeBytes, this.isTransaction);
  }

  /** The share in which a large request that has arrived waits to be executed, if it does. */
  get pendingShare(): UploadShare | undefined {
    return this.#upload?.stage === "arrived" ? this.#upload.share : undefined;
  }

  /**
   * Records how much has been read of a large request, whose size is at least `sizeBytes`. Returns
   * a promise if no more may be read yet.
   */
  recordProgress(receivedBytes: number, sizeBytes: number): Promise<void> | undefined {
    return this.#upload && this.#resources.uploads.advance(this.#upload, receivedBytes, sizeBytes);
  }

  /** Counts a large request that has arrived as executing, whether or not there is room. */
  startUpload(): void {
    if (this.#upload !== undefined) this.#resources.uploads.start(this.#upload);
  }

  /** Records that the whole request has been read. */
  receive(sizeBytes: number): void {
    if (this.#upload !== undefined) this.#resources.uploads.receive(this.#upload, sizeBytes);
  }

  /** Returns whether the request, at this cost, shares a log entry with many others. */
  isBatched(cost: number): boolean {
    return this.isPipeline || cost <= Cost.request;
  }

  /** Takes a place in the window, whether or not there is room. */
  enter(cost: number): void {
    this.#cost = cost;
    this.#cohort = this.#resources.window.enter(cost, this.isBatched(cost), this.isPipeline);
    this.#resources.onEnter(cost);
    this.startUpload();
  }

  /** Whether the request's upload keeps further ones of its size from being read. */
  get fillsShare(): boolean {
    return this.#upload?.share.mayRead === false;
  }

  /**
   * Releases the claim of a request that has its response. With `keepsUpload`, an incomplete upload
   * continues, such as the upload of a transaction whose commands arrive one by one.
   */
  finish(keepsUpload = false): void {
    if (this.#cohort !== undefined) {
      const isLargeValue = this.rounds === 1 && !this.isBatched(this.#cost);
      this.#resources.window.finish(this.#cohort, this.#cost, this.rounds, isLargeValue);
      if (this.isPipeline) this.#resources.window.finishPipeline(this.#cohort, this.#cost);
    }
    this.#cohort = undefined;
    if (keepsUpload && (this.#upload?.stage ?? "arriving") === "arriving") {
      this.#resources.onRelease();
    } else this.release();
  }

  /** Ends the claim of a request that now waits for something else, such as a leader or a lock. */
  release(): void {
    if (this.#upload !== undefined) this.#resources.uploads.release(this.#upload);
    this.#upload = undefined;
    this.tryHold(0);
    this.leaveWindow();
  }

  /** Ends only the claim on CPU time. */
  leaveWindow(): void {
    if (this.#cohort !== undefined) this.#resources.window.release(this.#cohort, this.#cost);
    this.#cohort = undefined;
    this.#resources.onRelease();
  }
}
