// Runs every command of the backup and recovery pages in a shell, against real nodes and a
// bucket on loopback. Only addresses, times and credentials differ from the pages.

import { assert, assertEquals, assertMatch } from "@std/assert";
import { dirname } from "node:path";
import { fileURLToPath } from "node:url";
import { clusterView, TestCluster } from "../../scripts/support/cluster.ts";
import { until } from "../../scripts/support/wait.ts";
import { Folder } from "../cli/backup/loopback_cluster.ts";
import { serveS3 } from "../cli/backup/repository_support.ts";
import { run } from "../cli/terminal.ts";
import { lacks } from "../support/needs.ts";
import { codeBlocks } from "../support/pages.ts";

const CONFIG = fileURLToPath(new URL("../../deno.json", import.meta.url));
const COMMAND_TIMEOUT_MS = 120_000;
/** A line that only changes the state of the shell. */
const SETTING = /^(export |set |\w+=)/;

/** In a block with prompts, the other lines are output. */
const listCommands = (page) =>
  codeBlocks(`docs/${page}.md`).flatMap(({ source }) =>
    source.match(/(?<=^\$ ).*/gm) ?? source.replaceAll(/\\\n */g, "").trim().split("\n")
  );

/** The page shows the preview of a tenant's restore, and names the options that replace it. */
const addAlternatives = (command) =>
  /tenant\/7\/ --dry-run/.test(command)
    ? ["--dry-run", "--to-prefix check/7/", "--merge"].map((one) =>
      command.replace("--dry-run", one)
    )
    : [command];

/** Runs a script. A continuous backup is stopped once it has stored a base. */
async function runShell(script, cwd, env) {
  const child = new Deno.Command("bash", {
    args: ["-c", script.replaceAll("deno task ", `deno task --quiet --config '${CONFIG}' `)],
    cwd,
    env: { ...env, PATH: `${dirname(Deno.execPath())}:${Deno.env.get("PATH")}`, INIT_CWD: cwd },
    stdin: "null",
    stdout: "piped",
    stderr: "piped",
    signal: AbortSignal.timeout(COMMAND_TIMEOUT_MS),
  }).spawn();
  const out = child.stdout.text();
  let err = "";
  for await (const text of child.stderr.pipeThrough(new TextDecoderStream())) {
    if (!/restorable from/.test(err) && /restorable from/.test(err + text)) child.kill("SIGTERM");
    err += text;
  }
  return { code: (await child.status).code, output: await out + err };
}

Deno.test({
  name: "the commands of the backup and recovery pages work as shown",
  ignore: Deno.build.os === "windows" || lacks("openssl"),
  fn: async (t) => {
    using folder = new Folder();
    await using s3 = serveS3();
    await using cluster = TestCluster.start({ nodes: 3, partitions: 4 });
    await using next = TestCluster.start({ nodes: 1, partitions: 2 });
    await Promise.all([cluster.ready(), next.ready()]);
    const [[old, ...lost], [fresh]] = [cluster.nodes, next.nodes];
    const kv = async ({ http }, ...args) => (await run([...args, "-e", http], s3)).out;
    const values = { "tenant/7/a": "1", "tenant/8/a": "2" };
    for (const pair of Object.entries(values)) await kv(old, "put", ...pair);
    const env = { AWS_ENDPOINT_URL: s3.env.AWS_ENDPOINT_URL, PONTOON_ENDPOINTS: old.http };

    /** Returns the last restorable time of the backup that a command reads. */
    async function findTime(command) {
      const args = command.includes("day.kvb")
        ? ["verify", folder.file("day.kvb")]
        : ["backups", "s3://bucket/prod"];
      const { restorable } = JSON.parse(await kv(old, ...args, "-o", "json"));
      return new Date(restorable.at(-1).toMs).toISOString();
    }

    /** Brings about the situation that the page describes before a command. */
    async function prepare(command) {
      if (command.includes("new1")) await kv(fresh, "del", "--prefix", "tenant/");
      if (command.includes("--resume")) Deno.truncateSync(folder.file("monday.kvb"), 100);
      if (/tenant\/7\/ --dry-run/.test(command)) {
        await kv(old, "del", "tenant/7/a");
        await kv(old, "put", "tenant/8/a", values["tenant/8/a"] = "newer");
      }
      if (!command.includes("--lost")) return;
      for (const node of lost) await cluster.kill(node);
      await until("the survivor knows no leader", 60_000, async () => {
        return (await clusterView(old.http)).partitions.every((one) => !one.leaderNodeId);
      });
    }

    const commands = [
      "how-to/backup-restore",
      "internals/backups",
      "how-to/undo",
      "how-to/disaster-recovery",
    ]
      .flatMap(listCommands).flatMap(
        addAlternatives,
      );
    // The last two commands are alternatives, and only the other one needs a working cluster.
    commands.push(...commands.splice(-2, 1));
    const settings = [];
    for (const command of commands) {
      let line = command.replace("http://new1:7001", fresh.http).replace("http://n1:7001", old.http)
        .replace("--follow 24h", "--follow 1s").replaceAll("=…", "=dummy");
      if (/--at /.test(line)) line = line.replace(/(?<=--at )[\w:-]+/, await findTime(line));
      if (SETTING.test(line)) {
        settings.push(line);
        continue;
      }
      const shell = (env) => runShell([...settings, line].join("\n"), folder.path, env);
      if (/ \| /.test(line) && /kv backup/.test(line)) {
        const { code } = await shell({ PONTOON_ENDPOINTS: "," });
        assert(code !== 0, `${command} hides the failure of its backup`);
      }
      await prepare(command);
      await t.step(command, async () => {
        const { code, output } = await shell(env);
        assertEquals(code, 0, output);
        if (command.includes("new1")) {
          assertMatch(output, /restored \d keys?; the cluster's content hash \w+ matches/);
          assertEquals(await kv(fresh, "get", "tenant/7/a"), "1");
        }
        if (!/tenant\/7\/ --merge/.test(command)) return;
        for (const [key, value] of Object.entries({ ...values, "check/7/a": "1" })) {
          assertEquals(await kv(old, "get", key), value);
        }
      });
    }
  },
});
