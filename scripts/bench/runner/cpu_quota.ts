// Equal CPU quotas for the nodes of a benchmark, through Linux control groups (v1 or v2).
//
// On shared cores, a busy node takes the CPU time that its idle peers leave, which separate machines
// would not allow. With a quota per node, the busiest node limits the rate.

import { Cgroups } from "../support/cgroups.ts";

/** The kernel's default period of 100 ms would stop a node for longer than many requests take. */
const PERIOD_US = 5000;
const DEFAULT_PERIOD_US = 100_000;
/** The smallest quota per period that the kernel accepts. */
const QUOTA_US_MIN = 1000;

const write = Deno.writeTextFileSync;

/** A set of processes, each limited to the same share of a core. */
export class CpuQuotas implements Disposable {
  readonly #cores: number;
  readonly #isWholeProcess: boolean;
  readonly #cgroups = new Cgroups("cpu");

  /**
   * Throws if this process may not create cgroups. Call it before starting any child process. With
   * `isWholeProcess`, the quotas are those of a container: for all threads, with the default period.
   */
  constructor(cores: number, { isWholeProcess = false } = {}) {
    this.#isWholeProcess = isWholeProcess;
    this.#cores = cores;
  }

  /**
   * Limits a process. With cgroup v1, only its event loop counts. V8's compiler and collector would
   * otherwise use up the quota for seconds, although a real machine runs them on other cores.
   */
  limit(pid: number): void {
    const dir = this.#cgroups.create(String(pid));
    const periodUs = Math.max(
      this.#isWholeProcess ? DEFAULT_PERIOD_US : PERIOD_US,
      Math.ceil(QUOTA_US_MIN / this.#cores),
    );
    const quotaUs = Math.round(periodUs * this.#cores);
    if (this.#cgroups.isV2) write(`${dir}/cpu.max`, `${quotaUs} ${periodUs}`);
    else {
      write(`${dir}/cpu.cfs_period_us`, String(periodUs));
      write(`${dir}/cpu.cfs_quota_us`, String(quotaUs));
    }
    write(
      `${dir}/${this.#cgroups.isV2 || this.#isWholeProcess ? "cgroup.procs" : "tasks"}`,
      String(pid),
    );
  }

  [Symbol.dispose](): void {
    this.#cgroups[Symbol.dispose]();
  }
}
