// Takes the commands of one connection through the node's admission gate
// (`node/admission/gate.ts`). Redis clients name no timeout and rarely retry, so they are never
// rejected. They wait instead, and their sockets fill up.
//
// The commands that a transaction queues count as one upload, which is complete with `EXEC`.

import { REDIS_QUEUED_SIZE_BYTES_MAX } from "../../base/limits.ts";
import { Cost, estimateCost } from "../../node/admission/cost.ts";
import type { AdmissionGate, Waiter } from "../../node/admission/gate.ts";
import type { Permit } from "../../node/admission/permit.ts";
import type { CommandClient, CommandTable } from "../commands/command.ts";
import type { Request } from "../protocol/request_parser.ts";

/** Number of probes that pass the gate together. */
const PROBES_MAX = 8;

/** Returns the size of the words of requests. */
export function measureRequests(requests: readonly Request[]): number {
  let sizeBytes = 0;
  for (const { words } of requests) for (const word of words) sizeBytes += word.length;
  return sizeBytes;
}

export class ConnectionAdmission {
  readonly #gate: AdmissionGate;
  readonly #commands: CommandTable;
  readonly #client: CommandClient;
  /** The connection runs one group of requests at a time, so they all use one permit. */
  readonly #permit: Permit;

  constructor(gate: AdmissionGate, commands: CommandTable, client: CommandClient) {
    this.#gate = gate;
    this.#commands = commands;
    this.#client = client;
    this.#permit = gate.createPermit(Cost.call);
  }

  /**
   * Returns a promise if the rest of a request, which has announced `sizeBytes` so far, must not be
   * read yet. `receivedBytes` of it have arrived.
   */
  awaitMemory(sizeBytes: number, receivedBytes: number): Promise<void> | undefined {
    const queuedBytes = this.#queuedBytes;
    const uploadBytes = queuedBytes + sizeBytes;
    if (this.isUploading) {
      return this.#permit.recordProgress(queuedBytes + receivedBytes, uploadBytes);
    }
    if (this.#permit.tryHold(uploadBytes)) return undefined;
    this.#permit.isTransaction = this.#client.transaction !== undefined;
    return this.#wait({ cost: 0, isWrite: true, uploadBytes });
  }

  get #queuedBytes(): number {
    return Math.min(this.#client.transaction?.sizeBytes ?? 0, REDIS_QUEUED_SIZE_BYTES_MAX);
  }

  /** Whether the client may pause between the commands of a transaction, because nobody waits. */
  get mayIdle(): boolean {
    return this.#client.transaction !== undefined &&
      !(this.#permit.fillsShare && this.#gate.isShortOfMemory);
  }

  /** Number of requests that may run together. An upload has had its turn as a whole. */
  get partSize(): number {
    return this.isUploading ? Infinity : this.#gate.partSize;
  }

  /** Whether the connection holds a share of the upload budget. */
  get isUploading(): boolean {
    return this.#permit.isUpload;
  }

  /**
   * Returns the position of the first request that would consume a job, or -1. A transaction that
   * is open counts as coming first.
   */
  findConsumer(requests: readonly Request[], { transaction }: CommandClient): number {
    if (transaction?.queued.some(({ command }) => command.consumes)) return 0;
    return requests.findIndex(({ words }) => this.#commands.peek(words)?.consumes);
  }

  /** Admits the requests if they need not wait, and returns whether it did. */
  tryEnter(requests: readonly Request[]): boolean {
    const { cost, isWrite } = this.#assess(requests);
    return this.#gate.tryEnter(this.#permit, cost, isWrite) ||
      requests.length <= PROBES_MAX && requests.every((request) => this.#isProbe(request));
  }

  /**
   * Resolves with the number of leading requests that are admitted. Parts may shrink during the
   * wait, and a whole queue of the earlier size would exceed the commands' deadlines.
   */
  async enter(requests: readonly Request[]): Promise<number> {
    let count = requests.length;
    const demand = this.#assess(requests);
    const cut = () => {
      count = Math.min(count, this.partSize);
      return count < requests.length ? this.#assess(requests.slice(0, count)).cost : demand.cost;
    };
    await this.#wait({ ...demand, cut });
    return count;
  }

  #assess(requests: readonly Request[]): Pick<Waiter, "cost" | "isWrite"> {
    const sizeBytes = measureRequests(requests);
    this.#permit.isPipeline = requests.length > 1;
    if (this.isUploading && !this.#onlyQueue(requests)) {
      this.#permit.receive(this.#queuedBytes + sizeBytes);
    }
    // A large request has had its turn for memory, and frees that memory soonest by running.
    const isWrite = this.#gate.isDelayingWrites && !this.#permit.isUpload &&
      requests.some((request) => this.#mayStore(request));
    return {
      cost: estimateCost(Cost.call, sizeBytes) + (requests.length - 1) * Cost.call,
      isWrite,
    };
  }

  #onlyQueue(requests: readonly Request[]): boolean {
    return this.#client.transaction !== undefined &&
      requests.every(({ words }) => this.#commands.peek(words)?.name !== "exec");
  }

  #mayStore({ words }: Request): boolean {
    const command = this.#commands.peek(words);
    return command !== undefined && (command.mayWrite ?? command.flags.includes("denyoom"));
  }

  /** An unknown command counts as a probe, because clients try newer ones when they connect. */
  #isProbe({ words }: Request): boolean {
    const command = this.#commands.peek(words);
    return command === undefined || command.isProbe === true;
  }

  #wait(demand: Pick<Waiter, "cost" | "isWrite" | "uploadBytes" | "cut">): Promise<void> {
    return new Promise((start) =>
      this.#gate.wait({ ...demand, permit: this.#permit, flow: this, start })
    );
  }

  /** Records that the requests have their replies. */
  finish(): void {
    this.#permit.finish(this.#client.transaction !== undefined);
  }

  /** Gives up the CPU time of requests that wait for the memory of their replies. */
  pause(): void {
    this.#permit.leaveWindow();
  }

  /** Gives up the place of requests that block or run for long, or whose connection has ended. */
  release(): void {
    this.#permit.release();
  }
}
