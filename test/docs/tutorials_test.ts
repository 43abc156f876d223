// Runs every command and code sample of the README and the tutorials, in the order of the page.
// `page_steps.ts` defines the format. Commands run as written, except that they use free ports and
// a temporary directory.

import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { dirname } from "node:path";
import { pathToFileURL } from "node:url";
import { freePorts } from "../../scripts/support/ports.ts";
import { until } from "../../scripts/support/wait.ts";
import {
  ClusterTool,
  freePortRange,
  NPX_DENO,
  processesWith,
  ROOT,
} from "../scripts/cluster_tool.ts";
import { lacks, type Need } from "../support/needs.ts";
import { codeBlocks } from "../support/pages.ts";
import { type CommandStep, outputPattern, parseSteps, type Step } from "./page_steps.ts";
import { TESTED_PAGES } from "./tested_pages.ts";

const NODES = 3;
const COMMAND_TIMEOUT_MS = 120_000;
/** Optional programs that pages use, and the need that provides each. */
const NEEDS: Record<string, Need> = {
  curl: "curl",
  pgrep: "pgrep",
  python3: "python3",
  "redis-cli": "redis-server",
};

/** A reader's terminal: a working directory, and the servers that the page has started. */
class Terminal implements AsyncDisposable {
  readonly #resources = new AsyncDisposableStack();
  readonly #dir = Deno.makeTempDirSync({ prefix: "pontoon-tutorial-" });
  readonly #httpPort = freePortRange(2 * NODES);
  readonly #redisPort = this.#httpPort + NODES;
  #cluster: ClusterTool | undefined;
  #lastOutput = "";

  async perform(step: Step): Promise<void> {
    if ("file" in step) {
      const path = `${this.#dir}/${step.file}`;
      return Deno.writeTextFileSync(path, this.#localize(step.source));
    }
    const command = step.command.replace(`npx -y ${NPX_DENO} `, "deno ");
    if (command === "deno task cluster") return await this.#startCluster();
    if (command === "deno task chaos:serve") return await this.#serveReports();
    if (command.startsWith("kill -9 ")) return this.#killNode();
    if (command === "deno task test") {
      // The test suite cannot run itself, so check that CI runs this command.
      return assertStringIncludes(Deno.readTextFileSync(`${ROOT}.ci/run`), step.command);
    }
    await this.#run({ ...step, command });
  }

  /** Replaces the default addresses and paths in `text` with those of this terminal. */
  #localize(text: string): string {
    return text
      .replaceAll(/(?<=127\.0\.0\.1:)700(\d)\b/g, (_, n) => String(this.#httpPort + Number(n) - 1))
      .replaceAll(/(?<=-p )900(\d)\b/g, (_, n) => String(this.#redisPort + Number(n) - 1))
      .replaceAll(".pontoon/", `${this.#cluster?.dataDir ?? this.#dir}/`)
      .replaceAll('"./src/', `"${pathToFileURL(ROOT)}src/`);
  }

  async #run({ command, exitCode, output }: CommandStep): Promise<void> {
    const script = this.#localize(command)
      .replace(/^deno task chaos .*/, `$& --out '${this.#dir}/reports'`)
      .replace(/^deno task /, `deno task --quiet --config '${ROOT}deno.json' `)
      // On a terminal, redis-cli quotes its replies.
      .replace(/^redis-cli /, "redis-cli --no-raw ");
    const result = await new Deno.Command("bash", {
      args: ["-c", script],
      cwd: this.#dir,
      env: {
        PATH: `${dirname(Deno.execPath())}:${Deno.env.get("PATH")}`,
        INIT_CWD: this.#dir,
        NO_COLOR: "1",
        PONTOON_ENDPOINTS: `127.0.0.1:${this.#httpPort}`,
      },
      stdin: "null",
      signal: AbortSignal.timeout(COMMAND_TIMEOUT_MS),
    }).output();
    const [stdout, stderr] = [result.stdout, result.stderr].map((bytes) =>
      new TextDecoder().decode(bytes)
    );
    const transcript = `$ ${command}\n${stdout}${stderr}`;
    assertEquals(result.code, exitCode, transcript);
    if (output !== undefined) assertMatch(stdout, outputPattern(output), transcript);
    this.#lastOutput = stdout;
  }

  async #startCluster(): Promise<void> {
    // `freePortRange` has also checked the ports 1,000 above the range, where the peer ports are.
    const cluster = new ClusterTool("task", [
      ...["--port", String(this.#httpPort), "--redis-port", String(this.#redisPort)],
      ...["--redis-cluster-port", String(this.#redisPort + 1000)],
    ]);
    this.#resources.defer(() => cluster.dispose());
    this.#cluster = cluster;
    await cluster.prints("cluster ready");
  }

  /** Kills the process whose ID the previous command printed, which must be one of our nodes. */
  #killNode(): void {
    const pid = Number(this.#lastOutput);
    assert(processesWith(this.#cluster!.dataDir).some((node) => node.pid === pid));
    Deno.kill(pid, "SIGKILL");
  }

  /** Starts the report server and checks that it lists the reports of the page's runs. */
  async #serveReports(): Promise<void> {
    const [port] = freePorts(1);
    const out = `${this.#dir}/reports`;
    const server = new Deno.Command(Deno.execPath(), {
      args: ["task", "--quiet", "chaos:serve", "--port", String(port), "--out", out],
      cwd: ROOT,
      stdin: "null",
      stdout: "null",
    }).spawn();
    this.#resources.defer(async () => {
      server.kill();
      await server.status;
    });
    const index = await until(
      "the report server responds",
      COMMAND_TIMEOUT_MS,
      () => fetch(`http://127.0.0.1:${port}/`).then((response) => response.text(), () => undefined),
    );
    for (const { name } of Deno.readDirSync(out)) assertStringIncludes(index, name);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#resources.disposeAsync();
    Deno.removeSync(this.#dir, { recursive: true });
  }
}

for (const page of TESTED_PAGES) {
  const steps = parseSteps(codeBlocks(page));
  const commands = steps.flatMap((step) => "command" in step ? [step.command] : []).join("\n");
  Deno.test({
    name: `the commands of ${page} work as shown`,
    ignore: Object.entries(NEEDS).some(([name, need]) => commands.includes(name) && lacks(need)),
    async fn() {
      await using terminal = new Terminal();
      for (const step of steps) await terminal.perform(step);
    },
  });
}
