// Times the commands of one connection, for the command statistics and the slow log. A connection
// replies once per request and in order, so a queue pairs each reply with its command.
//
// A command is charged the time since the previous reply, or since its pipeline was read. Unlike in
// Redis, that includes replication. Of the commands that are executed together, the first is
// charged for all, so that a slow pipeline makes one entry. Time that a command spends blocked does
// not count.
//
// In the request metrics, each command instead has the whole time that its client has waited, and a
// transaction is one request.

import type { Principal } from "../../auth/mod.ts";
import type { NodeMetrics, Operation } from "../../node/metrics.ts";
import type { Clock } from "../../platform/ports.ts";
import { ErrorReply, QUEUED, type Reply } from "../../redis_data/resp/reply.ts";
import type { Client } from "../client.ts";
import type { CommandInfo } from "../commands/command_info.ts";
import { classifyCommand, toHttpStatus } from "../request_labels.ts";
import type { SlowLog } from "../slow_log.ts";
import type { RedisStats } from "../stats.ts";

interface TimerDeps {
  readonly clock: Clock;
  readonly stats: RedisStats;
  readonly slowLog: SlowLog;
  readonly service: { readonly meters: Pick<NodeMetrics, "recordResponse"> };
  readonly commands: { peek(request: readonly string[]): CommandInfo | undefined };
}

/** Cache of the operation of each command, by name. It is null if the command does not count. */
const operations = new Map<string, Operation | null>();

/**
 * Whether a request has failed without being executed, has its reply already, or must still run.
 */
export type StartState = "rejected" | "replied" | "pending";

/** A request whose reply has not been sent yet. */
interface Started {
  /** The command's name, or undefined if the request names no valid command. */
  readonly name: string | undefined;
  readonly words: readonly string[];
  readonly principal: Principal | undefined;
  readonly state: StartState;
}

export class CommandTimer {
  readonly #deps: TimerDeps;
  readonly #client: Client;
  readonly #started: Started[] = [];
  #repliedCount = 0;
  #isBlocked = false;
  /** Whether the current burst of replies has been charged, which saves reading the clock again. */
  #isCharged = false;
  /** Time of the last reply that was charged. */
  #repliedMs = -Infinity;
  /** Time of the last reply to a blocked command, for which its successors have waited. */
  #unblockedMs = -Infinity;
  /** The operation as which the open transaction counts. */
  #queued: "get" | "txn" = "get";

  constructor(deps: TimerDeps, client: Client) {
    this.#deps = deps;
    this.#client = client;
  }

  start(name: string | undefined, words: readonly string[], state: StartState): void {
    this.#started.push({ name, words, principal: this.#client.principal, state });
  }

  /** Notes that the oldest command waits for data. */
  block(): void {
    this.#isBlocked = true;
  }

  /** Records the reply to the oldest request. See `Output.respond` for `followsAtOnce`. */
  finish(reply: Reply, followsAtOnce: boolean): void {
    if (!followsAtOnce) this.#isCharged = false;
    const { name, words, principal, state } = this.#started[this.#repliedCount++];
    if (this.#repliedCount === this.#started.length) {
      for (; this.#repliedCount > 0; this.#repliedCount--) this.#started.pop();
    }
    const { clock, stats, slowLog } = this.#deps;
    if (reply instanceof ErrorReply) stats.countError(reply.text);
    if (name === undefined) return;
    const counts = stats.forCommand(name);
    if (state !== "pending") this.#countRequest(name, words, reply, 0);
    if (state === "rejected") return void counts.rejectedCalls++;
    counts.calls++;
    if (reply instanceof ErrorReply) counts.failedCalls++;
    // An immediate reply has only waited for the commands after it.
    if (state === "replied" && this.#started.length > 0) return;
    const { lastUsedMs, remote: address, name: clientName } = this.#client;
    const startMs = Math.max(lastUsedMs, this.#repliedMs);
    if (!this.#isCharged) this.#repliedMs = clock.monotonicMs();
    this.#isCharged = true;
    const durationUs = this.#isBlocked ? 0 : Math.round((this.#repliedMs - startMs) * 1000);
    if (this.#isBlocked) this.#unblockedMs = this.#repliedMs;
    if (state === "pending") {
      const waitedMs = this.#repliedMs - Math.max(lastUsedMs, this.#unblockedMs);
      this.#countRequest(name, words, reply, this.#isBlocked ? undefined : waitedMs);
    }
    this.#isBlocked = false;
    counts.durationUs += durationUs;
    if (durationUs < slowLog.thresholdUs || slowLog.thresholdUs < 0) return;
    slowLog.add({
      name,
      words,
      principal,
      wallMs: clock.wallMs(),
      durationUs,
      address,
      clientName,
    });
  }

  #countRequest(
    name: string,
    words: readonly string[],
    reply: Reply,
    durationMs: number | undefined,
  ): void {
    let operation = name === "exec" ? this.#queued : operations.get(name);
    if (operation === undefined) {
      const command = this.#deps.commands.peek(words);
      operations.set(name, operation = (command && classifyCommand(command)) ?? null);
    }
    if (name === "multi") this.#queued = "get";
    if (operation === null) return;
    if (reply !== QUEUED) {
      this.#deps.service.meters.recordResponse(operation, toHttpStatus(reply), durationMs);
    } else if (operation !== "get" && operation !== "scan") this.#queued = "txn";
  }
}
