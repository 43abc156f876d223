// Helpers for the external programs that benchmarks require or run in the background.

import { findProgram } from "../../support/find_program.ts";

export function hasPrograms(...names: string[]): boolean {
  return names.every((name) => findProgram(name) !== undefined);
}

/** Prints an installation hint and exits with code 0 if any of `names` is missing. */
export function needPrograms(packages: string, ...names: string[]): void {
  if (hasPrograms(...names)) return;
  console.log(`skipped: needs ${names.join(" and ")} (apt-get install ${packages})`);
  Deno.exit(0);
}

/** A background process that is killed on disposal. */
export class Background implements AsyncDisposable {
  readonly pid: number;
  readonly #child: Deno.ChildProcess;

  constructor(program: string, args: readonly string[]) {
    const streams = { stdin: "null", stdout: "null", stderr: "inherit" } as const;
    this.#child = new Deno.Command(program, { args: [...args], ...streams }).spawn();
    this.pid = this.#child.pid;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    try {
      this.#child.kill("SIGKILL");
    } catch {
      // The process has already exited.
    }
    await this.#child.status;
  }
}
