// Runs the first command of every how-to page. Each page gets what it presupposes, such as a running
// cluster, and its example addresses and paths are replaced with local ones.

import { assert, assertMatch } from "@std/assert";
import { clusterView, isReady } from "../../../scripts/support/cluster.ts";
import { freePorts } from "../../../scripts/support/ports.ts";
import { until } from "../../../scripts/support/wait.ts";
import { lacks } from "../../support/needs.ts";
import { codeBlocks, pageFile } from "../../support/pages.ts";
import { type CommandStep, parseSteps } from "../page_steps.ts";
import { Terminal } from "../terminal.ts";
import { SDK_PAGES } from "../tested_pages.ts";

const FOLDER = "docs/how-to/";
const READY_MS_MAX = 60_000;

/** Returns the commands of a page's shell blocks. */
function listCommands(name: string): string[] {
  return codeBlocks(`${FOLDER}${name}.md`).flatMap(({ language, source }) => {
    const lines = source.replaceAll(/\\\n */g, "").trim().split(/\n+/);
    if (language === "sh") return lines;
    return language === "console" ? lines.flatMap((line) => line.match(/(?<=^\$ ).*/) ?? []) : [];
  });
}

const first = (name: string) => listCommands(name)[0];
const run = (terminal: Terminal, command: string) =>
  terminal.perform({ command, exitCode: 0, output: undefined });

/** Starts the nodes of the pages, each with a loopback port for every example address. */
class Machines {
  readonly #terminal: Terminal;
  readonly #free = freePorts(16);
  readonly #addresses = new Map<string, string>();

  constructor(terminal: Terminal) {
    this.#terminal = terminal;
  }

