// One connection to the read-only Redis port: the handshake, authentication, and MULTI. The port
// forwards nothing, because a program that mixed stale reads with writes would lose updates.

import type { Principal } from "../../auth/mod.ts";
import { REDIS_REQUEST_SIZE_BYTES_MAX } from "../../base/limits.ts";
import { PONTOON_VERSION } from "../../base/version.ts";
import { type Access, encodeUserName } from "../../redis/access.ts";
import { checkRights } from "../../redis/authorization.ts";
import type { ResolvedCommand } from "../../redis/commands/command.ts";
import { checkedName, parseHello } from "../../redis/commands/connection.ts";
import { COMMAND_TABLE } from "../../redis/commands/table.ts";
import { NO_AUTH, WRONG_PASS, wrongArguments } from "../../redis/errors.ts";
import { replying } from "../../redis/replies.ts";
import { REDIS_VERSION } from "../../redis/version.ts";
import { checkReplySize, replyWithinBudget } from "../../redis_data/budget.ts";
import { CommandError } from "../../redis_data/command_error.ts";
import {
  ErrorReply,
  MapReply,
  OK,
  QUEUED,
  type Reply,
  type RespVersion,
  Status,
  VerbatimReply,
} from "../../redis_data/resp/reply.ts";
import type { CopyCommands } from "./copy_commands.ts";

/** Memory of a queued argument beside its bytes. */
const WORD_OVERHEAD_BYTES = 32;
const INFO = [
  "# Server",
  `redis_version:${REDIS_VERSION}`,
  "redis_mode:standalone",
  `pontoon_version:${PONTOON_VERSION}`,
  "",
  "# Persistence",
  // A client that waits for the end of loading could not read the prefixes that are whole.
  "loading:0",
  "",
].join("\r\n");
const EXEC_ABORT = "EXECABORT Transaction discarded because of previous errors.";
const TRANSACTION_COMMANDS = ["multi", "exec", "discard", "quit", "reset"];

interface Transaction {
  readonly queued: ResolvedCommand[];
  sizeBytes: number;
  isBroken: boolean;
}

export class Session {
  resp: RespVersion = 2;
  /** Whether the connection closes after the current reply. */
  isLeaving = false;
  readonly #id: number;
  readonly #commands: CopyCommands;
  readonly #access: Access;
  #token: string | undefined;
  #name = "";
  #transaction: Transaction | undefined;

