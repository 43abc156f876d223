// Makes a node's command runnable on its host. The runner's own programs go there as bundles. Of a
// user's command, the files that it names by relative paths are copied, and the host must have the
// rest.

import { existsSync, readdirSync, statSync } from "node:fs";
import { isAbsolute, normalize, resolve } from "node:path";
import { lockFlag } from "../../scripts/support/lock_file.ts";
import { isDenoCommand } from "../systems/deno_command.ts";
import type { Command } from "../systems/node_process.ts";
import { bundleProgram } from "./bundles.ts";
import type { Host } from "./host.ts";

/** The nodes' working directory, a bundle and its configuration, within the agent's folder. */
const WORK_FOLDER = "work";
const BUNDLE = "node.js";
const CONFIG = "node.json";
/** Limits of one copied file or folder. A larger one is probably named by accident. */
const COPY_MAX = { files: 10_000, bytes: 2 ** 30 };

/** Returns `command` with the host's paths in place of the runner's. */
export function translateCommand(command: Command, { folder }: Host): Command {
  const paths = new Map([[Deno.execPath(), `${folder}/bin/deno`]]);
  if (isDenoCommand(command)) {
    paths.set(command.script, `${folder}/${BUNDLE}`).set(command.config, `${folder}/${CONFIG}`);
    paths.set(lockFlag(command.root), "--no-lock");
  }
  const [program, ...args] = [command.program, ...command.args].map((word) =>
    paths.get(word) ?? word
  );
  return { program: program!, args, env: command.env, folder: `${folder}/${WORK_FOLDER}` };
}

/** Returns the paths within the command's folder that it names, also as in `--config=PATH`. */
export function listNamedPaths({ program, args, env = {}, folder }: Command): string[] {
  if (folder === undefined) return [];
  const words = [...program.includes("/") ? [program] : [], ...args, ...Object.values(env)];
  const named = words.flatMap((word) => [word, word.slice(word.indexOf("=") + 1)]).filter(
    (word) => {
      const path = resolve(folder, word);
      if (isAbsolute(word) || normalize(word).split("/")[0] === ".." || !existsSync(path)) {
        return false;
      }
      // A plain word such as `test` may match a folder by chance.
      return word.includes("/") || statSync(path).isFile();
    },
  );
  return [...new Set(named.map((word) => normalize(word)))];
}

/** Copies the file or folder `source` to `target` within the agent's folder. */
export async function copyToHost(host: Host, source: string, target: string): Promise<void> {
  const within = statSync(source).isDirectory()
    ? readdirSync(source, { recursive: true, encoding: "utf8" }).map((path) => `/${path}`)
    : [];
  const entries = ["", ...within].filter((path) => existsSync(source + path))
    .map((path) => ({ path, info: statSync(source + path) }));
  const bytes = entries.reduce((sum, { info }) => sum + info.size, 0);
  if (entries.length > COPY_MAX.files || bytes > COPY_MAX.bytes) {
    throw new Error(
      `${source} has more than ${COPY_MAX.files} files or ${COPY_MAX.bytes / 2 ** 30} GiB: ` +
        "install it on the hosts, and name it by its absolute path",
    );
  }
  for (const { path, info } of entries) {
    if (info.isDirectory()) await host.call("makeFolder", target + path);
    else if (info.isFile()) {
      await host.upload(target + path, await Deno.readFile(source + path), info.mode & 0o777);
    }
  }
}

/** Copies what `command` needs, unless an earlier run has. Rejects if its program is missing. */
export async function installCommand(command: Command, host: Host): Promise<void> {
  const installOnce = async (target: string, source: string, install: () => Promise<void>) => {
    if (host.installed.get(target) !== source) await install();
    host.installed.set(target, source);
  };
  await host.call("makeFolder", WORK_FOLDER);
  if (isDenoCommand(command)) {
    const { script, config, root } = command;
    await installOnce(BUNDLE, script, async () => {
      const { unstable } = JSON.parse(await Deno.readTextFile(config));
      await host.upload(CONFIG, new TextEncoder().encode(JSON.stringify({ unstable })));
      await host.upload(BUNDLE, await bundleProgram(script, root));
    });
  }
  for (const path of listNamedPaths(command)) {
    const [source, target] = [resolve(command.folder!, path), `${WORK_FOLDER}/${path}`];
    await installOnce(target, source, () => copyToHost(host, source, target));
  }
  await host.call("findProgram", translateCommand(command, host));
}
