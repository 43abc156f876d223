// Performs the steps of a page as a reader would. Commands run as written, except that they use
// free ports and a temporary directory.

import { assert, assertEquals, assertNotMatch, assertStringIncludes } from "@std/assert";
import { dirname } from "node:path";
import { pathToFileURL } from "node:url";
import { clusterView } from "../../scripts/support/cluster.ts";
import { freePorts } from "../../scripts/support/ports.ts";
import { sleep, until } from "../../scripts/support/wait.ts";
import {
  ClusterTool,
  freePortRange,
  NPX_DENO,
  processesWith,
  ROOT,
} from "../scripts/cluster_tool.ts";
import { imitateMacos } from "../support/other_systems/mod.ts";
import { type CommandStep, outputPattern, type Step } from "./page_steps.ts";

/** An IP address, or the host of a URL, that is not on loopback. */
const FOREIGN_ADDRESS = /\b(?!127\.)\d+(\.\d+){3}\b|\b(https?|s3|redis):\/\/(?!127\.)/;
/** The three nodes of a cluster, and one that a page adds. */
const NODES = 4;
const PROXIES = 2;
/** The commands that are written for a cluster whose leader is `n1`. */
const DEPENDS_ON_LEADER = /^kill -9 |Pontoon-Forward: redirect/;
const DEFAULT_ENDPOINTS = "127.0.0.1:7001,127.0.0.1:7002,127.0.0.1:7003";
const COMMAND_TIMEOUT_MS = 120_000;
/** A chaos command can be a campaign of several runs. */
const CHAOS_TIMEOUT_MS = 400_000;
const STREAM_TIMEOUT_MS = 60_000;
const REPEAT_INTERVAL_MS = 1000;

/** A reader's terminal: a working directory, and the servers that the page has started. */
export class Terminal implements AsyncDisposable {
  readonly #resources = new AsyncDisposableStack();
  readonly #dir = Deno.makeTempDirSync({ prefix: "pontoon-tutorial-" });
  readonly #httpPort = freePortRange(2 * NODES + PROXIES);
  readonly #redisPort = this.#httpPort + NODES;
  readonly #edgePort = this.#redisPort + NODES;
  #cluster: ClusterTool | undefined;
  #isClusterRunning = false;
  /** The functions that stop the edge proxies, by the commands that started them. */
  readonly #proxies = new Map<string, () => Promise<void>>();
  #lastOutput = "";
  /** Number of the leading node, once it matters. It swaps its name and port with `n1`. */
  #leader: number | undefined;
  /** Values that earlier outputs gave to `<name>` placeholders. */
  readonly #values: Record<string, string> = {};

  /** Variables that make the commands behave as on another system. */
  readonly #env: Record<string, string>;

  constructor({ imitatesMacos = false } = {}) {
    this.#env = imitatesMacos ? imitateMacos(`${this.#dir}/.bin`) : {};
  }

  /** The HTTP address of the first node of this terminal's cluster. */
  get address(): string {
    return `127.0.0.1:${this.#httpPort}`;
  }

  /** The working directory. */
  get dir(): string {
    return this.#dir;
  }

  /** Standard output of the last command. */
  get lastOutput(): string {
    return this.#lastOutput;
  }

