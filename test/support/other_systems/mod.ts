// Environments in which Deno and its descendants behave as on macOS or Windows. They find a use of
// Linux's features, but they do not replace a run on those systems.

import { fileURLToPath } from "node:url";
import { findProgram } from "../../../scripts/support/find_program.ts";

/** The programs that macOS has and the manual uses, and those that its reader installs. */
const MACOS_PROGRAMS = [
  ..."bash cat cp curl env git grep ls pgrep ps sed seq sh wc".split(" "),
  ..."mariadbd redis-cli redis-server".split(" "),
];

/** Returns the value of NODE_OPTIONS that loads the imitation of a system into Node and Deno. */
export function preload(system: "macos" | "windows"): string {
  return `--require ${JSON.stringify(fileURLToPath(new URL(`${system}.cjs`, import.meta.url)))}`;
}

/** Returns the variables that imitate macOS. It fills the new folder `bin` with their PATH. */
export function imitateMacos(bin: string): Record<string, string> {
  Deno.mkdirSync(bin);
  Deno.symlinkSync(Deno.execPath(), `${bin}/deno`);
  for (const name of MACOS_PROGRAMS) {
    const path = findProgram(name);
    if (path !== undefined) Deno.symlinkSync(path, `${bin}/${name}`);
  }
  return { PATH: bin, NODE_OPTIONS: preload("macos") };
}
