// A linger (`base/linger.ts`) for the tasks that share one Redis connection, such as the jobs of a
// worker. The connection reads ahead during a commit, and requests that arrive meanwhile show that
// it is shared. It then waits briefly for the tasks that it has answered, so that they all share the
// next commit. A single task never waits.

import { REDIS_PIPELINE_MAX } from "../../base/limits.ts";
import { Linger } from "../../base/linger.ts";
import type { Clock } from "../../platform/ports.ts";
import type { CommandClient } from "../commands/command.ts";
import type { ConnectionInput } from "./connection_input.ts";

export class SharedLinger {
  readonly #clock: Clock;
  readonly #client: CommandClient;
  readonly #input: ConnectionInput;
  #isCommitting = false;
  /** Whether several tasks seem to share the connection. */
  #isShared = false;
  /** The linger, which is created for the first wait. */
  #linger: Linger | undefined;

  constructor(clock: Clock, client: CommandClient, input: ConnectionInput) {
    this.#clock = clock;
    this.#client = client;
    this.#input = input;
  }

  /** Whether the running requests may take a commit. It holds from `noteCommit` to `countTasks`. */
  get isCommitting(): boolean {
    return this.#isCommitting;
  }

  /** Starts to read ahead, because the running requests may take a commit. */
  noteCommit(): void {
    this.#isCommitting = true;
    void this.#input.receive();
  }

  /** Lets a linger count the tasks again after a read. */
  noteArrival(): void {
    this.#linger?.noteArrival();
  }

  /**
   * Returns the number of tasks that share the connection, or 0 if there is no need to wait for any.
   * Call it before the replies to the last `answeredCount` requests are written.
   */
  countTasks(answeredCount: number): number {
    if (!this.#isCommitting) return 0;
    this.#isCommitting = false;
    // The successors of a failure are recognized by the unparsed input.
    if (this.#client.failures.size > 0 || answeredCount === REDIS_PIPELINE_MAX) return 0;
    const input = this.#input;
    const waitingCount = input.receivedBytes === 0 ? 0 : input.parse().requests.length;
    this.#isShared ||= waitingCount > 0;
    return this.#isShared ? answeredCount + waitingCount : 0;
  }

  /** Reads until each task has a request waiting, but only briefly. */
  async gather(taskCount: number): Promise<void> {
    const input = this.#input;
    const linger = this.#linger ??= new Linger(this.#clock);
    await linger.gather(taskCount, this.#clock.monotonicMs() - this.#client.lastUsedMs, () => {
      const { requests, fault } = input.parse();
      const mayGrow = fault === undefined && input.receive() !== undefined;
      return mayGrow ? requests.length : taskCount;
    });
    // Requests that arrive during the next commit will show whether the others are only late.
    this.#isShared = input.parsedCount >= taskCount;
  }
}
