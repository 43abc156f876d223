// Adapts a node's V8 flags to the Deno that runs a launcher. V8 drops flags without notice, and Deno
// exits on an unknown flag before it runs any code.

const PREFIX = "--v8-flags=";

/** Returns a `--v8-flags=…` argument without the flags that this process's Deno does not list. */
export function keepKnownV8Flags(argument: string): string {
  const args = ["eval", `${PREFIX}--help`, "0"];
  const { stdout } = new Deno.Command(Deno.execPath(), { args }).outputSync();
  const listed = new Set(new TextDecoder().decode(stdout).match(/(?<=^ {2})--[\w-]+/gm));
  const known = argument.slice(PREFIX.length).split(",")
    .filter((flag) => listed.has(flag.split("=")[0].replace(/^--no-/, "--")));
  // If the list has changed its format, Deno itself judges the flags.
  return known.length === 0 ? argument : PREFIX + known.join(",");
}
