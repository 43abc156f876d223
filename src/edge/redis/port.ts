// The sockets of the read-only Redis port. A connection reads requests, and writes their replies in
// batches. It keeps reading while a write is pending, because some clients send a whole pipeline
// before they read. As at a node, the number of connections is limited, and a stalled client is
// disconnected, soon if its memory is needed.

import { bytesFromLatin1 } from "../../base/bytes.ts";
import {
  REDIS_CLIENTS_MAX,
  REDIS_READ_SIZE_BYTES_MAX,
  REDIS_REPLY_SIZE_BYTES_MAX,
  REDIS_STALLED_MS_MAX,
} from "../../base/limits.ts";
import { TimeSlices } from "../../node/api/time_slices.ts";
import { Ticker } from "../../node/ticker.ts";
import type { Address, Connection, Listener } from "../../platform/ports.ts";
import type { Access } from "../../redis/access.ts";
import { ProtocolError, RequestParser } from "../../redis/protocol/request_parser.ts";
import { ErrorReply } from "../../redis_data/resp/reply.ts";
import type { EdgePlatform } from "../config.ts";
import type { Copies } from "../copy/copies.ts";
import { CopyCommands } from "./copy_commands.ts";
import { Output, WRITE_BYTES } from "./output.ts";
import { Session } from "./session.ts";

/** Memory of all unread replies beyond which a client must read its own before it gets more. */
const HELD_BYTES_MAX = REDIS_REPLY_SIZE_BYTES_MAX;
/** Interval of the search for stalled clients, and the least stall that ends one beyond that bound. */
const SWEEP_MS = 1000;
const TOO_MANY_CLIENTS = bytesFromLatin1("-ERR max number of clients reached\r\n");

export class RedisPort {
  readonly #platform: EdgePlatform;
  readonly #commands: CopyCommands;
  readonly #access: Access;
  readonly #outputs = new Set<Output>();
  readonly #sweeper: Ticker;
  #listener: Listener | undefined;
  #lastId = 0;
  /** Memory of the replies that clients have not read. */
  #heldBytes = 0;

  constructor(copies: Copies, access: Access, platform: EdgePlatform) {
    this.#platform = platform;
    this.#commands = new CopyCommands(copies, platform.clock, platform.random);
    this.#access = access;
    this.#sweeper = new Ticker(platform.clock, SWEEP_MS, () => this.#closeStalled());
  }

  /** Returns the bound address. Rejects if the address cannot be bound. */
  async listen(address: Address): Promise<Address> {
    this.#listener = await this.#platform.clients.listen(
      address,
      (connection) => void this.#accept(connection),
    );
    return this.#listener.address;
  }

  close(): void {
    this.#listener?.close();
    for (const { connection } of this.#outputs) connection.close();
  }

  async #accept(connection: Connection): Promise<void> {
    if (this.#outputs.size >= REDIS_CLIENTS_MAX) {
      await connection.write(TOO_MANY_CLIENTS).catch(() => {});
      return connection.close();
    }
    const output = new Output(connection, this.#platform.clock, (changeBytes) => {
      this.#heldBytes += changeBytes;
    });
    const session = new Session(++this.#lastId, this.#commands, this.#access);
    this.#outputs.add(output);
    this.#sweeper.start();
    try {
      await this.#serve(session, output);
    } catch (error) {
      if (error instanceof ProtocolError) {
        output.add(new ErrorReply(`ERR Protocol error: ${error.message}`), session.resp);
      } else {
        const fields = { event: "redis.connection_failed", error: String(error) } as const;
        const message = "closing a Redis connection after an internal error";
        this.#platform.log.log("error", message, fields);
      }
    }
    await output.flush();
    connection.close();
    this.#outputs.delete(output);
    if (this.#outputs.size === 0) this.#sweeper.stop();
  }

  /** Executes requests until the client leaves. Rejects with `ProtocolError`. */
  async #serve(session: Session, output: Output): Promise<void> {
    const { clock } = this.#platform;
    const parser = new RequestParser();
    while (!session.isLeaving) {
      if (parser.heldBytes > REDIS_READ_SIZE_BYTES_MAX) {
        output.stalledSinceMs ??= clock.monotonicMs();
      }
      const count = await output.connection.read(parser.freeSpace()).catch(() => null);
      if (count === null) return;
      parser.filled(count);
      output.stalledSinceMs = output.isWriting ? clock.monotonicMs() : undefined;
      const slices = new TimeSlices(clock);
      while (!session.isLeaving) {
        parser.isUnauthenticated = !session.isAuthenticated;
        const request = parser.next();
        if (request === undefined) break;
        const reply = session.execute(request.words, request.tooLong);
        output.add(reply, session.resp);
        if (output.length >= WRITE_BYTES) {
          const written = output.flush();
          const isFull = this.#heldBytes > HELD_BYTES_MAX ||
            output.length > REDIS_REPLY_SIZE_BYTES_MAX;
          if (isFull) await written;
        }
        if (slices.isOver) await slices.rest();
      }
      output.flush();
    }
  }

  #closeStalled(): void {
    const nowMs = this.#platform.clock.monotonicMs();
    const measureStallMs = ({ stalledSinceMs = nowMs }: Output) => nowMs - stalledSinceMs;
    const rank = (output: Output) => output.heldBytes * measureStallMs(output);
    const stalled = [...this.#outputs].filter((output) => measureStallMs(output) >= SWEEP_MS);
    let heldBytes = this.#heldBytes;
    for (const output of stalled.sort((a, b) => rank(b) - rank(a))) {
      if (heldBytes <= HELD_BYTES_MAX && measureStallMs(output) < REDIS_STALLED_MS_MAX) continue;
      heldBytes -= output.heldBytes;
      output.connection.close();
    }
  }
}
