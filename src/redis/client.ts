// What the door knows of one connection: the client's name, how it wants its answers, the transaction that it is
// gathering.

import type { LogIndex, Revision } from "../base/ids.ts";
import type { Address } from "../platform/ports.ts";
import type { Key } from "../store/types.ts";
import type { Principal } from "../auth/mod.ts";
import type { Command } from "./commands/command.ts";
import type { Listening } from "./push/channels.ts";
import type { PushReply, Reply, RespVersion } from "./protocol/reply.ts";
import type { Tracked } from "./push/tracking.ts";

/** A request that waits for EXEC. */
export interface Queued {
  readonly command: Command;
  readonly words: readonly string[];
  /** Absent: the first. */
  readonly database?: number;
}

/** How a key was when WATCH was told of it. */
export interface Sight {
  /** 0: there was none. */
  readonly revision: Revision;
  /** How far the partition was then. */
  readonly seenAt: LogIndex;
}

/** What EXEC will carry out. */
export interface Transaction {
  readonly queued: Queued[];
  /** A request was refused: EXEC will refuse all. */
  isBroken: boolean;
  sizeBytes: number;
  /** Where the next command belongs, as the SELECTs that wait say. */
  database: number;
}

/** The connection as commands may use it. */
export interface Line {
  /** Tells the client something that belongs to none of its requests. */
  push(reply: PushReply): void;
  /**
   * While a command waits: sends what was answered before it, and calls `onGone` if the client closes the connection
   * meanwhile.
   */
  watchOver(onGone: () => void): void;
  /** Ends the connection now, whatever is on its way. */
  cut(): void;
}

export class Client {
  resp: RespVersion = 2;
  /** The one that it has selected. */
  database = 0;
  name = "";
  libraryName = "";
  libraryVersion = "";
  /** The token that it showed, to be looked up again when tokens change. */
  token: string | undefined;
  principal: Principal | undefined;
  transaction: Transaction | undefined;
  /** Keys that must not change before EXEC. */
  readonly watched = new Map<Key, Sight>();
  /** A WATCH was refused: what comes after it must not go on without. */
  isUnwatched = false;
  /** Names of channels and patterns. */
  readonly listening: Readonly<Record<Listening, Set<string>>> = {
    channel: new Set(),
    pattern: new Set(),
    shard: new Set(),
  };
  /** Its part in CLIENT TRACKING. */
  tracked: Tracked | undefined;
  /** Which answers are left out. */
  silence: "none" | "all" | "this and next" | "next" = "none";
  /** It has said goodbye: what it sent after that is ignored. */
  isLeaving = false;
  /** Ends the wait of the command under way with a reply; absent unless one waits. */
  endWait: ((reply: Reply) => void) | undefined;
  lastCommand = "";
  lastUsedMs: number;

  /**
   * `isStrict`: it came to the port for clients of clusters, where this node answers for the keys that it leads and
   * says of others where they are.
   */
  constructor(
    readonly id: number,
    readonly remote: Address,
    readonly local: Address,
    readonly isStrict: boolean,
    readonly connectedMs: number,
    readonly line: Line,
  ) {
    this.lastUsedMs = connectedMs;
  }

  /** How many channels and patterns it listens to. */
  get subscriptionCount(): number {
    return this.listening.channel.size + this.listening.pattern.size;
  }

  /** Whether it subscribes to anything or tracks keys. */
  get receivesPushes(): boolean {
    return this.subscriptionCount + this.listening.shard.size > 0 || this.tracked !== undefined;
  }

  /** EXEC goes by no key any more. */
  forgetWatched(): void {
    this.watched.clear();
    this.isUnwatched = false;
  }

  /** As if it had just connected, except for its subscriptions. */
  reset(): void {
    this.resp = 2;
    this.database = 0;
    this.name = "";
    this.token = undefined;
    this.principal = undefined;
    this.transaction = undefined;
    this.forgetWatched();
    this.silence = "none";
  }
}
