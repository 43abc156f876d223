// The read, execute, write loop of one Redis connection. The socket is not read again until the
// replies are written, which applies backpressure. If a write blocks, the connection keeps reading
// within the node's budget (`input_backlog.ts`). A client that never reads is disconnected.
//
// A command that blocks, runs for long or waits to take a job reads ahead, because nothing
// else detects a disconnect. So does a command that has failed (`failure_hold.ts`), and one that
// takes a commit (`shared_linger.ts`).

import {
  CONNECTION_ALLOWANCE_BYTES,
  REDIS_LONG_GRACE_MS,
  REDIS_PIPELINE_MAX,
  REDIS_READ_SIZE_BYTES_MAX,
  REDIS_REPLY_PIECE_SIZE_BYTES,
  REDIS_REPLY_SIZE_BYTES_MAX,
} from "../../base/limits.ts";
import { allowsRead } from "../../auth/mod.ts";
import type { AdmissionGate } from "../../node/admission/gate.ts";
import { type CoarseClock, getCoarseClock } from "../../node/coarse_clock.ts";
import type { Address, Connection, Log } from "../../platform/ports.ts";
import { ConnectionAdmission, measureRequests } from "./admission.ts";
import { Client, type ConnectionHandle } from "../client.ts";
import { CommandTimer } from "./command_timer.ts";
import { UNBLOCKED } from "../blocking/blocking_call.ts";
import { Pipeline } from "../pipeline/pipeline.ts";
import { ErrorReply, type Reply } from "../../redis_data/resp/reply.ts";
import type { Request } from "../protocol/request_parser.ts";
import type { ConnectionSet } from "./connection_set.ts";
import { COMMAND_BYTES, type ReadPermit } from "./read_semaphores.ts";
import { prefixOfDatabase } from "../../redis_data/databases.ts";
import { ConnectionInput } from "./connection_input.ts";
import { FailureHold } from "./failure_hold.ts";
import { InputBacklog } from "./input_backlog.ts";
import { OutputQueue } from "./output_queue.ts";
import type { Push } from "../push/shared_push.ts";
import { ReplyMemory } from "./reply_memory.ts";
import { SharedLinger } from "./shared_linger.ts";
import { REPLY_TOO_LARGE } from "../../redis_data/budget.ts";
import type { CommandClient, CommandContext } from "../commands/command.ts";
import { extractKeys } from "../commands/command_info.ts";
import type { BudgetUse } from "../../node/buffer_budget.ts";

const NO_REQUEST: Request = { words: [], tooLong: false };

/** Time allowed at shutdown for reading data that the client has already sent. */
const LAST_READ_MS = 20;

/** Time without a request after which a connection is idle. */
const IDLE_MS = 1000;
/** Number of the first requests, and of their first words, in which large reads are looked for. */
const PEEKED_COUNT = 8;

/** Time for which a client may read nothing while its further input cannot be buffered. */
const DEADLOCK_MS = 2000;
/** Output that a socket holds unread. If less blocks, the system lacks memory for its sockets. */
const SOCKET_BYTES_MIN = 16 * 1024;

const WRITTEN = Promise.resolve(true);
const NOT_WRITTEN = Promise.resolve(false);

export interface ConnectionOptions {
  readonly id: number;
  readonly local: Address;
  readonly isClusterMode: boolean;
  readonly admission?: AdmissionGate | undefined;
  /** The connections with which it shares memory. */
  readonly set: ConnectionSet;
  readonly log?: Log;
  readonly measureValue?: ((key: string) => number) | undefined;
}

export class ClientConnection implements ConnectionHandle {
  readonly client: CommandClient;
  readonly memory: ReplyMemory;
  readonly #context: CommandContext;
  readonly #stepClock: CoarseClock;
  readonly #connection: Connection;
  readonly #set: ConnectionSet;
  readonly #log: Log | undefined;
  readonly #admission: ConnectionAdmission | undefined;
  readonly #measureValue: ConnectionOptions["measureValue"];
  readonly #input: ConnectionInput;
  readonly #replies: OutputQueue;
  readonly #timer: CommandTimer;
  /** The pipeline, which is absent while the connection is idle. */
  #pipeline: Pipeline | undefined;
  /** The hold, which is present from a failure to the end of its pipeline. */
  #failureHold: FailureHold | undefined;
  /** The linger, which is present from the first commit on. */
  #sharedLinger: SharedLinger | undefined;

