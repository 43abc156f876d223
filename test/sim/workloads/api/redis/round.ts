// A round of Redis requests on dedicated keys and channels. Nobody else uses them, so the round
// knows the exact result of each request. It ends at the first request that a fault or a limit fails.

import { assert, assertEquals, assertMatch } from "@std/assert";
import { isDeepStrictEqual } from "node:util";
import type { ParsedReply } from "../../../../../src/redis_data/resp/reply_parser.ts";
import { encodeRequest, TestClient } from "../../../../redis/client.ts";
import { plain } from "../../../../redis/comparable_replies.ts";
import type { Environment, NamedNode } from "../environment.ts";
import type { Words } from "../model/database.ts";
import { classifyFailure } from "./failures.ts";

const TIMEOUT_MS = 3000;
/** Time within which the healed cluster must reply or deliver a message. */
const HEALED_TIMEOUT_MS = 20_000;
/** Time for which a round waits for a message that a fault may have lost. */
const WAIT_MS_MAX = 300;
const POLL_MS = 20;
/** Number of characters of a reply that the trace shows. */
const NOTED_LENGTH_MAX = 200;

/** Aborts a round without failing the run. */
export class Interrupted extends Error {}

export interface ConnectOptions {
  /** Defaults to a random node. */
  readonly node?: NamedNode;
  /** Address to dial instead of the node's standalone port. */
  readonly address?: string;
  readonly resp?: 2 | 3;
  /** Defaults to `root`. With null, the connection does not authenticate. */
  readonly token?: string | null;
}

export class Round implements Disposable {
  /** The session whose exchange ended last. */
  last: Session | undefined;
  /** Earliest time at which that exchange can have met a fault. */
  lastSentMs = 0;
  readonly #clients: TestClient[] = [];

  /**
   * @param name name that no other round has
   * @param isHealed whether all faults have been healed and the other clients have stopped
   */
  constructor(readonly env: Environment, readonly name: string, readonly isHealed: boolean) {}

  [Symbol.dispose](): void {
    for (const client of this.#clients) client.close();
  }

  async connect(options: ConnectOptions = {}): Promise<Session> {
    const { network, locate, nodes, random } = this.env;
    const { node = random.pick(nodes), resp = 2, token = "root" } = options;
    const connection = await network.dial(options.address ?? locate(node).redis, 500).catch(() => {
      this.env.onError("connection: refused", { node });
      throw new Interrupted();
    });
    const client = new TestClient(connection);
    this.#clients.push(client);
    const session = new Session(this, client, node, resp);
    // Without tokens, the user `default` accepts any password.
    if (token !== null) {
      const [reply] = await session.send([`HELLO ${resp} AUTH default ${token}`]);
      this.endIfFailed(reply);
      // `plain` would mask the ID, which is as large as a time.
      const hello = toFields(reply instanceof Map ? [...reply] : reply, resp);
      assertEquals([hello.proto, hello.server], [resp, "redis"]);
      session.id = hello.id as number;
    }
    return session;
  }

  /** Aborts the round if a reply contains an error that is caused by a fault or a limit. */
  endIfFailed(reply: unknown): void {
    if (Array.isArray(reply)) return reply.forEach((one) => this.endIfFailed(one));
    if (classifyFailure(reply) === undefined) return;
    const { message } = reply as Error;
    assert(!this.isHealed || message !== "connection closed", "the healed cluster did not reply");
    this.env.onError(message, { node: this.last?.node, elapsedMs: Date.now() - this.lastSentMs });
    throw new Interrupted();
  }

  /** Waits for `condition`. A fault may keep it false, which ends the round. */
  async waitFor(what: string, condition: () => boolean | Promise<boolean>): Promise<void> {
    const limitMs = this.isHealed ? HEALED_TIMEOUT_MS : WAIT_MS_MAX;
    for (let waitedMs = 0; !await condition(); waitedMs += POLL_MS) {
      if (waitedMs >= limitMs) {
        assert(!this.isHealed, `timed out before ${what}`);
        throw new Interrupted();
      }
      await this.env.sleep(POLL_MS);
    }
  }
}

function toWords(request: string | Words): Words {
  return typeof request === "string" ? request.split(" ") : request;
}

/** One connection of a round. A request is a list of words, or a line of words. */
export class Session {
  /** Client ID, if the connection has authenticated. */
  id = 0;
  #repliedMs = Date.now();

