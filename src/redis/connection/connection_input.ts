// The input of one Redis connection: reads of the socket, and the requests parsed from them. At
// most one read is pending. The connection may read ahead of the running requests, within a bound.

import { REDIS_PIPELINE_MAX, REDIS_READ_AHEAD_HELD_BYTES_MAX } from "../../base/limits.ts";
import { type CoarseClock, getCoarseClock } from "../../node/coarse_clock.ts";
import type { Connection } from "../../platform/ports.ts";
import type { CommandClient, CommandContext } from "../commands/command.ts";
import type { ConnectionSet } from "./connection_set.ts";
import { ProtocolError, type Request, RequestParser } from "../protocol/request_parser.ts";

/**
 * First words of an HTTP request, which a web page can make a browser send to this port. Like
 * Redis, the server closes such connections to prevent cross-protocol scripting.
 */
const WEB_REQUEST = /^(?:post|host:)$/i;

type Source = Pick<Connection, "read">;

/** Requests that have been parsed and have not started, and the fault that follows them. */
interface Parsed {
  readonly requests: Request[];
  fault: ProtocolError | undefined;
}

interface InputListener {
  readonly client: CommandClient;
  /** Reports that a read has ended, with input or with a disconnect. */
  onInput(): void;
}

export class ConnectionInput {
  readonly #context: CommandContext;
  readonly #stepClock: CoarseClock;
  readonly #set: ConnectionSet;
  readonly #listener: InputListener;
  readonly #parser = new RequestParser();
  /** The socket, or the backlog in front of it once a write has blocked. */
  #source: Source;
  #parsed: Parsed = { requests: [], fault: undefined };
  /** The pending read. It owns the free space of the parser's buffer. */
  #receiving: Promise<void> | undefined;
  #receivedBytes = 0;
  #receivedMs = 0;
  #hasMore = false;
  #isGone = false;
  #isClosed = false;
  /** The parser's spare memory, as last reported to the set. */
  #spareBytes = 0;

  constructor(
    context: CommandContext,
    source: Source,
    set: ConnectionSet,
    listener: InputListener,
  ) {
    this.#context = context;
    this.#stepClock = getCoarseClock(context.clock);
    this.#source = source;
    this.#set = set;
    this.#listener = listener;
  }

  /** The unparsed input. */
  get buffer(): Readonly<Pick<RequestParser, "announcedBytes" | "hasInput" | "heldBytes">> {
    return this.#parser;
  }

  /** Size of the input that has arrived since the last `acknowledge`. */
  get receivedBytes(): number {
    return this.#receivedBytes;
  }

  /** Time at which input last arrived. */
  get receivedMs(): number {
    return this.#receivedMs;
  }

  /** Whether the last read filled the buffer, so that more data has probably arrived. */
  get hasMore(): boolean {
    return this.#hasMore;
  }

  /** Whether the client has disconnected. Its earlier input may still wait to be parsed. */
  get isGone(): boolean {
    return this.#isGone;
  }

  get isReceiving(): boolean {
    return this.#receiving !== undefined;
  }

  /** Number of requests that have been parsed and not taken. */
  get parsedCount(): number {
    return this.#parsed.requests.length;
  }

  /** Parses buffered input, until `REDIS_PIPELINE_MAX` requests wait to be taken. */
  parse(): Readonly<Parsed> {
    const { requests, fault } = this.#parsed;
    if (fault !== undefined) return this.#parsed;
    const { client } = this.#listener;
    const { access } = this.#context;
    this.#parser.isUnauthenticated = access.requiresAuth() && client.token === undefined;
    try {
      while (requests.length < REDIS_PIPELINE_MAX) {
        const request = this.#parser.next();
        if (request === undefined) break;
        const [name] = request.words;
        if (name.length > 3 && WEB_REQUEST.test(name)) {
          client.isLeaving = true;
          break;
        }
        requests.push(request);
      }
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      this.#parsed.fault = error;
    }
    return this.#parsed;
  }

  /** Parses buffered input, and hands over the requests that wait. */
  take(): Readonly<Parsed> {
    const parsed = this.parse();
    this.#parsed = { requests: [], fault: undefined };
    return parsed;
  }

  /** Reads into the parser, unless a read is pending or enough has been read ahead. */
  receive(): Promise<void> | undefined {
    if (this.#isGone || this.#receivedBytes >= REDIS_READ_AHEAD_HELD_BYTES_MAX) return undefined;
    if (this.#receiving !== undefined) return this.#receiving;
    const room = this.#prepareBuffer();
    const finish = (count: number | null) => {
      this.#receiving = undefined;
      this.#isGone = count === null;
      if (count !== null) {
        this.#hasMore = count === room.length;
        this.#receivedMs = this.#stepClock.monotonicMs();
        this.#parser.filled(count);
        this.#receivedBytes += count;
        this.#context.stats.counts.readBytes += count;
      }
      this.#listener.onInput();
    };
    return this.#receiving = this.#source.read(room).then(finish, () => finish(null));
  }

  /** Like `receive`, for a connection that has handled all input so far. */
  receiveAnew(): Promise<void> | undefined {
    this.#hasMore = false;
    return this.receive();
  }

  /** Restarts `receivedBytes`. Returns false if the client has gone and has left no new input. */
  acknowledge(): boolean {
    const mayContinue = this.#receivedBytes > 0 || !this.#isGone;
    this.#receivedBytes = 0;
    return mayContinue;
  }

  /** Makes all further reads use `source`. */
  redirect(source: Source): void {
    this.#source = source;
  }

  /** Gives up the buffer of a large request, unless a read is using it. */
  shrink(): void {
    if (this.#receiving === undefined) this.#prepareBuffer();
  }

  /** Stops counting the buffer's spare memory. */
  close(): void {
    this.#isClosed = true;
    this.#countSpare();
  }

  /** Frees the buffer, unless a read is using it. Call it once nothing is parsed any more. */
  free(): void {
    if (this.#receiving === undefined) this.#parser.free();
  }

  /** Resizes the parser's buffer for the next read, and returns its free space. */
  #prepareBuffer(): Uint8Array {
    this.#parser.isFrugal = this.#set.isFrugal;
    const room = this.#parser.freeSpace(this.#set.measureReadBytesMax(this.#spareBytes));
    this.#countSpare();
    return room;
  }

  #countSpare(): void {
    const sizeBytes = this.#isClosed ? 0 : this.#parser.spareBytes;
    this.#set.countSpare(sizeBytes - this.#spareBytes);
    this.#spareBytes = sizeBytes;
  }
}
