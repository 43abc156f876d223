// Names the launcher of this process, for the commands that a user is meant to copy.

import { readVariable } from "./environment.ts";

/** Returns the words before a task's name. The package's executable sets the variable. */
export function nameLauncher(): string {
  return readVariable("PONTOON_LAUNCHER") === "npx" ? "npx pontoon" : "deno task";
}