  /** The running requests, with the size of the transaction that was queued before them. */
  #running: { readonly requests: readonly Request[]; readonly queuedBytes: number } | undefined;
  /** Size with which the running requests count as an upload, once one has turned out to be long. */
  #longBytes = 0;
  /** The permit that the running requests hold among the readers. */
  #readPermit: ReadPermit | undefined;
  /** Whether the connection counts among the set's blocked clients. */
  #isBlocked = false;
  /** Disconnect callback of a waiting command. The connection reads ahead while it is set. */
  #onGone: (() => void) | undefined;
  /** Whether the loop waits for input, between `#beginRead` and `#endRead`. */
  #isReading = false;

  /** The write in progress. It also sends the replies that are queued while it runs. */
  #writing: Promise<boolean> | undefined;
  /** Whether the current write to the socket has blocked. */
  #isWriteBlocked = false;
  /** Size of all output so far, including the current write. */
  #sentBytes = 0;
  /** Whether a write of push messages is scheduled. */
  #isPushing = false;
  /** The backlog, which is present once a write has blocked. All further input passes through it. */
  #backlog: InputBacklog | undefined;
  #isFillingBacklog = false;
  /**
   * Time since which the client has not accepted a write, or not sent the rest of a large request.
   */
  #stalledSinceMs: number | undefined;

  /** Whether the node is stopping, so that only the requests already received get replies. */
  #isFinishing = false;
  #isClosed = false;
  /** Time at which long requests are aborted. It is undefined while the client is connected. */
  #abandonedAtMs: number | "now" | undefined;
  /** Resolves when `run` finishes. It is created on the first wait, or when `run` finishes. */
  #ended: PromiseWithResolvers<void> | undefined;

  constructor(context: CommandContext, connection: Connection, acceptance: ConnectionOptions) {
    const { id, local, isClusterMode, admission, set } = acceptance;

    this.#set = set;
    this.#log = acceptance.log;
    this.#measureValue = acceptance.measureValue;
    this.#replies = new OutputQueue(set.budget);
    this.memory = new ReplyMemory(set.budget, this);
    this.#context = context;
    this.#stepClock = getCoarseClock(context.clock);
    this.#connection = connection;
    this.#input = new ConnectionInput(context, connection, set, this);
    const nowMs = context.clock.monotonicMs();
    this.client = new Client(id, connection.remote, local, isClusterMode, nowMs, this);
    this.#admission = admission &&
      new ConnectionAdmission(admission, context.commands, this.client);
    this.#timer = new CommandTimer(context, this.client);
  }

