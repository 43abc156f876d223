// Redis workers that block on one list without a timeout. No item may stay in the list beside a
// blocked worker, or be popped twice. Only a pop with an unknown outcome may lose an item.

import type { SimNode } from "../../world/sim_node.ts";
import { classifyFailure } from "../api/redis/failures.ts";
import { type BurstHost, requireThat } from "../burst.ts";
import { call, CAUSE_MS_MAX, Listeners, type Session } from "./listeners.ts";

export class BlockedPops extends Listeners {
  readonly #acknowledged = new Set<number>();
  readonly #rejected = new Set<number>();
  readonly #popped = new Set<number>();
  #count = 0;
  #unknownPopCount = 0;

  constructor(host: BurstHost, clientCount: number) {
    super(host, clientCount, "jobs");
  }

  protected async listen(session: Session): Promise<string | undefined> {
    const redis = await this.dial(session);
    if (redis === undefined) return undefined;
    session.isListening = true;
    for (;;) {
      const reply = await call(redis, ["BLPOP", this.key, 0]);
      if (!Array.isArray(reply)) return this.#noteFailure(session.node, reply);
      const item = Number(reply[1]);
      const describe = () => `item ${item} of ${this.key} was popped twice`;
      requireThat("outcomes are true", !this.#popped.has(item), describe);
      this.#popped.add(item);
    }
  }

  /** Returns the cause of a failed pop, unless a fault can have failed one of its attempts. */
  #noteFailure(node: SimNode, reply: unknown): string | undefined {
    const failure = classifyFailure(reply);
    if (failure === "unknown") this.#unknownPopCount++;
    const isOfAttempt = failure !== undefined && !/connection closed|UNBLOCKED/.test(`${reply}`);
    const affectedMs = this.host.outages.untilMs(node.name, [this.key]);
    return isOfAttempt && performance.now() < affectedMs + CAUSE_MS_MAX ? undefined : `${reply}`;
  }

  protected async produce(node: SimNode): Promise<boolean> {
    const item = this.#count++;
    const { failure } = await this.send(node, ["RPUSH", this.key, item]);
    if (failure === undefined) this.#acknowledged.add(item);
    if (failure === "none") this.#rejected.add(item);
    return failure === undefined;
  }

  protected async findUnserved(node: SimNode): Promise<string | undefined> {
    const { reply } = await this.send(node, ["LLEN", this.key]);
    if (reply !== 0) return `LLEN is ${reply} beside ${this.describe(0)}`;
    const invented = [...this.#rejected.intersection(this.#popped)];
    if (invented.length > 0) return `the rejected items ${invented} were popped`;
    const lost = [...this.#acknowledged.difference(this.#popped)];
    return lost.length > this.#unknownPopCount ? `the items ${lost} are lost` : undefined;
  }
}
