// The sockets of the read-only Redis port. A connection reads requests, and writes their replies in
// batches. It keeps reading while a write is pending, because some clients send a whole pipeline
// before they read.

import { bytesFromLatin1 } from "../../base/bytes.ts";
import { REDIS_REPLY_SIZE_BYTES_MAX } from "../../base/limits.ts";
import { TimeSlices } from "../../node/api/time_slices.ts";
import type { Address, Connection, Listener } from "../../platform/ports.ts";
import type { Access } from "../../redis/access.ts";
import { ProtocolError, RequestParser } from "../../redis/protocol/request_parser.ts";
import { ErrorReply, type Reply } from "../../redis_data/resp/reply.ts";
import { replyText } from "../../redis_data/resp/reply_encoder.ts";
import type { EdgePlatform } from "../config.ts";
import type { Copies } from "../copy/copies.ts";
import { CopyCommands } from "./copy_commands.ts";
import { Session } from "./session.ts";

/** Size of replies at which they are written before the pipeline has ended. */
const WRITE_BYTES = 64 * 1024;

export class RedisPort {
  readonly #platform: EdgePlatform;
  readonly #commands: CopyCommands;
  readonly #access: Access;
  readonly #connections = new Set<Connection>();
  #listener: Listener | undefined;
  #lastId = 0;
  /** Size of the replies that clients have not read. Beyond a bound, a client must read its own. */
  #unreadBytes = 0;

  constructor(copies: Copies, access: Access, platform: EdgePlatform) {
    this.#platform = platform;
    this.#commands = new CopyCommands(copies, platform.clock, platform.random);
    this.#access = access;
  }

  /** Returns the bound address. Rejects if the address cannot be bound. */
  async listen(address: Address): Promise<Address> {
    this.#listener = await this.#platform.clients.listen(
      address,
      (connection) => void this.#serve(connection),
    );
    return this.#listener.address;
  }

  close(): void {
    this.#listener?.close();
    for (const connection of this.#connections) connection.close();
  }

  async #serve(connection: Connection): Promise<void> {
    const session = new Session(++this.#lastId, this.#commands, this.#access);
    const parser = new RequestParser();
    let text = "";
    let written = Promise.resolve();
    const add = (reply: Reply) => text += replyText(reply, session.resp);
    const flush = () => {
      if (text === "") return;
      const bytes = bytesFromLatin1(text);
      text = "";
      this.#unreadBytes += bytes.length;
      written = written.then(() => connection.write(bytes)).catch(() => connection.close())
        .finally(() => this.#unreadBytes -= bytes.length);
    };
    this.#connections.add(connection);
    try {
      while (!session.isLeaving) {
        const count = await connection.read(parser.freeSpace()).catch(() => null);
        if (count === null) break;
        parser.filled(count);
        const slices = new TimeSlices(this.#platform.clock);
        while (!session.isLeaving) {
          parser.isUnauthenticated = !session.isAuthenticated;
          const request = parser.next();
          if (request === undefined) break;
          add(session.execute(request.words, request.tooLong));
          if (text.length >= WRITE_BYTES) flush();
          if (this.#unreadBytes > REDIS_REPLY_SIZE_BYTES_MAX) await written;
          if (slices.isOver) await slices.rest();
        }
        flush();
      }
    } catch (error) {
      if (error instanceof ProtocolError) {
        add(new ErrorReply(`ERR Protocol error: ${error.message}`));
      } else {
        const fields = { event: "redis.connection_failed", error: String(error) } as const;
        this.#platform.log.log(
          "error",
          "closing a Redis connection after an internal error",
          fields,
        );
      }
    }
    flush();
    await written;
    connection.close();
    this.#connections.delete(connection);
  }
}
