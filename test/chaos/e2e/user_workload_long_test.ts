// Runs a user's workload against a system module that offers nothing of the key API, and modules
// that throw or hang.

import { assert, assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { createHash } from "node:crypto";
import { main as check } from "../../../checker/cli/command.ts";
import { HostProcess, WorkloadError } from "../../../chaos/workloads/module/host_process.ts";
import { ChaosProcess } from "../chaos_process.ts";

/** Hands out tickets. With "forgets", a restart hands out the same tickets again. */
const SERVER = `
const [port, file, bug] = Deno.args;
if (bug === "forgets") Deno.writeTextFileSync(file, "");
Deno.serve({ hostname: "127.0.0.1", port: Number(port) }, () => {
  Deno.writeTextFileSync(file, ".", { append: true });
  return Response.json(Deno.statSync(file).size);
});`;
const SYSTEM = `
const client = Deno.createHttpClient({ poolMaxIdlePerHost: 0 });
export default {
  command: ({ port, dataDir }) =>
    [Deno.execPath(), "run", "-A", "server.js", port, dataDir + "/count", "remembers"],
  restartCommand: ({ port, dataDir, settings }) =>
    [Deno.execPath(), "run", "-A", "server.js", port, dataDir + "/count", settings.bug],
  async connect({ host, port }) {
    (await Deno.connect({ hostname: host, port })).close();
    const url = "http://" + host + ":" + port;
    return { withTicket: async (use) => use(await (await fetch(url, { client })).json()) };
  },
};`;
const WORKLOAD = `
export default {
  kinds: ["take"],
  *generate() { for (;;) yield { f: "take" }; },
  perform: (_, node) => node.client.withTicket((ticket) => ticket),
  model: {
    init: () => 0,
    step: (last, { output = last }) => output >= last ? output : undefined,
  },
};`;

async function runChaos(workload, bug, use) {
  const dir = Deno.makeTempDirSync({ prefix: "my workload " });
  const files = { "server.js": SERVER, "system.js": SYSTEM, "tickets.js": workload };
  for (const [name, text] of Object.entries(files)) Deno.writeTextFileSync(`${dir}/${name}`, text);
  const chaos = new ChaosProcess([
    ...["--system", `${dir}/system.js`, "--workload", `${dir}/tickets.js`, "--set", `bug=${bug}`],
    ..."--nodes 1 --nemesis kill --time-limit 3s --rate 50 --seed 1".split(" "),
    ..."--fault-interval 2s --fault-duration 100ms".split(" "),
  ]);
  try {
    const report = `${chaos.dir}/system.js-tickets.js-kill-1`;
    await use({ ...await chaos.ended(), report, module: `${dir}/tickets.js` });
  } finally {
    await chaos.dispose();
    Deno.removeSync(dir, { recursive: true });
  }
}

Deno.test("a workload calls a module's client, and its model finds the bug again in the report", () =>
  runChaos(WORKLOAD, "forgets", async ({ code, output, report, module }) => {
    assertEquals(code, 1, output);
    assertStringIncludes(output, "no order of the operations allows take -> ");
    assertStringIncludes(output, `--workload '${module}'`);
    assertStringIncludes(Deno.readTextFileSync(`${report}/index.html`), 'id="proof"');
    assertStringIncludes(Deno.readTextFileSync(`${report}/index.html`), 'id="account"');
    assertEquals(await check([report, "--workload", module]), 1);
    // A report may come from anywhere, so it cannot make the checker load code.
    assertEquals(await check([report]), 2);
    const { versions } = JSON.parse(Deno.readTextFileSync(`${report}/results.json`));
    assert(
      Object.values(versions).includes(
        `sha256:${createHash("sha256").update(SYSTEM).digest("hex")}`,
      ),
    );
    // The old verdict of the module does not count against a corrected one.
    const { runnerVerdict } = JSON.parse(Deno.readTextFileSync(`${report}/results.json`));
    assert(
      runnerVerdict.valid === true || runnerVerdict.reason.startsWith("coverage check failed"),
    );
    Deno.writeTextFileSync(`${module}.js`, "export const check = () => [];");
    const expected = runnerVerdict.valid === true ? 0 : 2;
    assertEquals(await check([report, "--workload", `${module}.js`]), expected);
  }));

Deno.test("a check that throws gets no verdict, until it is corrected with a library", () => {
  const throwing = WORKLOAD.replace("model:", "check() { throw new Error('oops'); }, model:");
  return runChaos(throwing, "forgets", async ({ code, output, report, module }) => {
    assertEquals(code, 2, output);
    assertStringIncludes(output, "tickets.js: check failed: oops (line 6)");
    assert(!/^(held|VIOLATION|unknown):/m.test(output));
    const write = (name, text) => Deno.writeTextFileSync(module.replace("tickets.js", name), text);
    write("deno.json", JSON.stringify({ imports: { library: "./library.js" } }));
    write("library.js", 'Deno.env.get("DEBUG"); Deno.hostname();');
    write("tickets.js", `import "library"; ${WORKLOAD}`);
    const args = ["task", "--quiet", "check", report, "--workload", module];
    const again = await new Deno.Command(Deno.execPath(), { args, stderr: "inherit" }).output();
    assertStringIncludes(new TextDecoder().decode(again.stdout), "Impossible response");
    assertEquals(again.code, 1);
  });
});

const BROKEN = [
  ["perform: undefined", "import failed: its default export must have the function perform"],
  ["check: undefined", "import failed: it needs the function check, or a model"],
  ["*generate() {}", "generate failed: it must yield operations without end"],
  ["perform() { null.x; }", 'perform of {"f":"a"} failed: Cannot read properties of null'],
  ["perform: () => new Set()", "must be JSON: got a Set"],
  [`reads: ["a"], model: "register", perform: () => Number("MQ==")`, "1 returned undefined or NaN"],
  ["perform: () => Deno.exit(0)", "its process exited with 0"],
  ["perform: () => new Promise(() => {})", 'perform of {"f":"a"} did not finish within'],
  ["perform() { for (;;); }", "did not finish within"],
  ["check() { throw new Error('oops'); }", "check failed: oops (line 2)"],
];

Deno.test("a module that throws, exits or hangs gets an error that names the cause", async () => {
  const dir = Deno.makeTempDirSync();
  const use = async ([member, message], i) => {
    const file = `${dir}/${i}.js`;
    Deno.writeTextFileSync(
      file,
      `export default { kinds: ["a"], *generate() { for (;;) yield { f: "a" }; }, perform() {},
        check: () => [], ${member} };`,
    );
    const host = new HostProcess(file);
    const error = await assertRejects(async () => {
      await host.ask("import", { keys: 1, seed: 1 });
      const input = await host.ask("generate", {});
      const timeoutMs = message.includes("finish") ? 200 : undefined;
      await host.ask("perform", { input, name: "n1", address: "" }, timeoutMs);
      await host.ask("finalReads", { history: [] });
      await host.ask("check", { history: [{ type: "ok", input }], isComplete: true });
    }, WorkloadError).finally(() => host.stop());
    assertStringIncludes(error.message, `Cannot use the workload ${file}: `);
    assertStringIncludes(error.message, message);
  };
  try {
    await Promise.all(BROKEN.map(use));
  } finally {
    Deno.removeSync(dir, { recursive: true });
  }
});
