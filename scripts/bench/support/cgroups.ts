// Linux control groups (v1 or v2) for the processes of a benchmark. Each group is a new child of this
// process's cgroup, and disposal removes the children.

import { existsSync } from "node:fs";

type Controller = "cpu" | "memory";

const write = Deno.writeTextFileSync;
const readLines = (path: string): string[] => Deno.readTextFileSync(path).trim().split("\n");

/** Returns the directory of this process's cgroup in the hierarchy that has the controller. */
function findOwnCgroup(controller: Controller): { readonly dir: string; readonly isV2: boolean } {
  const has = (list: string) => list.split(",").includes(controller);
  const mounts = readLines("/proc/self/mounts").map((line) => line.split(" "));
  const v1 = mounts.find(([, , type, options]) => type === "cgroup" && has(options));
  const mount = v1 ?? mounts.find(([, , type]) => type === "cgroup2");
  const membership = readLines("/proc/self/cgroup").map((line) => line.split(":"))
    .find(([, controllers]) => v1 === undefined ? controllers === "" : has(controllers));
  if (mount === undefined || membership === undefined) throw new Error("no cgroup is mounted");
  return { dir: mount[1] + membership.slice(2).join(":"), isV2: v1 === undefined };
}

export class Cgroups implements Disposable {
  readonly isV2: boolean;
  readonly #controller: Controller;
  readonly #parent: string;
  /** The cgroups that disposal removes. */
  readonly #children = new Set<string>();
  /** Whether the constructor enabled the controller for the children of a v2 cgroup. */
  #hasDelegated = false;

  /** Throws if this process may not create cgroups. Call it before starting any child process. */
  constructor(controller: Controller) {
    this.#controller = controller;
    try {
      ({ dir: this.#parent, isV2: this.isV2 } = findOwnCgroup(controller));
      const own = this.create("load");
      if (this.isV2 && !existsSync(`${own}/${controller}.max`)) {
        // A v2 cgroup can enable a controller for its children only while it has no process.
        write(`${own}/cgroup.procs`, String(Deno.pid));
        write(`${this.#parent}/cgroup.subtree_control`, `+${controller}`);
        this.#hasDelegated = true;
      }
    } catch (cause) {
      this[Symbol.dispose]();
      throw new Error(
        `Cannot create ${controller} cgroups: ${cause instanceof Error ? cause.message : cause}. ` +
          "They need Linux and the right to create cgroups. With cgroup v2, run the benchmark alone " +
          "in a cgroup: systemd-run --user --scope -p Delegate=yes deno run -A scripts/bench/NAME.ts …",
      );
    }
  }

  /** Returns the directory of the named group, which is created if it does not exist. */
  create(name: string): string {
    const dir = `${this.#parent}/pontoon-bench-${Deno.pid}-${name}`;
    if (!this.#children.has(dir)) Deno.mkdirSync(dir);
    this.#children.add(dir);
    return dir;
  }

  /** Moves the remaining processes back to the parent cgroup, and removes the children. */
  [Symbol.dispose](): void {
    if (this.#hasDelegated) write(`${this.#parent}/cgroup.subtree_control`, `-${this.#controller}`);
    this.#hasDelegated = false;
    for (const dir of this.#children) {
      for (const pid of readLines(`${dir}/cgroup.procs`).filter(Boolean)) {
        write(`${this.#parent}/cgroup.procs`, pid);
      }
      Deno.removeSync(dir);
    }
    this.#children.clear();
  }
}