  /** Starts a node in the background, and returns its HTTP address. */
  async start(command: string): Promise<string> {
    const { dir } = this.#terminal;
    const local = command
      .replaceAll(/\b10(\.\d+){3}:\d+/g, (address) => this.#localize(address))
      .replace("/var/lib/pontoon", `${dir}/${/--name (\S+)/.exec(command)![1]}`)
      .replaceAll(/peer\.secret|tokens\.json/g, `${dir}/$&`);
    await run(this.#terminal, `${local} &`);
    return /--http (\S+)/.exec(local)![1];
  }

  #localize(address: string): string {
    if (!this.#addresses.has(address)) {
      this.#addresses.set(address, `127.0.0.1:${this.#free.pop()}`);
    }
    return this.#addresses.get(address)!;
  }
}

const awaitReady = (http: string) => until(`${http} is ready`, READY_MS_MAX, () => isReady(http));

/** Waits until a new cluster has gathered its leaders. No node is safe to stop during a transfer. */
const awaitLeaders = (http: string) =>
  until("the leaders are gathered", READY_MS_MAX, async () => {
    const routing = (await clusterView(http))?.routing;
    return routing?.every(({ leader }) => leader && leader === routing[0].leader);
  });

/** The pages whose first command needs more than a running cluster. */
const SCENES: Record<string, (terminal: Terminal) => Promise<void>> = {
  "secure deploy scale": async (terminal) => {
    await run(terminal, first("secure"));
    await run(terminal, listCommands("secure").find((line) => line.includes("peer.secret"))!);
    const machines = new Machines(terminal);
    const initial = [1, 2, 3].map((n) =>
      first("deploy").replace("--name n1", `--name n${n}`)
        .replaceAll(/(--(?:http|peer) 10\.0\.0\.)1/g, `$1${n}`)
    );
    for (const http of await Promise.all(initial.map((node) => machines.start(node)))) {
      await awaitReady(http);
    }
    const readReplica = listCommands("read-replicas").find((line) => line.includes("--role "))!;
    for (const node of [first("scale"), readReplica]) await awaitReady(await machines.start(node));
  },
  "edge-proxy read-replicas": async (terminal) => {
    const blocks = codeBlocks(`${FOLDER}edge-proxy.md`);
    await run(terminal, "deno task cluster");
    for (const step of parseSteps(blocks.slice(0, 2)) as CommandStep[]) {
      // The proxy is not restarted, so its copy has an age.
      await terminal.perform({ ...step, output: step.output?.replace("null", "…") });
    }
    const site = codeBlocks(`${FOLDER}read-replicas.md`).slice(0, 2);
    for (const step of parseSteps(site)) await terminal.perform(step);
  },
  "offline-writes": async (terminal) => {
    const commands = listCommands("offline-writes");
    for (const command of commands.slice(0, -1)) await run(terminal, command);
    await run(terminal, `deno task cluster --nodes 1 --token-file ${terminal.dir}/tokens.json`);
    await run(terminal, commands.at(-1)!.replace("https://a.example", "http://127.0.0.1:7001"));
    const submit = (key: string, output: string) =>
      terminal.perform({
        command: `curl -X PUT 'http://127.0.0.1:7101/outbox/sales/17/${key}?wait=60' ` +
          `--oauth2-bearer "$(cat till.token)" --json '{"then":[{"op":"increment","key":"${key}"}]}'`,
        exitCode: 0,
        output,
        isRepeated: true,
      });
    await submit("stock/tea", '{…"state":"applied"…}');
    await submit("prices/tea", '{…"code":"forbidden"…}');
  },
  "tiering": async (terminal) => {
    const command = `${first("tiering")} --http 10.0.0.1:7001 --peer 10.0.0.1:8001`;
    await awaitReady(await new Machines(terminal).start(command));
  },
  "backup-restore undo disaster-recovery": async (terminal) => {
    await run(terminal, first("backup-restore"));
    await run(terminal, "deno task cluster --nodes 1");
    await run(terminal, "deno task kv put tenant/7/name ada");
    await run(terminal, "deno task kv backup repository/ --key-file backup.key");
    const localize = (line: string) => line.replace("s3://bucket/prod", "repository/");
    await run(terminal, localize(first("undo")));
    await run(terminal, localize(first("disaster-recovery")));
  },
  "migrate": async (terminal) => {
    await using target = new Terminal();
    for (const side of [terminal, target]) await run(side, "deno task cluster --nodes 1");
    await run(terminal, "deno task kv put greeting hello");
    const command = first("migrate").replace("old1:7001", terminal.address)
      .replace("new1:7001", target.address);
    await run(terminal, `${command} &`);
    const read = () => fetch(`http://${target.address}/key/greeting?raw`).then((got) => got.text());
    await until("the key is copied", READY_MS_MAX, async () => await read() === "hello");
  },
  "monitor": async (terminal) => {
    await run(terminal, "deno task cluster --nodes 1");
    const command = `${first("monitor")} &`;
    await terminal.perform({ command, exitCode: 0, output: "… writes/s …" });
  },
  "caches": (terminal) => run(terminal, first("caches")),
  "test-your-own-system": async (terminal) => {
    const source = pageFile(`${FOLDER}test-your-own-system.md`, "store.py");
    await terminal.perform({ file: "store.py", source });
    // The runner extends the run until each nemesis has had a turn.
    await run(terminal, `${first("test-your-own-system")} --time-limit 2s`);
  },
};

/**
 * First commands that need Docker or other machines. `test/scripts` checks the image's files, and
 * `test/chaos/e2e/hosts_long_test.ts` makes its own hosts. `campaign_folder_long_test.ts` beside
 * it has a budget of seconds.
 */
const TESTED_ELSEWHERE = {
  "test-on-your-machines": /^deno task chaos --hosts /,
  "nightly-campaign": /^npx pontoon chaos .* --budget /,
  kubernetes: /^docker build -f scripts/,
};

const ignore = lacks("openssl") || lacks("python3");

for (const [pages, play] of Object.entries(SCENES)) {
  Deno.test(`the first commands of these pages work: ${pages}`, { ignore }, async () => {
    await using terminal = new Terminal();
    await play(terminal);
  });
}

Deno.test("the first command of every other how-to page works on a local cluster", async () => {
  const staged = Object.keys(SCENES).flatMap((pages) => pages.split(" "));
  await using terminal = new Terminal();
  await run(terminal, "deno task cluster");
  await awaitLeaders(terminal.address);
  for (const { name: file } of Deno.readDirSync(new URL(`../../../${FOLDER}`, import.meta.url))) {
    const name = file.replace(/\.md$/, "");
    const command = first(name);
    if (name in TESTED_ELSEWHERE) assertMatch(command, TESTED_ELSEWHERE[name]);
    else if (staged.includes(name)) assert(command !== undefined, `${file} has no command`);
    else if (command !== undefined && !SDK_PAGES.includes(FOLDER + file)) {
      await run(terminal, command);
    }
  }
});
