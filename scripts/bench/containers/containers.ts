// Memory cgroups of one size, and clusters whose nodes each run in one with default flags.

import { existsSync } from "node:fs";
import { TestCluster } from "../../support/cluster.ts";
import { Cgroups } from "../support/cgroups.ts";

export const KiB = 1024;
export const MiB = 1024 * KiB;

export class Containers implements Disposable {
  readonly sizeBytes: number;
  readonly #cgroups = new Cgroups("memory");

  constructor(sizeMiB: number) {
    this.sizeBytes = sizeMiB * MiB;
  }

  /** Returns the words that run a command in the named container, which has no swap. */
  wrap(name: string): string[] {
    const dir = this.#cgroups.create(name);
    const limits = this.#cgroups.isV2
      ? { "memory.max": this.sizeBytes, "memory.swap.max": 0 }
      : { "memory.limit_in_bytes": this.sizeBytes, "memory.swappiness": 0 };
    for (const [file, value] of Object.entries(limits)) {
      if (existsSync(`${dir}/${file}`)) Deno.writeTextFileSync(`${dir}/${file}`, String(value));
    }
    return ["sh", "-c", 'echo $$ > "$0/cgroup.procs" && exec "$@"', dir];
  }

  /** Returns the memory of the named container that the kernel cannot reclaim. */
  measureAnonymousBytes(name: string): number {
    const stat = Deno.readTextFileSync(`${this.#cgroups.create(name)}/memory.stat`);
    return Number(/^(?:rss|anon) (\d+)$/m.exec(stat)![1]);
  }

  startCluster(nodes: number, checkout?: string): TestCluster {
    const wrapper = (name: string) => this.wrap(name);
    return TestCluster.start({ nodes, partitions: 8, redis: true, wrapper, checkout });
  }

  [Symbol.dispose](): void {
    this.#cgroups[Symbol.dispose]();
  }
}
