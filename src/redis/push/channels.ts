// Publish and subscribe: which connections of this node listen to which channels, and what the nodes tell each other. A
// message reaches each client once at most, as with Redis: one that is away, or reads too slowly, does not get it
// later.

import { BytesReader, BytesWriter } from "../../base/codec.ts";
import type { Key } from "../../store/types.ts";
import type { Client } from "../client.ts";
import { type BoundedMatcher, compileBoundedMatcher } from "../patterns.ts";
import { PushReply } from "../protocol/reply.ts";
import { mayReceive } from "./channel_access.ts";
import {
  REDIS_PATTERNS_MAX,
  REDIS_PATTERNS_SIZE_BYTES_MAX,
  REDIS_WORK_UNITS_MAX,
} from "../../base/limits.ts";
import { CommandError } from "../commands/command.ts";

/** How a client listens: to a channel, to all whose names match, or to a channel of a cluster's own kind. */
export type Listening = "channel" | "pattern" | "shard";

/** What the node offers to reach the others. */
export interface Broadcasting {
  /** Resolves with what the nodes in reach say to the message. */
  ask(message: Uint8Array): Promise<readonly unknown[]>;
  /** `listener` returns what is said to a message. */
  listen(listener: (message: Uint8Array) => unknown): void;
}

/** How what goes to other nodes begins. Earlier versions take a question for a message to a channel without a name. */
const enum Kind {
  Message = 0,
  ShardMessage = 1,
  Question = 2,
}

/** What one node tells of its clients. */
type Question =
  /** How many listen to each of these names. */
  | { readonly counts: Listening; readonly names: readonly string[] }
  /** Names that clients listen to. */
  | { readonly names: Listening }
  /** What nodes keep alike, and what they answer is theirs. */
  | { readonly exchange: unknown };

/** Channels of which it is remembered how many listen elsewhere. */
const REMEMBERED_MAX = 10_000;

interface Audience {
  /** Present for a pattern. */
  readonly matches: BoundedMatcher | undefined;
  readonly clients: Set<Client>;
}

