// Follows the manual's numbered procedures on three real nodes, while a continuous backup runs and
// an SDK client increments a counter. The commands and the nodes' new flags come from the pages.
// Each step also has a function, which performs the actions that the page describes in prose.

import { assert, assertEquals, assertMatch } from "@std/assert";
import { dirname } from "node:path";
import { TestCluster } from "../../../scripts/support/cluster.ts";
import { sleep, until } from "../../../scripts/support/wait.ts";
import { connect } from "../../../src/client/mod.ts";
import { start } from "../../cli/e2e/migration_support.ts";
import { run } from "../../cli/terminal.ts";
import { ROOT } from "../../scripts/cluster_tool.ts";
import { lacks } from "../../support/needs.ts";

const WAIT_MS = 90_000;

/** Returns the numbered steps under a heading, each with its commands and its quoted flags. */
function readSteps(page, heading) {
  const text = Deno.readTextFileSync(`${ROOT}docs/how-to/${page}.md`);
  const section = text.split(/^## /m).find((part) => part.startsWith(`${heading}\n`));
  return [...section.matchAll(/^\d\. .*\n(?:(?: {3}.*)?\n)*/gm)].map(([step]) => ({
    script: [...step.matchAll(/```sh\n([^`]*)```/g)].map(([, lines]) => lines).join(""),
    flags: /`(--[a-z-]+ [^`]+)`/.exec(step)?.[1].split(/\s+/),
  }));
}

/** An application that increments a counter. Each restart takes a new configuration. */
class Application {
  acknowledged = 0;
  errors = [];
  #stop;

  async restart(urls, token, ca) {
    await this[Symbol.asyncDispose]();
    const client = Deno.createHttpClient({ caCerts: ca ? [ca] : [] });
    const fetcher = (input, init) => fetch(input, { ...init, client });
    const kv = await connect(urls, { token, fetch: fetcher, timeoutMs: WAIT_MS });
    let isRunning = true;
    const loop = (async () => {
      for (; isRunning; await sleep(50)) {
        await kv.increment("counter").then(
          () => this.acknowledged++,
          (error) => this.errors.push(error.message),
        );
      }
    })();
    this.#stop = async () => {
      isRunning = false;
      await loop;
      await kv.close();
      client.close();
    };
  }

  async assertProgress() {
    const goal = this.acknowledged + 3;
    await until("more writes", WAIT_MS, () => this.acknowledged >= goal || this.errors.length > 0);
    assertEquals(this.errors, []);
  }

  async [Symbol.asyncDispose]() {
    await this.#stop?.();
    this.#stop = undefined;
  }
}

/** The operator's shell, and the nodes with the flags that they have been given so far. */
class Operator {
  #cluster;
  #exports = "";
  #flags = new Map();

  constructor(cluster) {
    this.#cluster = cluster;
    Deno.symlinkSync(`${ROOT}scripts`, this.path("scripts"));
  }

  path(name) {
    return `${this.#cluster.dir}/${name}`;
  }

  read(name) {
    return Deno.readTextFileSync(this.path(name)).trim();
  }

  /** Runs commands as if 10.0.0.1 were `node`, and returns the result of the last. */
  async type(script, node = this.#cluster.nodes[0]) {
    const scheme = this.#flags.get(node)?.includes("--cert") ? "https" : "http";
    const local = script.replaceAll(/(https:\/\/)?10\.0\.0\.1:7001/g, `${scheme}://${node.http}`)
      .replaceAll("IP:10.0.0.", "IP:127.0.0.")
      .replaceAll("deno task ", `deno task --quiet --config '${ROOT}deno.json' `);
    const { code, stdout, stderr } = await new Deno.Command("bash", {
      args: ["-ec", this.#exports + local],
      cwd: this.#cluster.dir,
      env: {
        PATH: `${dirname(Deno.execPath())}:${Deno.env.get("PATH")}`,
        INIT_CWD: this.#cluster.dir,
      },
      stdin: "null",
    }).output();
    this.#exports += local.match(/^ *export .*\n/gm)?.join("") ?? "";
    const [out, err] = [stdout, stderr].map((bytes) => new TextDecoder().decode(bytes));
    return { code, out, err };
  }

  /** Runs commands, and repeats read-only commands until they succeed. */
  async perform(script, node) {
    const untilMs = performance.now() + WAIT_MS;
    for (;; await sleep(500)) {
      const result = await this.type(script, node);
      if (result.code === 0) return result;
      assert(script.includes("task kv") && performance.now() < untilMs, script + result.err);
    }
  }

  async stop(node) {
    this.#cluster.signal(node, "SIGTERM");
    assertEquals((await node.process.status).code, 0);
  }

  /** Starts a node with further flags, which a page gives for n1. */
  start(node, flags) {
    const local = flags.map((word) =>
      /\.[a-z]+$/.test(word) ? this.path(word.replace("n1", node.name)) : word
    );
    this.#flags.set(node, [...this.#flags.get(node) ?? [], ...local]);
    this.#cluster.spawn(node, this.#flags.get(node));
  }

  async restart(nodes, flags) {
    for (const node of nodes) {
      await this.perform(CHANGE[1].script, node);
      await this.stop(node);
      this.start(node, flags);
    }
  }
}

const CHANGE = readSteps("deploy", "Change a setting");
const SECURE = readSteps("secure", "Secure a running cluster");
const REPLACE = readSteps("secure", "Replace the CA");

Deno.test("the manual's procedures work under load", { ignore: lacks("openssl") }, async (t) => {
  await using cluster = TestCluster.start({ nodes: 3, partitions: 4 });
  await cluster.ready();
  const { nodes } = cluster;
  const operator = new Operator(cluster);
  const listUrls = (scheme) => nodes.map(({ http }) => `${scheme}://${http}`).join();
  await using application = new Application();
  await application.restart(listUrls("http"));

  const repository = `${operator.path("repository")}/`;
  let backup;
  await using _ = { [Symbol.asyncDispose]: async () => void await backup?.interrupt() };
  const restartBackup = async (...flags) => {
    await backup?.interrupt();
    const token = ["--token-file", operator.path("backup.token")];
    backup = start(["backup", repository, "--continuous", ...token, ...flags]);
    await until("a base", WAIT_MS, () => backup.err.includes("is restorable"));
  };
  const assertBackupIsCurrent = async () => {
    const nowMs = Date.now();
    await until("the backup is current", WAIT_MS, async () => {
      const age = `${Date.now() - nowMs + 1}ms`;
      return (await run(["backups", repository, "--max-age", age])).code === 0;
    }).catch((cause) => Promise.reject(new Error(backup.err, { cause })));
  };
  const restartApplication = () =>
    application.restart(listUrls("https"), operator.read("app.token"), operator.read("ca.pem"));

  /** Runs each step's commands, and then its action, which gets their result and the flags. */
  const follow = async (steps, actions) => {
    assertEquals(steps.length, actions.length, "the page has other steps than this test");
    for (const [i, { script, flags }] of steps.entries()) {
      const result = await operator.perform(script);
      await actions[i]?.({ flags, ...result });
      await application.assertProgress();
    }
  };

  // Each procedure needs the result of the one before.
  const step = async (name, body) => assert(await t.step(name, body));

  await step("secure a running cluster", () =>
    follow(SECURE, [
      undefined,
      async () => {
        await application.restart(listUrls("http"), operator.read("app.token"));
        await restartBackup("-e", listUrls("http"));
      },
      ({ flags }) => operator.restart(nodes, flags),
      undefined,
      ({ flags }) => operator.restart(nodes.slice(0, 1), flags),
      async () => {
        await restartApplication();
        await restartBackup("-e", listUrls("https"), "--ca", operator.path("ca.pem"));
      },
      () => operator.restart(nodes.slice(1), SECURE[4].flags),
      async ({ flags }) => {
        await Promise.all(nodes.map((node) => operator.stop(node)));
        for (const node of nodes) operator.start(node, flags);
      },
      async ({ out }) => {
        assertMatch(out, /^--token-file +all +\/.*^--secret-file +all +\/.*^--ca +n3 +\//ms);
        const stranger = [
          "get",
          "counter",
          "-e",
          listUrls("https"),
          "--ca",
          operator.path("ca.pem"),
        ];
        assertMatch((await run(stranger)).err, /401/);
        await assertBackupIsCurrent();
      },
    ]));

  await step("replace the CA", async () => {
    const countReloads = ({ logFile }) =>
      Deno.readTextFileSync(logFile).split("tls.certificates_replaced").length;
    let counts = nodes.map(countReloads);
    const awaitReloads = async () => {
      await until("reloads", WAIT_MS, () => nodes.every((one, i) => countReloads(one) > counts[i]));
      counts = nodes.map(countReloads);
    };
    await follow(REPLACE, [
      undefined,
      awaitReloads,
      restartApplication,
      awaitReloads,
      undefined,
      awaitReloads,
    ]);
    await restartApplication();
    await assertBackupIsCurrent();
  });

  // The restarts also prove that the nodes connect with the new CA alone.
  await step("change a setting", () =>
    follow(CHANGE, [
      ({ out }) => assertMatch(out, /^--value-size-max +all /m),
      undefined,
      async ({ flags }) => {
        await operator.stop(nodes[0]);
        operator.start(nodes[0], flags);
        assertMatch((await operator.perform(CHANGE[4].script)).err, /--value-size-max differs/);
      },
      () => operator.restart(nodes.slice(1), CHANGE[2].flags),
      ({ err }) => assertEquals(err, ""),
    ]));

  await application[Symbol.asyncDispose]();
  const { out } = await operator.perform("deno task kv get counter -e 10.0.0.1:7001");
  assertEquals(Number(out), application.acknowledged);
});
