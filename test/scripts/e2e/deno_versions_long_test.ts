// Runs the README's first command, the CLI, `openLocal()` and the SDK tour on older Deno
// versions from npm, and checks that an unsupported version stops at start.

import { assertEquals, assertMatch } from "@std/assert";
import { BUILT_VARIABLE } from "../../../scripts/support/node_script.ts";
import { run } from "../../../scripts/support/run.ts";
import { until } from "../../../scripts/support/wait.ts";
import { TLS_DENO_VERSION_MIN } from "../../../src/base/deno_version.ts";
import { lacks } from "../../support/needs.ts";
import { freePortRange, processesWith, ROOT } from "../cluster_tool.ts";

const SUPPORTED = [TLS_DENO_VERSION_MIN, "2.8.3", "2.9.0"];
/** The oldest supported version that npm has. */
const OLDEST = "2.7.1";
const UNSUPPORTED = "2.6.8";
const ignore = lacks("node");

/** Returns a runner for Deno `version`, with its own cache of everything except npm packages. */
async function install(version) {
  const dir = Deno.makeTempDirSync({ prefix: "pontoon-deno-" });
  // The name has a space and a comma, which command lines and permission lists must survive.
  const data = `${dir}/my data, old`;
  const { npmCache } = JSON.parse(await run(Deno.execPath(), ["info", "--json"]));
  Deno.symlinkSync(npmCache, `${dir}/npm`);
  const env = { DENO_DIR: dir, DENO_NO_UPDATE_CHECK: "1", NO_COLOR: "1", [BUILT_VARIABLE]: "" };
  const args = ["-y", `deno@${version}`, "eval", "console.log(Deno.execPath())"];
  const program = (await run("npx", args, { cwd: dir, env })).trim();
  return {
    data,
    command: (...args) =>
      new Deno.Command(program, {
        args,
        cwd: ROOT,
        env,
        stdin: "null",
        stdout: "piped",
        stderr: "piped",
      }),
    run: (...args) => run(program, args, { cwd: ROOT, env }),
    [Symbol.dispose]() {
      for (const { pid } of processesWith(data)) Deno.kill(pid, "SIGKILL");
      Deno.removeSync(dir, { recursive: true });
    },
  };
}

/** Calls `use` while a cluster runs, with a function that awaits a line. The cluster must stop cleanly. */
async function withCluster(deno, options, use) {
  const cluster = deno.command("task", "cluster", ...options).spawn();
  let output = "";
  const streams = [cluster.stdout, cluster.stderr].map(async (stream) => {
    for await (const text of stream.pipeThrough(new TextDecoderStream())) output += text;
  });
  let hasEnded = false;
  const ended = Promise.all([cluster.status, ...streams]).finally(() => hasEnded = true);
  const prints = async (pattern) => {
    await until(`the launcher prints ${pattern}`, 120_000, () => hasEnded || pattern.test(output));
    assertMatch(output, pattern);
  };
  try {
    await prints(/cluster ready/);
    await use(prints);
  } finally {
    if (!hasEnded) cluster.kill("SIGTERM");
    await ended;
  }
  assertMatch(output, /^stopped$/m);
}

Deno.test(
  `a distant site survives the death of its node on Deno ${OLDEST}`,
  { ignore },
  async () => {
    using deno = await install(OLDEST);
    await deno.run("task", "node", "--version");
    const port = freePortRange(2);
    const options = ["--port", `${port}`, "--data", deno.data, "--no-redis", "--nodes", "1"];
    await withCluster(deno, [...options, "--site", "asia=50"], async (prints) => {
      await deno.run("task", "kv", "put", "greeting", "hello", "-e", `127.0.0.1:${port}`);
      Deno.kill(processesWith(`${deno.data}/n2`)[0].pid, "SIGKILL");
      await prints(/n2 died[^]*n2 ready/);
      const read = await deno.run("task", "kv", "get", "greeting", "-e", `127.0.0.1:${port + 1}`);
      assertEquals(read.trim(), "hello");
    });
  },
);

for (const version of SUPPORTED) {
  Deno.test(
    `a cluster, the CLI, openLocal() and the tour work on Deno ${version}`,
    { ignore },
    async (t) => {
      using deno = await install(version);
      // Otherwise each of the three nodes would compile the source.
      await deno.run("task", "node", "--version");
      const port = freePortRange(3);
      const options = ["--port", `${port}`, "--data", deno.data, "--no-redis", "--no-restart"];
      await withCluster(deno, options, async () => {
        // The value is long enough to be compressed.
        const body = "hello ".repeat(5000);
        const put = await fetch(`http://127.0.0.1:${port}/key/greeting`, { method: "PUT", body });
        assertEquals(put.status, 201, await put.text());
        const read = await deno.run("task", "kv", "get", "greeting", "-e", `127.0.0.1:${port + 2}`);
        assertEquals(read.trim(), body.trim());
        const tour = ["test/client/e2e/tour_main.ts", `127.0.0.1:${port}`, deno.data];
        assertEquals(await deno.run("run", "--quiet", "-A", ...tour), "lost attempts: 0\n");
      });

      const program = `
      import { openLocal } from "pontoon/local";
      await using kv = await openLocal();
      await kv.set("version", Deno.version.deno);
      console.log((await kv.get("version")).value);`;
      assertEquals(await deno.run("eval", program), `${version}\n`);

      if (version !== TLS_DENO_VERSION_MIN) return;
      await t.step({
        name: "TLS works, and requires a peer's certificate",
        ignore: lacks("openssl"),
        fn: async () =>
          void await deno.run(
            "test",
            "-A",
            "--no-check",
            "test/platform/tls_material_long_test.ts",
          ),
      });
    },
  );
}

Deno.test(
  `the launcher, the node and the CLI stop on Deno ${UNSUPPORTED}`,
  { ignore },
  async () => {
    using deno = await install(UNSUPPORTED);
    for (const task of ["cluster", "node", "kv"]) {
      const { code, stderr } = await deno.command("task", task, "--help").output();
      assertMatch(new TextDecoder().decode(stderr), /Deno 2\.7 or later is required/);
      assertEquals(code, 78);
    }
  },
);
