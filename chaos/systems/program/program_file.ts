// Finds the executable that a command names, on the runner's machine or on a host.

import { existsSync, statSync } from "node:fs";
import { resolve } from "node:path";

/** Resolves a program name to an executable file, as the user's shell would. */
export function programFile(word: string, folder: string): string {
  const candidates = word.includes("/")
    ? [resolve(folder, word)]
    : (Deno.env.get("PATH") ?? "").split(":").filter((part) => part !== "")
      .map((part) => resolve(folder, part, word));
  const found = candidates.find((path) => existsSync(path) && statSync(path).isFile());
  if (found === undefined) {
    throw new Error(
      `Cannot find the program ${word} ${word.includes("/") ? `in ${folder}` : "on the PATH"}`,
    );
  }
  if ((statSync(found).mode & 0o111) === 0) {
    throw new Error(
      `Cannot run ${word}: it is not executable (chmod +x, or name its interpreter first)`,
    );
  }
  // Keep the path as given, like a shell, because some programs inspect their own name.
  return word.includes("/") ? resolve(folder, word) : found;
}
