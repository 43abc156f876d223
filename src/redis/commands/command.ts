// What one command is: its name, its arguments, and how it is carried out. A command never touches the store itself: it
// says which operations it needs, and makes a reply of their results.

import type { Role } from "../../auth/mod.ts";
import type {
  Expiry,
  Key,
  PartitionTimeMs,
  RecordView,
  TxnOperation,
  TxnOperationResult,
} from "../../store/types.ts";
import type { Lists } from "../../store/mod.ts";
import type { Reply } from "../protocol/reply.ts";
import type { Client, Queued } from "../client.ts";
import type { Door } from "../door.ts";
import type { Draft } from "../execution/drafts.ts";
import type { BlockingCall } from "../blocking/blocking_call.ts";
import type { Structures } from "../structures/structures.ts";

/** As `COMMAND` tells them; clients of a cluster route by `readonly`. */
export type Flag =
  | "write"
  | "readonly"
  | "admin"
  | "fast"
  | "noscript"
  | "loading"
  | "stale"
  | "no_auth"
  | "no_multi"
  | "movablekeys"
  | "pubsub"
  | "skip_monitor"
  | "skip_slowlog"
  | "denyoom"
  | "blocking";

export type Group =
  | "connection"
  | "server"
  | "cluster"
  | "sentinel"
  | "generic"
  | "string"
  | "bitmap"
  | "transactions"
  | "scripting"
  | "hash"
  | "set"
  | "sorted-set"
  | "list"
  | "stream"
  | "pubsub";

/** Where the keys stand among a request's words, as Redis says it: the command itself is word 0. */
export interface KeyPlaces {
  readonly first: number;
  /** From the end if negative. */
  readonly last: number;
  readonly step: number;
}

/** What is asked of the store, and what to answer. */
export interface Work {
  /** In order; each names a key. */
  readonly operations: readonly TxnOperation[];
  /** `results` are those of the operations; `timeMs` is partition time, to tell how long a key has to live. */
  reply(results: readonly TxnOperationResult[], timeMs: PartitionTimeMs): Reply;
  /** The operations need not be done together: their keys may be of several partitions. */
  readonly divisible?: boolean;
  /** ReadsThenWrites that keys must still have, 0 for none: else nothing is done, and the reply is NO_LIST. */
  readonly requires?: ReadonlyMap<Key, number>;
  /** What it does with structures: those with long values are no part of records. */
  readonly edit?: Edit;
  /** `reply` also takes the results of operations that failed. */
  readonly takesFailures?: boolean;
}

/** A record that a command decides from. */
export interface SourceRecord extends RecordView {
  /** The expiry for a copy. It is relative if the same transaction has set a time to live. */
  readonly expiry: Expiry;
}

/** What is decided from what keys hold: they are read first, and nothing is done if they have changed meanwhile. */
export interface ReadThenWrite {
  /** Of one partition. */
  readonly keys: readonly Key[];
  /** `held` is what the keys hold, in their order, `listsOf` the items of a long value. May run several times, and throw a {@linkcode CommandError}. */
  decide(
    held: readonly (SourceRecord | undefined)[],
    timeMs: PartitionTimeMs,
    listsOf: (key: Key) => Lists,
  ): Work;
}

/** What is done to the structures that keys hold, or read from them if the command is `readonly`. */
export interface Edit {
  /** Of one partition. */
  readonly keys: readonly Key[];
  /** May run several times. May throw a {@linkcode CommandError}, before it has changed anything. */
  run(structures: Structures, timeMs: PartitionTimeMs): Reply;
}

/** A request on its way: its client, and the door that it came by. */
export interface Call {
  readonly client: Client;
  readonly door: Door;
  /** Of the command itself in lower case, then its arguments as they came. */
  readonly words: readonly string[];
  /** The one that the client has selected; absent: the first. */
  readonly database?: number;
}

/** How a command is carried out. All of them may throw a {@linkcode CommandError}. */
export type Manner =
  | PlainManner
  /** As what the client sent before decides. */
  | { readonly choose: (call: Call) => PlainManner };

export type PlainManner =
  /** At once, from what the node and the connection know. */
  | { readonly answer: (call: Call) => Reply }
  /** By operations on keys, which go together with those of its neighbours in a pipeline. */
  | { readonly work: (call: Call) => Work }
  /** By operations that depend on what keys hold. */
  | { readonly revise: (call: Call) => ReadThenWrite }
  /** By looking at structures, or changing them. */
  | { readonly edit: (call: Call) => Edit }
  /** By other commands, together. */
  | { readonly draft: (call: Call) => Draft | Promise<Draft> }
  /** In steps of its own: what came before it has been answered, what follows waits. */
  | { readonly steps: (call: Call) => Promise<Reply> | Reply };

export type Command = Manner & {
  /** In lower case. */
  readonly name: string;
  /** Words, the command's name among them; negative: the least number. */
  readonly arity: number;
  readonly flags: readonly Flag[];
  readonly group: Group;
  /** Version of Redis that had it first. */
  readonly since: string;
  readonly summary: string;
  /** Absent: it names none. */
  readonly keys?: KeyPlaces;
  /** Its keys, where no places describe them. */
  readonly keysOf?: (words: readonly string[]) => readonly Key[];
  /** What the named keys hold decides which others it needs. */
  readonly findsKeys?: boolean;
  /** The command that stands for this one where its arguments ask for another manner. */
  readonly variant?: (words: readonly string[]) => Command | undefined;
  /** What is left to do once the command has taken effect: with its transaction, if it is part of one. */
  readonly after?: (call: Call) => void;
  /**
   * How it is carried out outside of transactions and scripts: once all that the client sent before has taken effect. May
   * throw a {@linkcode CommandError}.
   */
  readonly alone?: (call: Call) => Promise<Reply>;
  /** How it waits where it finds nothing. In a transaction it doesn't. */
  readonly blockingCall?: (call: Call) => BlockingCall;
  /** Carried out also between MULTI and EXEC, instead of waiting. */
  readonly immediate?: boolean;
  /** The same for clients of another database, where it is more than other names for its keys. */
  readonly inDatabase?: (database: number) => Command;
  /** The roles that it needs, if its flags do not imply them. */
  readonly roles?: (words: readonly string[]) => readonly Role[];
  /** Whether a command that writes also tells what was there. */
  readonly reveals?: (words: readonly string[]) => boolean;
};

/** Every command that the door knows. */
export interface CommandTable {
  /** What a request asks for, its first word made the command's name. Throws {@linkcode CommandError}. */
  find(request: readonly string[]): Queued;
  all(): Iterable<Command>;
  /** By lower-case name; `config|get` for a subcommand. */
  named(name: string): Command | undefined;
  /** Whether the name is nothing without a subcommand. */
  isContainer(name: string): boolean;
}

/** A command that can't be carried out. The message is the reply, its code included. */
export class CommandError extends Error {
  override name = "CommandError";
}

/** The keys that a request names. */
export function keysOf(command: Command, words: readonly string[]): readonly Key[] {
  if (command.keysOf !== undefined) return command.keysOf(words);
  if (command.keys === undefined) return [];
  const { first, last, step } = command.keys;
  const end = last < 0 ? words.length + last : last;
  const keys: Key[] = [];
  for (let at = first; at <= end && at < words.length; at += step) keys.push(words[at]);
  return keys;
}
