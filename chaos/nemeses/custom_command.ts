// User-defined nemeses, given as `--fault 'NAME: BEGIN / END'`. The first command injects the fault
// and the second heals it.

import { markOnset } from "../base/fault_onset.ts";
import { split } from "../systems/network_layout.ts";
import { hideVariables } from "../base/secrets.ts";
import { userFolder } from "../systems/program/command.ts";
import { programFile } from "../systems/program/program_file.ts";
import { CommandLineError, type CommandWords, shellSplit } from "../systems/program/shell_split.ts";
import type { ActiveFault, Nemesis, System, SystemNode } from "../types.ts";
import { choose } from "./targets.ts";

const PARTS = /^([\w-]+):\s+(.+?)\s+\/\s+(.+)$/s;
const PLACEHOLDER = /\{([a-z]+)\}/g;
const TIMEOUT_MS = 15_000;
/** Maximum length of command output that is reported. */
const TEXT_CHARACTERS_MAX = 200;

/** Placeholders that expand to properties of the target node. */
const PLACEHOLDERS: Readonly<Record<string, (node: SystemNode) => string>> = {
  name: ({ name }) => name,
  id: ({ name }) => name.slice(1),
  host: ({ directHttp }) => split(directHttp).host,
  port: ({ directHttp }) => String(split(directHttp).port),
  data: ({ dataDir }) => dataDir,
};

interface Outcome {
  readonly succeeded: boolean;
  readonly text: string;
}

/** Splits a command into arguments, expands environment variables and validates placeholders. */
function parseCommandLine(command: string): CommandWords {
  const words = shellSplit(command, (name) => Deno.env.get(name));
  for (const [, name] of command.matchAll(PLACEHOLDER)) {
    if (name! in PLACEHOLDERS) continue;
    const known = Object.keys(PLACEHOLDERS).map((one) => `{${one}}`).join(", ");
    throw new CommandLineError(`unknown placeholder {${name}}: use one of ${known}`);
  }
  return words;
}

async function run(
  { words, env }: CommandWords,
  system: System,
  node: SystemNode,
): Promise<Outcome> {
  const folder = userFolder();
  const fill = (text: string) => text.replace(PLACEHOLDER, (_, name) => PLACEHOLDERS[name]!(node));
  const [name, ...rest] = words.map(fill);
  const plain = { program: programFile(name!, folder), args: rest, folder };
  const { program, args } = system.machines?.exposeFiles?.(plain) ?? plain;
  const { success, stdout, stderr } = await new Deno.Command(program, {
    args: [...args],
    cwd: folder,
    env: Object.fromEntries(Object.entries(env).map(([name, value]) => [name, fill(value)])),
    stdin: "null",
    signal: AbortSignal.timeout(TIMEOUT_MS),
  }).output();
  const said = [stderr, stdout].map((bytes) => new TextDecoder().decode(bytes).trim()).join(" ");
  return { succeeded: success, text: said.trim().slice(0, TEXT_CHARACTERS_MAX) };
}

/**
 * Parses a `--fault` definition. A fault without placeholders is reported as affecting all nodes.
 *
 * @throws CommandLineError if the definition is invalid
 */
export function commandNemesis(text: string): Nemesis {
  const [, name, beginning, ending] = PARTS.exec(text) ?? [];
  if (name === undefined) {
    throw new CommandLineError(
      "expected 'NAME: COMMAND / COMMAND', where the second command heals the fault",
    );
  }
  const [begin, end] = [parseCommandLine(beginning!), parseCommandLine(ending!)];
  const isOfNode = text.search(PLACEHOLDER) >= 0;
  return {
    name,
    summary: `${beginning} … ${ending}`,
    needs: [],
    layer: "machines",
    pace: { quietMs: [800, 2000], faultMs: [1200, 4000] },
    async inject(arena): Promise<ActiveFault> {
      const [node] = await choose(arena, arena.random() < 0.5 ? "leader" : "one");
      markOnset();
      const started = await run(begin, arena.system, node!);
      return {
        targets: isOfNode ? [node!.name] : arena.system.nodes.map((one) => one.name),
        detail: hideVariables(beginning!),
        verify: () => ({
          bit: started.succeeded,
          detail: started.succeeded ? started.text : `the command failed: ${started.text}`,
        }),
        async heal() {
          const { succeeded, text } = await run(end, arena.system, node!);
          // If the injection failed, there may be nothing to heal.
          if (!succeeded && started.succeeded) {
            throw new Error(
              `Cannot heal the fault ${name}: ${hideVariables(ending!)} failed: ${text}`,
            );
          }
        },
      };
    },
  };
}
