// Pastes the commands that `kv` prints into real interactive shells, to see what they pass to `kv`.

import { assertEquals } from "@std/assert";

const SHELLS = { bash: ["--norc", "--noediting", "-i"], zsh: ["-f", "-i", "+Z"] };

/** Returns the commands in a tool's messages. */
export const findCommands = (text: string): string[] => text.match(/(?<=^ {2})kv .*$/gm) ?? [];

/** Returns the arguments that `kv` gets from a command line, which both shells must agree on. */
export async function paste(line: string): Promise<string[]> {
  const [first, second] = await Promise.all(
    Object.entries(SHELLS).map(async ([shell, args]) => {
      const child = new Deno.Command(shell, {
        args,
        env: { HISTFILE: "/dev/null", LC_ALL: "C.UTF-8" },
        // An interactive shell must not take over the terminal of the test runner.
        detached: true,
        stdin: "piped",
        stdout: "piped",
        stderr: "piped",
      }).spawn();
      await new Blob([`kv() { printf '%s\\0' BEGIN "$@"; }\n${line}\n`]).stream().pipeTo(
        child.stdin,
      );
      const { stdout, stderr } = await child.output();
      const [head, ...words] = new TextDecoder().decode(stdout).split("\0");
      assertEquals(head.endsWith("BEGIN"), true, `${line}: ${new TextDecoder().decode(stderr)}`);
      return words.slice(0, -1);
    }),
  );
  assertEquals(first, second, line);
  return first;
}
