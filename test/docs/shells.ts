// Pastes commands into an interactive shell, and records the arguments that their programs would
// get. No program runs: PATH is empty, so the shell calls its handler for unknown commands instead.

import { dirname } from "node:path";
import { findProgram } from "../../scripts/support/find_program.ts";

/** The flags for an interactive shell at its defaults, without startup files or a line editor. */
const FLAGS = { bash: ["--norc", "--noediting", "-i"], zsh: ["-f", "+Z", "-i"] };
const TIMEOUT_MS = 120_000;

const PRELUDE = `PS1= PS2= PROMPT_EOL_MARK= PATH=$PWD/none
record() { printf '%s\\n' "$(printf '[%s]' "$@")" >>"$CALLS"; }
command_not_found_handle() { record "$@"; }
command_not_found_handler() { record "$@"; }
kill() { record kill "$@"; }
echo() { record echo "$@"; }
source() { record source; }
`;

export interface Pasted {
  /** The arguments of each program that the command starts, sorted. */
  readonly calls: string[];
  /** The shell's own messages. */
  readonly errors: string;
}

/** Removes what could reach a real file or program: absolute paths, and programs given by path. */
function confine(command: string): string {
  return command.replaceAll(/(?<=^|[\s<>|;&('"])\/(?=\w)/g, "root-")
    .replaceAll(/(?<=(?:^|[|;&]|\bdo) *)[\w.]+\/[\w./-]+/g, (path) => path.replaceAll("/", "-"));
}

/** Pastes the commands in order, in a new directory that contains only the empty `files`. */
export async function paste(
  shell: keyof typeof FLAGS,
  commands: readonly string[],
  files: readonly string[] = [],
): Promise<Pasted[]> {
  const dir = Deno.makeTempDirSync({ prefix: "pontoon-shell-" });
  try {
    for (const file of [...files, ...commands.map((_, index) => `.calls/${index}`)]) {
      Deno.mkdirSync(dirname(`${dir}/${file}`), { recursive: true });
      Deno.writeTextFileSync(`${dir}/${file}`, "");
    }
    const input = commands.map((command, index) =>
      // A background job would make the shell print its number.
      `CALLS=.calls/${index}; printf '\\0' >&2\n${confine(command).replace(/ &$/, "")}\n`
    );
    const child = new Deno.Command(findProgram(shell)!, {
      args: FLAGS[shell],
      cwd: dir,
      clearEnv: true,
      env: { HOME: dir, LANG: "C.UTF-8" },
      // In a session of its own, the shell cannot read from the test's terminal.
      detached: true,
      stdin: "piped",
      stdout: "null",
      stderr: "piped",
      signal: AbortSignal.timeout(TIMEOUT_MS),
    }).spawn();
    const script = `${PRELUDE}${input.join("")}printf '\\0' >&2\n`;
    const [, stderr] = await Promise.all([
      new Blob([script]).stream().pipeTo(child.stdin),
      child.stderr.text(),
      child.status,
    ]);
    const errors = stderr.split("\0").slice(1, -1);
    return commands.map((_, index) => ({
      calls: Deno.readTextFileSync(`${dir}/.calls/${index}`).split("\n").filter(Boolean).sort(),
      errors: errors[index]?.trim() ?? "the shell did not get this far",
    }));
  } finally {
    Deno.removeSync(dir, { recursive: true });
  }
}