  async perform(step: Step): Promise<void> {
    if ("file" in step) {
      const path = `${this.#dir}/${step.file}`;
      return Deno.writeTextFileSync(path, this.#localize(step.source));
    }
    const command = step.command.replace(`npx -y ${NPX_DENO} `, "deno ");
    if (/^deno task cluster( |$)/.test(command)) {
      const flags = command.split(" ").slice(3);
      // A reader who has a cluster running keeps it for a page that needs no flags.
      if (this.#isClusterRunning && flags.length === 0) return;
      return await this.#startCluster(flags);
    }
    if (step.isOffline) await this.#stopCluster();
    if (command.startsWith("deno task edge ")) return await this.#startEdge({ ...step, command });
    if (this.#cluster && DEPENDS_ON_LEADER.test(command)) this.#leader = await this.#findLeader();
    if (command.endsWith(" &")) return void await this.#stream({ ...step, command });
    if (command === "deno task chaos:serve") return await this.#serveReports();
    if (step.isRepeated) return await this.#repeat({ ...step, command });
    if (command.startsWith("kill ")) return await this.#signalNodes(command);
    if (command === "deno task test") {
      // The test suite cannot run itself, so check that CI runs this command.
      return assertStringIncludes(Deno.readTextFileSync(`${ROOT}.ci/run`), step.command);
    }
    await this.#run({ ...step, command });
  }

  /** Replaces the default addresses and paths in `text` with those of this terminal. */
  #localize(text: string): string {
    const leader = this.#leader ?? 1;
    const swap = (n: string) => n === "1" ? leader : Number(n) === leader ? 1 : Number(n);
    return text
      .replaceAll(/(?<=127\.0\.0\.1:)700(\d)\b/g, (_, n) => String(this.#httpPort + swap(n) - 1))
      .replaceAll(
        /(?<=127\.0\.0\.1:)710([12])\b/g,
        (_, n) => String(this.#edgePort + Number(n) - 1),
      )
      .replaceAll(/(?<=\[\.\]pontoon\/n\[?\d*)\d/g, (n) => String(swap(n)))
      .replaceAll(/(?<=-p )900(\d)\b/g, (_, n) => String(this.#redisPort + Number(n) - 1))
      .replaceAll(/(\.|\[\.\])pontoon\//g, `${this.#cluster?.dataDir ?? this.#dir}/`)
      .replaceAll('"./src/', `"${pathToFileURL(ROOT)}src/`);
  }

  #prepare(command: string): Deno.Command {
    const script = this.#localize(command)
      .replaceAll(/<([a-z]+)>/g, (text, name) => this.#values[name] ?? text)
      .replace(/^deno task chaos .*/, `$& --out '${this.#dir}/reports'`)
      .replace(/^deno task cluster:.*/, `$& --data '${this.#cluster?.dataDir}'`)
      .replaceAll(
        /(?<=^|[;|] |; exec )deno task /g,
        `deno task --quiet --config '${ROOT}deno.json' `,
      )
      // On a terminal, redis-cli quotes its replies.
      .replace(/^redis-cli /, "redis-cli --no-raw ");
    assertNotMatch(script, FOREIGN_ADDRESS, "a test may use only loopback addresses");
    // The first node may be the one that the page kills.
    const endpoints = this.#leader === undefined ? this.address : this.#localize(DEFAULT_ENDPOINTS);
    return new Deno.Command("bash", {
      args: ["-c", script],
      cwd: this.#dir,
      env: {
        PATH: `${dirname(Deno.execPath())}:${Deno.env.get("PATH")}`,
        INIT_CWD: this.#dir,
        NO_COLOR: "1",
        PONTOON_ENDPOINTS: endpoints,
        ...this.#env,
      },
      stdin: "null",
      stdout: "piped",
      stderr: "piped",
      signal: AbortSignal.timeout(
        command.startsWith("deno task chaos ") ? CHAOS_TIMEOUT_MS : COMMAND_TIMEOUT_MS,
      ),
    });
  }

  async #run({ command, exitCode, output, isExact }: CommandStep): Promise<void> {
    const result = await this.#prepare(command).output();
    const [stdout, stderr] = [result.stdout, result.stderr].map((bytes) =>
      new TextDecoder().decode(bytes)
    );
    const transcript = `$ ${command}\n${stdout}${stderr}`;
    assertEquals(result.code, exitCode, transcript);
    if (output !== undefined) assert(this.#match(stdout, output, isExact), transcript);
    this.#lastOutput = stdout;
  }

  /** Runs a command until it succeeds with the output that the page shows. */
  async #repeat(step: CommandStep): Promise<void> {
    const deadlineMs = performance.now() + COMMAND_TIMEOUT_MS;
    for (;; await sleep(REPEAT_INTERVAL_MS)) {
      try {
        return await this.#run(step);
      } catch (error) {
        if (performance.now() > deadlineMs) throw error;
      }
    }
  }

  /**
   * Starts a background command and waits for its output. The command ends with the terminal, or
   * through the returned function.
   */
  async #stream({ command, output = "" }: CommandStep): Promise<() => Promise<void>> {
    const child = this.#prepare(`exec 2>/dev/null; exec ${command.slice(0, -2)}`).spawn();
    let text = "";
    const ended = child.stdout.pipeThrough(new TextDecoderStream())
      .pipeTo(new WritableStream({ write: (chunk) => void (text += chunk) }));
    let isRunning = true;
    const exited = child.status.then(() => isRunning = false);
    const stop = async () => {
      if (isRunning) child.kill();
      await Promise.all([exited, ended, child.stderr.cancel()]);
    };
    this.#resources.defer(stop);
    await until("the output appears", STREAM_TIMEOUT_MS, () => this.#match(text, output))
      .catch((cause) => Promise.reject(new Error(`$ ${command}\n${text}`, { cause })));
    return stop;
  }

  /** Returns whether `actual` is the output that a page shows, and records its placeholders. */
  #match(actual: string, shown: string, isExact = false): boolean {
    const match = outputPattern(shown, isExact).exec(actual);
    Object.assign(this.#values, match?.groups);
    return match !== null;
  }

  /** Starts the cluster. A running one is stopped first, as by Ctrl-C, and keeps its directory. */
  async #startCluster(args: string[]): Promise<void> {
    const previous = this.#cluster;
    if (previous === undefined) this.#resources.defer(() => this.#cluster?.dispose());
    await this.#stopCluster();
    this.#leader = undefined;
    // `freePortRange` has also checked the ports 1,000 above the range, where the peer ports are.
    this.#cluster = new ClusterTool(
      "task",
      [
        ...args,
        ...["--port", String(this.#httpPort), "--redis-port", String(this.#redisPort)],
        ...["--redis-cluster-port", String(this.#redisPort + 1000)],
      ],
      previous?.dir,
      this.#env,
    );
    this.#isClusterRunning = true;
    await this.#cluster.prints("cluster ready");
  }

  async #stopCluster(): Promise<void> {
    if (!this.#isClusterRunning) return;
    this.#isClusterRunning = false;
    Deno.kill(this.#cluster!.runner().pid, "SIGINT");
    await this.#cluster!.ended();
  }

  /**
   * Starts an edge proxy as in a further terminal, and waits until it has its copy. The same command
   * again restarts the proxy.
   */
  async #startEdge(step: CommandStep): Promise<void> {
    const command = step.command.replaceAll(
      / --(data|outbox|\S*token-file) /g,
      `$&'${this.#dir}'/`,
    );
    const stopEarlier = this.#proxies.get(command);
    await stopEarlier?.();
    const output = stopEarlier ? "… edge.started …" : "… edge.loaded …";
    this.#proxies.set(
      command,
      await this.#stream({ ...step, command: `${command} 2>&1 &`, output }),
    );
  }

  /** Returns the number of the node at which the leaders have gathered. */
  #findLeader(): Promise<number> {
    return until("one node leads all partitions", COMMAND_TIMEOUT_MS, async () => {
      const view = await clusterView(this.address);
      const leader = view?.members.find(({ nodeId }) =>
        view.routing.every(({ leader }) => leader === nodeId)
      );
      return leader && Number(leader.name.slice(1));
    });
  }

  /** Performs `kill -SIGNAL $(pgrep …)`. Each process must be one of this terminal's nodes. */
  async #signalNodes(command: string): Promise<void> {
    const [, name, search] = /^kill -(\w+) \$\((pgrep .*)\)$/.exec(command)!;
    await this.#run({ command: search, exitCode: 0, output: undefined });
    const nodes = processesWith(this.#cluster!.dataDir);
    for (const pid of this.#lastOutput.match(/\d+/g)!.map(Number)) {
      assert(nodes.some((node) => node.pid === pid), `${command}: ${pid} is not a node`);
      Deno.kill(pid, (name === "9" ? "SIGKILL" : `SIG${name}`) as Deno.Signal);
    }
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