  constructor(
    readonly round: Round,
    readonly client: TestClient,
    readonly node: NamedNode,
    readonly resp: 2 | 3,
  ) {}

  /** Writes bytes and returns the next `count` replies, which are errors after a timeout. */
  async exchange(bytes: string, count: number): Promise<ParsedReply[]> {
    const { env, name, isHealed } = this.round;
    env.note(name, `${this.node.name} ${JSON.stringify(bytes.replace(/\$\d+\r\n/g, ""))}`);
    const replies = Array.from({ length: count }, () => this.client.reply().catch((e) => e));
    if (bytes !== "") this.client.send(bytes);
    const closed = Promise.withResolvers<Error>();
    const close = () => (this.client.close(), closed.resolve(new Error("connection closed")));
    const all: ParsedReply[] = [];
    const sentMs = Date.now();
    // Each reply has its own timeout, because small limits make a pipeline sequential.
    for (const reply of replies) {
      const timer = setTimeout(close, isHealed ? HEALED_TIMEOUT_MS : TIMEOUT_MS);
      all.push(await Promise.race([reply, closed.promise]));
      clearTimeout(timer);
    }
    // A connection may have broken at any time since its last reply.
    const isClosed = String(all.at(-1)).includes("connection closed");
    this.round.last = this;
    this.round.lastSentMs = isClosed ? this.#repliedMs : sentMs;
    if (!isClosed) this.#repliedMs = Date.now();
    env.note(
      name,
      `-> ${JSON.stringify(all.map((reply) => String(plain(reply)).slice(0, NOTED_LENGTH_MAX)))}`,
    );
    return all;
  }

  send(requests: readonly (string | Words)[]): Promise<ParsedReply[]> {
    return this.exchange(requests.map(toWords).map(encodeRequest).join(""), requests.length);
  }

  /** Returns the reply, with an error as `error: MESSAGE` and a map as a list of pairs. */
  async call<Reply = unknown>(request: string | Words): Promise<Reply> {
    const [reply] = await this.send([request]);
    this.round.endIfFailed(reply);
    return plain(reply) as Reply;
  }

  /** Returns a reply that is a map in RESP3 and a flat list in RESP2. */
  async fields(request: string): Promise<Record<string, unknown>> {
    return toFields(await this.call(request), this.resp);
  }

  /** Pipelines requests and checks their replies. */
  async expect(...steps: (readonly [request: string | Words, reply: unknown])[]): Promise<void> {
    const replies = await this.send(steps.map(([request]) => request));
    steps.forEach(([request, expected], i) => {
      const reply = plain(replies[i]);
      if (expected instanceof RegExp && expected.test(String(reply))) return;
      this.round.endIfFailed(replies[i]);
      if (expected instanceof RegExp) assertMatch(String(reply), expected, `${request}: ${reply}`);
      const shown = JSON.stringify(reply).slice(0, NOTED_LENGTH_MAX);
      assert(isDeepStrictEqual(reply, expected), `${request} returned ${shown}`);
    });
  }

  /**
   * Sends requests that have no ordinary reply, such as SUBSCRIBE, followed by PING. Returns all
   * messages and confirmations that have arrived since the last call.
   */
  async receive(...requests: string[]): Promise<unknown[][]> {
    let bytes = [...requests, "PING"].map(toWords).map(encodeRequest).join("");
    const messages: ParsedReply[] = [];
    for (;; bytes = "") {
      const [reply] = await this.exchange(bytes, 1);
      this.round.endIfFailed(reply);
      if (reply === "PONG" || Array.isArray(reply) && reply[0] === "pong") break;
      assert(this.resp === 2 && Array.isArray(reply), `${requests}: unexpected reply ${reply}`);
      messages.push(reply);
    }
    return [...messages, ...this.client.pushes.splice(0)].map(plain) as unknown[][];
  }
}

/** Converts a map reply, as `Session.call` returns it, to an object. */
export function toFields(reply: unknown, resp: 2 | 3): Record<string, unknown> {
  assert(Array.isArray(reply), `expected a map: got ${reply}`);
  const pairs = resp === 3 ? reply : reply.flatMap((one, i) => i % 2 ? [] : [[one, reply[i + 1]]]);
  return Object.fromEntries(pairs);
}