  /** The commands that need no copy, by name. */
  readonly #own: Readonly<Record<string, ((words: readonly string[]) => Reply) | undefined>> = {
    ping: (words) => {
      if (words.length > 2) throw wrongArguments("ping");
      return words[1] ?? new Status("PONG");
    },
    echo: (words) => words[1],
    info: () => new VerbatimReply(INFO),
    auth: (words) => this.#logIn(words.length > 2 ? words[1] : undefined, words.at(-1)!),
    hello: (words) => this.#hello(words),
    select: (words) =>
      words[1] === "0"
        ? OK
        : new ErrorReply("ERR an edge proxy serves only database 0; use the cluster's Redis port"),
    readonly: () => OK,
    "client|setinfo": () => OK,
    "client|setname": (words) => (this.#name = checkedName(words[1]), OK),
    "client|getname": () => this.#name || null,
    "client|id": () => this.#id,
    quit: () => (this.isLeaving = true, OK),
    reset: () => {
      [this.resp, this.#name, this.#token, this.#transaction] = [2, "", undefined, undefined];
      return new Status("RESET");
    },
    multi: () => {
      if (this.#transaction !== undefined) {
        return new ErrorReply("ERR MULTI calls can not be nested");
      }
      this.#transaction = { queued: [], sizeBytes: 0, isBroken: false };
      return OK;
    },
    discard: () => (this.#endTransaction("DISCARD"), OK),
    exec: () => {
      const { queued, isBroken } = this.#endTransaction("EXEC");
      if (isBroken) return new ErrorReply(EXEC_ABORT);
      // The commands run in one turn of the event loop, and so on the same contents.
      return queued.map((request) => replying(() => this.#run(request, this.#authorize(request))));
    },
  };

  constructor(id: number, commands: CopyCommands, access: Access) {
    this.#id = id;
    this.#commands = commands;
    this.#access = access;
  }

  get isAuthenticated(): boolean {
    return !this.#access.requiresAuth() || this.#findPrincipal() !== undefined;
  }

  /** Executes or queues a request, and returns its reply. */
  execute(words: readonly string[], isTooLong: boolean): Reply {
    const reply = replyWithinBudget(() =>
      replying(() => {
        if (isTooLong) throw new CommandError("ERR the request is too long");
        const reply = this.#admit(COMMAND_TABLE.find(words));
        checkReplySize(reply);
        return reply;
      })
    );
    const isNested = words[0].toLowerCase() === "multi";
    if (reply instanceof ErrorReply && this.#transaction && !isNested) {
      this.#transaction.isBroken = true;
    }
    return reply;
  }

  #admit(request: ResolvedCommand): Reply {
    const { command: { name }, words } = request;
    const principal = this.#authorize(request);
    if (this.#own[name] === undefined) this.#commands.check(request);
    const rejection = principal && this.#access.begin(principal);
    if (rejection !== undefined) throw new CommandError(`TRYAGAIN ${rejection}`);
    // No command waits, so none counts against a limit on concurrency.
    if (principal !== undefined) this.#access.end(principal);
    const transaction = this.#transaction;
    if (transaction === undefined || TRANSACTION_COMMANDS.includes(name)) {
      return this.#run(request, principal);
    }
    transaction.sizeBytes += words.reduce(
      (sum, word) => sum + word.length + WORD_OVERHEAD_BYTES,
      0,
    );
    if (transaction.sizeBytes > REDIS_REQUEST_SIZE_BYTES_MAX) {
      throw new CommandError(
        `ERR the transaction exceeds the limit of ${REDIS_REQUEST_SIZE_BYTES_MAX} bytes`,
      );
    }
    transaction.queued.push(request);
    return QUEUED;
  }

  #run(request: ResolvedCommand, principal: Principal | undefined): Reply {
    const own = this.#own[request.command.name];
    return own
      ? own(request.words)
      : this.#commands.run(request, { id: this.#id, principal, isClusterMode: false });
  }

  /** Looks the token up again, because the token file may have been reloaded. */
  #findPrincipal(): Principal | undefined {
    return this.#token === undefined ? undefined : this.#access.find(this.#token);
  }

  /** Returns the principal that may send a request, if one is needed. Throws `CommandError`. */
  #authorize({ command, words }: ResolvedCommand): Principal | undefined {
    if (!this.#access.requiresAuth() || command.flags.includes("no_auth")) return undefined;
    const principal = this.#findPrincipal();
    if (principal === undefined) throw new CommandError(NO_AUTH);
    // Any other command gets the error that says where to send it.
    if (command.flags.includes("readonly")) checkRights(principal, command, words);
    return principal;
  }

  /** Without a token file, any password is accepted, so that a program can send home's. */
  #logIn(user: string | undefined, token: string): Reply {
    if (!this.#access.requiresAuth()) return OK;
    const principal = this.#access.find(token);
    const isValid = principal !== undefined &&
      [undefined, "default", encodeUserName(principal)].includes(user);
    if (!isValid) throw new CommandError(WRONG_PASS);
    this.#token = token;
    return OK;
  }

  #hello(words: readonly string[]): Reply {
    const { resp, user, password, name } = parseHello(words);
    if (password !== undefined) this.#logIn(user, password);
    if (!this.isAuthenticated) throw new CommandError(NO_AUTH);
    if (name !== undefined) this.#name = checkedName(name);
    this.resp = resp ?? this.resp;
    const server = { server: "redis", version: REDIS_VERSION, proto: this.resp, id: this.#id };
    return new MapReply(
      Object.entries({ ...server, mode: "standalone", role: "replica", modules: [] }),
    );
  }

  #endTransaction(command: string): Transaction {
    const transaction = this.#transaction;
    if (transaction === undefined) throw new CommandError(`ERR ${command} without MULTI`);
    this.#transaction = undefined;
    return transaction;
  }
}