  #createPipeline(): Pipeline {
    const timer = this.#timer;
    return new Pipeline(this.#context, this.client, {
      expect: (name, words, state) => timer.start(name, words, state),
      respond: (reply, followsAtOnce = false) => {
        timer.finish(reply, followsAtOnce);
        this.#queueReply(reply);
      },
      unsentBytes: () => this.#replies.length,
      waitForDrain: () => this.#write(),
    });
  }

  /** Serves the client. Resolves when either side closes the connection. */
  async run(): Promise<void> {
    try {
      await this.#serve();
    } finally {
      this.close();
      this.#admission?.release();
      this.#leaveCrowd();
      if (this.#set.isFrugal) {
        this.#set.budget.countChurn(COMMAND_BYTES + this.#input.buffer.heldBytes);
      }
      this.#input.free();
      (this.#ended ??= Promise.withResolvers()).resolve();
    }
  }

  /** Returns the memory that closing the connection would give up. */
  measureBytes(use: BudgetUse): number {
    if (use === "uploads") return this.#longBytes;
    return use === "pushes" ? this.#replies.pushBytes : this.memory.sizeBytes;
  }

  shrink(nowMs: number): void {
    const isIdle = this.#running === undefined && nowMs - this.client.lastUsedMs >= IDLE_MS;
    // The pipeline of a read replica remembers the connection's writes.
    if (isIdle && !this.#context.service.isReadReplica) this.#pipeline = undefined;
  }

  awaitTurn(): Promise<void> | undefined {
    this.#set.budget.countChurn(COMMAND_BYTES);
    return this.#set.awaitTurn(COMMAND_BYTES);
  }

  prepareWait(): Promise<boolean> {
    this.#admission?.pause();
    return this.#write();
  }

  measureQueuedReplyBytes(): number {
    return this.#pipeline?.measureQueuedReplyBytes() ?? 0;
  }

  #countLong(sizeBytes: number): void {
    this.#set.budget.count("uploads", sizeBytes - this.#longBytes);
    this.#longBytes = sizeBytes;
  }

  async #serve(): Promise<void> {
    const { client } = this;
    const input = this.#input;
    for (;;) {
      const { requests, fault } = input.take();
      if (requests.length > 0) {
        // The requests are copies, so the buffer of a large one can go before they run.
        if (this.#admission?.isUploading) input.shrink();
        let at = 0;
        do {
          const size = this.#admission?.partSize ?? Infinity;
          const part = at === 0 && size >= requests.length
            ? requests
            : requests.slice(at, at + size);
          const isAdmitted = this.#admission?.tryEnter(part) ?? true;
          if (isAdmitted) await this.#run(part);
          at += isAdmitted ? part.length : await this.#runAfterWait(part);
          this.#endRun();
          if (part !== requests) part.length = 0;
        } while (at < requests.length && !client.isLeaving);
        // This function's variables live on while the connection is idle.
        requests.fill(NO_REQUEST);
      }
      if (fault !== undefined) {
        this.#queueReply(new ErrorReply(`ERR Protocol error: ${fault.message}`));
      }
      const isFollowed = client.failures.size > 0 && await this.#awaitSuccessors(requests.length);
      const isLast = fault !== undefined || client.isLeaving;
      const isHeld = isFollowed && !isLast && this.#holdReplies();
      if (!isHeld) this.#failureHold?.release();
      const taskCount = isLast ? 0 : this.#sharedLinger?.countTasks(requests.length) ?? 0;
      if (!isHeld && !await this.#write() || isLast) return;
      if (requests.length === REDIS_PIPELINE_MAX) continue; // more may be buffered
      if (!isFollowed && client.failures.size > 0) {
        client.failures.clear();
        this.#failureHold = undefined;
      }
      if (!input.hasMore && this.#isFinishing) return;
      const uploading = this.#admission?.awaitMemory(
        input.buffer.announcedBytes,
        input.buffer.heldBytes,
      );
      if (uploading !== undefined) await uploading;
      else if (taskCount > 1) {
        await this.#sharedLinger!.gather(taskCount);
        if (this.#isFinishing && input.receivedBytes === 0) return;
      }
      // Flush the push messages that arrived during the last write, because nothing else would.
      if (!isHeld && this.#hasOutput && !await this.#write()) return;
      const reading = this.#beginRead();
      if (reading !== undefined) await reading;
      if (!this.#endRead()) return;
    }
  }

  /** Acquires a permit if the requests only read, and may find a large value or belong to a crowd. */
  #acquireReadPermit(requests: readonly Request[]): ReadPermit | undefined {
    const { access, commands, service } = this.#context;
    const { database, principal } = this.client;
    const onlyRead = requests.every(({ words }) =>
      commands.peek(words)?.flags.includes("readonly")
    );
    if (!onlyRead || this.#measureValue === undefined) return undefined;
    for (const { words } of requests.slice(0, PEEKED_COUNT)) {
      for (const word of words.slice(1, PEEKED_COUNT)) {
        const key = prefixOfDatabase(database) + word;
        // A wait must not reveal the size of a key that the token cannot read.
        if (access.requiresAuth() && !(principal && allowsRead(principal, key))) continue;
        const sizeBytes = this.#measureValue(key);
        const permit = this.#set.readSemaphores.take(words[0], service.partitionOf(key), sizeBytes);
        if (permit !== undefined) return permit;
      }
    }
    const [{ words }] = requests;
    const command = commands.peek(words)!;
    // A blocking read expects a value that does not exist yet, and may find it at its first attempt.
    const mayBeLarge = this.#set.budget.waitingCount > 0 || command.flags.includes("blocking");
    if (!mayBeLarge && !this.#set.isCrowd) return undefined;
    const [key] = extractKeys(command, words);
    if (mayBeLarge) return this.#set.readSemaphores.takeUnmeasured(command.name, key);
    const partition = service.partitionOf(prefixOfDatabase(database) + (key ?? ""));
    return this.#set.readSemaphores.takeSmall(command.name, partition);
  }

  /** Stops counting the connection among the readers and the blocked clients. */
  #leaveCrowd(): void {
    this.#readPermit?.end();
    this.#readPermit = undefined;
    if (this.#isBlocked) this.#set.countBlocked(-1);
    this.#isBlocked = false;
  }

  mayBlock(): boolean {
    return this.#isBlocked || this.#set.mayBlock;
  }

  noteCommit(): void {
    // The failure hold must see where a pipeline was cut, and when the rest of it arrives.
    if (this.#input.hasMore || this.client.failures.size > 0 || this.#running === undefined) return;
    this.#sharedLinger ??= new SharedLinger(this.#context.clock, this.client, this.#input);
    this.#sharedLinger.noteCommit();
  }

  /** Reacts to the end of a read, and continues to read ahead if a command needs that. */
  onInput(): void {
    this.#sharedLinger?.noteArrival();
    if (this.#input.isGone) return this.#onGone?.();
    if (this.#onGone !== undefined || this.#sharedLinger?.isCommitting) void this.#input.receive();
  }

  get #hasOutput(): boolean {
    return this.#writing !== undefined || this.#replies.length > 0;
  }

  #awaitSuccessors(requestCount: number): Promise<boolean> {
    this.#failureHold ??= new FailureHold(this.#context.clock, this.client, this.#input);
    return this.#failureHold.awaitSuccessors(requestCount);
  }

  #holdReplies(): boolean {
    return !this.#isFinishing && this.#failureHold!.tryHold(this.#replies.length);
  }

  #run(requests: readonly Request[]): Promise<void> {
    if (this.#set.isFrugal) this.#readPermit = this.#acquireReadPermit(requests);
    const started = this.#readPermit?.started;
    if (started === undefined) return this.#start(requests);
    this.#admission?.pause();
    this.shrink(Infinity);
    return started.then(() => this.awaitTurn())
      .then(() => this.#isClosed ? undefined : this.#start(requests));
  }

  #start(requests: readonly Request[]): Promise<void> {
    const { client } = this;
    client.lastUsedMs = this.#context.clock.monotonicMs();
    this.#running = { requests, queuedBytes: client.transaction?.sizeBytes ?? 0 };
    if (this.#set.isFrugal) this.#set.budget.countChurn(COMMAND_BYTES);
    return (this.#pipeline ??= this.#createPipeline()).run(requests);
  }

  #endRun(): void {
    this.#admission?.finish();
    this.#running = undefined;
    this.#leaveCrowd();
    if (this.#set.isCrowd) this.shrink(Infinity);
    if (this.#longBytes > 0) this.#countLong(0);
    if (!this.#hasOutput) this.memory.settle();
  }

  /**
   * Runs the requests that the admission gate lets pass, and returns their number. If the client
   * disconnects during the wait, execution stops before the first request that would take a job.
   * The others still run, because a client may send writes and close immediately.
   */
  async #runAfterWait(requests: readonly Request[]): Promise<number> {
    const { client } = this;
    const admission = this.#admission!;
    const consumer = admission.findConsumer(requests, client);
    if (consumer >= 0) {
      this.#onGone = () => {};
      void this.#input.receive();
    }
    const count = await admission.enter(requests);
    this.#onGone = undefined;
    const end = this.#isClosed
      ? 0
      : this.#input.isGone && consumer >= 0
      ? consumer
      : requests.length;
    // A disconnected client's remaining requests must not get a second chance to take a job.
    const runCount = end < requests.length ? end : count;
    if (runCount > 0) await this.#run(requests.slice(0, runCount));
    client.isLeaving ||= end < requests.length;
    return runCount;
  }

  push(message: Push): void {
    if (this.#isClosed) return;
    this.#replies.push(message, this.client.resp);
    this.#set.closeIfOverrun("pushes");
    const waits = this.#isReading || this.client.endWait !== undefined;
    if (!waits || this.#isPushing || this.#writing !== undefined) return;
    this.#isPushing = true;
    // Defer the write to the end of this event-loop turn, so that its pushes share one write.
    this.#context.clock.defer(() => {
      this.#isPushing = false;
      void this.#write();
    });
  }

  #queueReply(reply: Reply): void {
    const { client } = this;
    if (this.#isClosed) return;
    switch (client.silence) {
      case "none":
        if (this.#replies.add(reply, client.resp, REDIS_REPLY_SIZE_BYTES_MAX)) return;
        return void this.#replies.add(REPLY_TOO_LARGE, client.resp);
      case "this and next":
        client.silence = "next";
        return;
      case "next":
        client.silence = "none";
    }
  }

  watchForDisconnect(onGone: () => void): void {
    this.#leaveCrowd();
    this.#isBlocked = true;
    this.#set.countBlocked(1);
    this.#timer.block();
    this.#admission?.release();
    if (!this.#hasOutput) this.memory.settle();
    void this.#write();
    this.#onGone = onGone;
    if (this.#input.isGone) onGone();
    else void this.#input.receive();
  }

  isAbandoned(): boolean {
    if (this.#running === undefined) return false;
    if (this.#longBytes === 0 && !this.#isClosed) {
      this.#admission?.release();
      this.#countLong(this.#running.queuedBytes + measureRequests(this.#running.requests));
      this.#set.closeIfOverrun("uploads");
    }
    const nowMs = this.#context.clock.monotonicMs();
    void this.#input.receive();
    // A client may send a script and close without waiting for the reply.
    if (this.#input.isGone || this.#isClosed) this.#abandonedAtMs ??= nowMs + REDIS_LONG_GRACE_MS;
    const atMs = this.#abandonedAtMs;
    return atMs === "now" || atMs !== undefined && nowMs >= atMs;
  }

  /** Returns a promise for more input, unless some has been read ahead or none can come. */
  #beginRead(): Promise<void> | undefined {
    this.#onGone = undefined;
    if (this.#input.receivedBytes > 0) return undefined;
    if (this.#input.buffer.heldBytes > REDIS_READ_SIZE_BYTES_MAX || this.#admission?.isUploading) {
      this.#stalledSinceMs = this.#stepClock.monotonicMs();
    }
    this.#isReading = true;
    return this.#input.receiveAnew();
  }

  /** Returns false after a disconnect. */
  #endRead(): boolean {
    if (this.#isReading && !this.isWriting) this.#stalledSinceMs = undefined;
    this.#isReading = false;
    return this.#input.acknowledge();
  }

  /**
   * Writes all queued replies, after any write in progress. Returns false if the client has
   * disconnected.
   */
  #write(): Promise<boolean> {
    if (this.#writing !== undefined) return this.#writing;
    if (this.#isClosed) return NOT_WRITTEN;
    return this.#replies.length === 0 ? WRITTEN : this.#writing = this.#writeOut();
  }

  get isWriting(): boolean {
    return this.#writing !== undefined;
  }

  handleBlockedWrite(stalledMs: number): void {
    if (this.#isClosed || this.#input.isGone) return;
    this.#isWriteBlocked = true;
    // A client that leaves a read pending is not waiting to send.
    if (this.#input.isReceiving || this.#isFillingBacklog) return;
    const backlog = this.#backlog ??= new InputBacklog(
      this.#connection,
      (changeBytes) => this.#set.countBacklog(changeBytes),
    );
    this.#input.redirect(backlog);
    if (this.#set.mayGrowBacklog(backlog.sizeBytes)) return void this.#fillBacklog(backlog);
    if (stalledMs < DEADLOCK_MS || backlog.hasEnded || this.#sentBytes < SOCKET_BYTES_MIN) return;
    this.#log?.log(
      "warn",
      "Closed a Redis connection that reads no replies, and whose further requests do not fit in memory; send shorter pipelines",
      {
        event: "redis.pipeline_too_long",
        client: this.client.remote,
        unreadBytes: backlog.sizeBytes,
      },
    );
    this.close();
  }

  async #fillBacklog(backlog: InputBacklog): Promise<void> {
    this.#isFillingBacklog = true;
    const mayFill = () => this.#isWriteBlocked && !this.#input.isReceiving && !backlog.hasEnded;
    while (mayFill() && this.#set.mayGrowBacklog(backlog.sizeBytes)) {
      const beforeBytes = backlog.sizeBytes;
      const filling = backlog.fill();
      // A client that is still sending its pipeline has not stalled.
      const isSending = beforeBytes > CONNECTION_ALLOWANCE_BYTES && backlog.sizeBytes > beforeBytes;
      if (isSending) this.#stalledSinceMs &&= this.#stepClock.monotonicMs();
      await filling;
    }
    this.#isFillingBacklog = false;
  }

  async #writeOut(): Promise<boolean> {
    this.#set.watchWrite(this);
    try {
      while (this.#replies.length > 0) {
        const pushBytes = this.#replies.length - this.#replies.replyBytes;
        const turn = this.#set.awaitTurn(Math.min(pushBytes, REDIS_REPLY_PIECE_SIZE_BYTES));
        if (turn !== undefined) {
          this.#stalledSinceMs = undefined;
          await turn;
          if (this.#isClosed) break;
        }
        this.#stalledSinceMs = this.#stepClock.monotonicMs();
        this.memory.countUnsent(this.#replies.replyBytes);
        const results = this.#replies.take();
        if (this.memory.sizeBytes > 0) this.#set.closeIfOverrun("responses");
        this.#sentBytes += results.length;
        await this.#connection.write(results);
        this.#isWriteBlocked = false;
        this.#context.stats.counts.writtenBytes += results.length;
        // Write one piece per event-loop turn, so that a large reply does not block other clients.
        // Push messages cannot wait, because one turn can add many pieces of them.
        if (this.#replies.replyBytes > 0) {
          await new Promise<void>((go) => this.#context.clock.defer(go));
        } else this.memory.settle();
      }
      this.#replies.rest();
      return !this.#isClosed;
    } catch {
      this.#close(); // From now on replies are dropped instead of queued.
      return false;
    } finally {
      this.#stalledSinceMs = undefined;
      this.#writing = undefined;
    }
  }

  /** Returns how long the client has been stalled, or 0 if it is not. */
  stalledMs(nowMs: number): number {
    if (this.#stalledSinceMs === undefined) return 0;
    const isPausing = this.#isReading && !this.#input.buffer.hasInput &&
      this.#writing === undefined;
    return isPausing && this.#admission?.mayIdle ? 0 : nowMs - this.#stalledSinceMs;
  }

  /** Replies to the requests already received, then closes the connection. */
  finish(): Promise<void> {
    this.#isFinishing = true;
    this.client.endWait?.(UNBLOCKED);
    if (this.#isReading) {
      // Give the pending read time to return data that has already arrived.
      this.#context.clock.setTimer(LAST_READ_MS, () => this.#isReading && this.close());
    }
    return (this.#ended ??= Promise.withResolvers()).promise;
  }

  close(): void {
    this.#abandonedAtMs = "now";
    this.#close();
  }

  #close(): void {
    this.#isClosed = true;
    this.#replies.clear();
    this.#backlog?.clear();
    this.memory.close();
    this.#countLong(0);
    this.#input.close();
    this.#connection.close();
  }
}