export class Channels {
  readonly #broadcast: Broadcasting;
  readonly #audiences: Readonly<Record<Listening, Map<string, Audience>>> = {
    channel: new Map(),
    pattern: new Map(),
    shard: new Map(),
  };

  /** Called when a name gets its first listener here, and when it loses its last one. */
  onAudience: (how: Listening, name: string, change: 1 | -1) => void = () => {};
  /** Takes what another node keeps, and returns what this one does. */
  onExchange: (given: unknown) => unknown = () => null;
  /** How many clients of other nodes got the last message to a channel: for those who can't wait to be told. */
  readonly #elsewhere = new Map<string, number>();

  #patternBytes = 0;

  constructor(broadcast: Broadcasting) {
    this.#broadcast = broadcast;
    broadcast.listen((message) => {
      const reader = new BytesReader(message);
      const kind = reader.u8();
      const channel = reader.latin1(reader.u32());
      const text = reader.latin1(reader.remaining);
      return kind === Kind.Question
        ? this.#answerTo(JSON.parse(text))
        : this.#deliver(kind === Kind.ShardMessage, channel, text);
    });
  }

  subscribe(client: Client, how: Listening, name: string): void {
    const audiences = this.#audiences[how];
    let audience = audiences.get(name);
    if (audience === undefined) {
      const matches = how === "pattern" ? this.#addPattern(name) : undefined;
      audience = { matches, clients: new Set() };
      audiences.set(name, audience);
      this.onAudience(how, name, 1);
    }
    audience.clients.add(client);
    client.listening[how].add(name);
  }

  /** Compiles a new pattern. Throws CommandError if the node has no room for it. */
  #addPattern(pattern: string): BoundedMatcher {
    const sizeBytes = this.#patternBytes + pattern.length;
    if (
      this.#audiences.pattern.size >= REDIS_PATTERNS_MAX ||
      sizeBytes > REDIS_PATTERNS_SIZE_BYTES_MAX
    ) {
      throw new CommandError(
        `ERR the node's subscriptions would exceed the limit of ${REDIS_PATTERNS_MAX} patterns or ${REDIS_PATTERNS_SIZE_BYTES_MAX} bytes`,
      );
    }
    const matches = compileBoundedMatcher(pattern);
    this.#patternBytes = sizeBytes;
    return matches;
  }

  /** Each pattern's equal share of one message's work: a slow pattern takes nothing from the others. */
  get #unitsPerPattern(): number {
    return REDIS_WORK_UNITS_MAX / 2 / this.#audiences.pattern.size;
  }

  unsubscribe(client: Client, how: Listening, name: string): void {
    const audience = this.#audiences[how].get(name);
    audience?.clients.delete(client);
    if (audience?.clients.size === 0 && this.#audiences[how].delete(name)) {
      if (how === "pattern") this.#patternBytes -= name.length;
      this.onAudience(how, name, -1);
    }
    client.listening[how].delete(name);
  }

  /** The client is gone, or begins anew. */
  leave(client: Client): void {
    for (const how of ["channel", "pattern", "shard"] as const) {
      for (const name of [...client.listening[how]]) this.unsubscribe(client, how, name);
    }
  }

  /** Sends a message to all clients that listen, whichever node they are at; resolves with their number. */
  async publish(isShard: boolean, channel: string, message: string): Promise<number> {
    const asked = this.#ask(isShard ? Kind.ShardMessage : Kind.Message, channel, message);
    const here = this.#deliver(isShard, channel, message);
    const elsewhere = (await asked).reduce((sum: number, count) => sum + Number(count), 0);
    const name = nameIn(isShard, channel);
    this.#elsewhere.delete(name);
    if (elsewhere > 0) this.#elsewhere.set(name, elsewhere);
    if (this.#elsewhere.size > REMEMBERED_MAX) {
      this.#elsewhere.delete(this.#elsewhere.keys().next().value!);
    }
    return here + elsewhere;
  }

  #ask(kind: Kind, channel: string, message: string): Promise<readonly unknown[]> {
    const writer = new BytesWriter(channel.length + message.length + 8);
    return this.#broadcast.ask(
      writer.u8(kind).u32(channel.length).latin1(channel).latin1(message).take(),
    );
  }

  /**
   * Sends a notification about `key` to the clients of this node that may read it. `isMeant` selects
   * the patterns that receive it.
   */
  notify(key: Key, channel: string, message: string, isMeant?: (name: string) => boolean): void {
    this.#deliver(false, channel, message, key, isMeant);
  }

  /** How many get the message. */
  #deliver(
    isShard: boolean,
    channel: string,
    message: string,
    key?: Key,
    isMeant: (name: string) => boolean = () => true,
  ): number {
    let count = 0;
    const tell = (clients: Iterable<Client>, reply: PushReply) => {
      for (const { line, principal } of clients) {
        if (!mayReceive(principal, channel, key)) continue;
        line.push(reply);
        count++;
      }
    };
    const how = isShard ? "shard" : "channel";
    const reply = new PushReply([isShard ? "smessage" : "message", channel, message]);
    tell(this.#audiences[how].get(channel)?.clients ?? [], reply);
    if (isShard) return count;
    for (const [pattern, { matches, clients }] of this.#audiences.pattern) {
      if (!isMeant(pattern) || !matches!(channel, this.#unitsPerPattern)) continue;
      tell(clients, new PushReply(["pmessage", pattern, channel, message]));
    }
    return count;
  }

  /** How many clients would get a message, as far as it is known here. */
  listeners(isShard: boolean, channel: string): number {
    let count = this.#countOf(isShard ? "shard" : "channel", channel) +
      (this.#elsewhere.get(nameIn(isShard, channel)) ?? 0);
    if (isShard) return count;
    for (const { matches, clients } of this.#audiences.pattern.values()) {
      if (matches!(channel, this.#unitsPerPattern)) count += clients.size;
    }
    return count;
  }

  #countOf(how: Listening, name: string): number {
    return this.#audiences[how].get(name)?.clients.size ?? 0;
  }

  // ------------------------------------------------------------------------------------------- questions

  #answerTo(question: Question): unknown {
    if ("exchange" in question) return this.onExchange(question.exchange);
    return "counts" in question
      ? question.names.map((name) => this.#countOf(question.counts, name))
      : [...this.#audiences[question.names].keys()];
  }

  /** Gives the other nodes what this one keeps; resolves with what they do. */
  exchange(given: unknown): Promise<readonly unknown[]> {
    return this.#question({ exchange: given });
  }

  #question(question: Question): Promise<readonly unknown[]> {
    return this.#ask(Kind.Question, "", JSON.stringify(question));
  }

  /** What all nodes in reach say, this one among them. */
  async #askAll(question: Question): Promise<readonly unknown[]> {
    return [this.#answerTo(question), ...await this.#question(question)];
  }

  /** Channels or patterns that clients listen to, at this node only. */
  ownNames(how: Listening): string[] {
    return [...this.#audiences[how].keys()];
  }

  /** The same at all nodes. */
  async names(how: Listening): Promise<string[]> {
    return [...new Set((await this.#askAll({ names: how })).flat() as string[])];
  }

  /** How many clients of all nodes listen to just these names. */
  async counts(how: Listening, names: readonly string[]): Promise<number[]> {
    const answers = await this.#askAll({ counts: how, names }) as number[][];
    return names.map((_, i) => answers.reduce((sum, counts) => sum + counts[i], 0));
  }
}

function nameIn(isShard: boolean, channel: string): string {
  return `${isShard ? "s" : "c"}${channel}`;
}
