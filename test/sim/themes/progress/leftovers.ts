// Finds what an idle cluster still holds for requests that have ended.

import { RedisContext } from "../../../../src/redis/context.ts";
import type { Scheduler } from "../../world/clock.ts";
import { findReservations, lockedKeys } from "../../world/cluster_state.ts";
import type { SimNode } from "../../world/sim_node.ts";

export class Leftovers implements Disposable {
  /** The Redis frontend of each process that has executed a command. */
  readonly #frontends = new Map<unknown, RedisContext>();
  readonly #count = RedisContext.prototype.count;

  constructor(scheduler: Scheduler, readonly nodes: readonly SimNode[]) {
    const [frontends, count] = [this.#frontends, this.#count];
    RedisContext.prototype.count = function (...args) {
      if (![...frontends.values()].includes(this)) frontends.set(scheduler.running, this);
      count.apply(this, args);
    };
  }

  [Symbol.dispose](): void {
    RedisContext.prototype.count = this.#count;
  }

  /** Describes a reservation, lock or long request, if there is one. */
  findHeld(): string | undefined {
    return findReservations(this.nodes) ?? lockedKeys(this.nodes) ??
      this.#find("long requests", ({ longTurns }) => longTurns.size);
  }

  /** Describes a lane that still has commands. */
  findSideQueue(): string | undefined {
    return this.#find("keys in busy lanes", ({ contendedKeyCount }) => contendedKeyCount);
  }

  #find(what: string, countIn: (frontend: RedisContext) => number): string | undefined {
    for (const { name, process } of this.nodes) {
      const frontend = this.#frontends.get(process?.incarnation);
      if (frontend && countIn(frontend) > 0) return `${name} has ${countIn(frontend)} ${what}`;
    }
  }
}
