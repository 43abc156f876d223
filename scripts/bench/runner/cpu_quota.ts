// Equal CPU quotas for the nodes of a benchmark, through Linux control groups (v1 or v2).
//
// On shared cores, a busy node takes the CPU time that its idle peers leave, which separate machines
// would not allow. With a quota per node, the busiest node limits the rate. Each node gets a new
// child of this process's cgroup, and disposal removes the children.

import { existsSync } from "node:fs";

/** The kernel's default period of 100 ms would stop a node for longer than many requests take. */
const PERIOD_US = 5000;
/** The smallest quota per period that the kernel accepts. */
const QUOTA_US_MIN = 1000;

const write = Deno.writeTextFileSync;
const readLines = (path: string): string[] => Deno.readTextFileSync(path).trim().split("\n");

/** Returns the directory of this process's cgroup in the hierarchy that has the CPU controller. */
function findOwnCgroup(): { readonly dir: string; readonly isV2: boolean } {
  const hasCpu = (list: string) => list.split(",").includes("cpu");
  const mounts = readLines("/proc/self/mounts").map((line) => line.split(" "));
  const v1 = mounts.find(([, , type, options]) => type === "cgroup" && hasCpu(options));
  const mount = v1 ?? mounts.find(([, , type]) => type === "cgroup2");
  const membership = readLines("/proc/self/cgroup").map((line) => line.split(":"))
    .find(([, controllers]) => v1 === undefined ? controllers === "" : hasCpu(controllers));
  if (mount === undefined || membership === undefined) throw new Error("no cgroup is mounted");
  return { dir: mount[1] + membership.slice(2).join(":"), isV2: v1 === undefined };
}

/** A set of processes, each limited to the same share of a core. */
export class CpuQuotas implements Disposable {
  readonly #cores: number;
  readonly #parent: string;
  readonly #isV2: boolean;
  /** The cgroups that disposal removes. */
  readonly #children: string[] = [];
  /** Whether the constructor enabled the CPU controller for the children of a v2 cgroup. */
  #hasDelegated = false;

  /** Throws if this process may not create cgroups. Call it before starting any child process. */
  constructor(cores: number) {
    this.#cores = cores;
    try {
      ({ dir: this.#parent, isV2: this.#isV2 } = findOwnCgroup());
      const own = this.#createChild("load");
      if (this.#isV2 && !existsSync(`${own}/cpu.max`)) {
        // A v2 cgroup can enable a controller for its children only while it has no process.
        write(`${own}/cgroup.procs`, String(Deno.pid));
        write(`${this.#parent}/cgroup.subtree_control`, "+cpu");
        this.#hasDelegated = true;
      }
    } catch (cause) {
      this[Symbol.dispose]();
      throw new Error(
        `Cannot set CPU quotas: ${cause instanceof Error ? cause.message : cause}. They need ` +
          "Linux and the right to create cgroups. With cgroup v2, run the benchmark alone in a " +
          "cgroup: systemd-run --user --scope -p Delegate=yes deno run -A scripts/bench/peers.ts …",
      );
    }
  }

  /**
   * Limits a process. With cgroup v1, only its event loop counts. V8's compiler and collector would
   * otherwise use up the quota for seconds, although a real machine runs them on other cores.
   */
  limit(pid: number): void {
    const dir = this.#createChild(String(pid));
    const periodUs = Math.max(PERIOD_US, Math.ceil(QUOTA_US_MIN / this.#cores));
    const quotaUs = Math.round(periodUs * this.#cores);
    if (this.#isV2) write(`${dir}/cpu.max`, `${quotaUs} ${periodUs}`);
    else {
      write(`${dir}/cpu.cfs_period_us`, String(periodUs));
      write(`${dir}/cpu.cfs_quota_us`, String(quotaUs));
    }
    write(`${dir}/${this.#isV2 ? "cgroup.procs" : "tasks"}`, String(pid));
  }

  #createChild(name: string): string {
    const dir = `${this.#parent}/pontoon-bench-${Deno.pid}-${name}`;
    Deno.mkdirSync(dir);
    this.#children.push(dir);
    return dir;
  }

  /** Moves the remaining processes back to the parent cgroup, and removes the children. */
  [Symbol.dispose](): void {
    if (this.#hasDelegated) write(`${this.#parent}/cgroup.subtree_control`, "-cpu");
    this.#hasDelegated = false;
    for (const dir of this.#children.splice(0)) {
      for (const pid of readLines(`${dir}/cgroup.procs`).filter(Boolean)) {
        write(`${this.#parent}/cgroup.procs`, pid);
      }
      Deno.removeSync(dir);
    }
  }
}
