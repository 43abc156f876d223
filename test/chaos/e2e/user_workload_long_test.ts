// Runs a user's workload against a system module that offers nothing of the key API.

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { existsSync } from "node:fs";
import { main as check } from "../../../checker/cli/command.ts";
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
  command: ({ port, dataDir, settings }) =>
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
  const dir = Deno.makeTempDirSync();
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
    assertStringIncludes(output, `--workload ${module}`);
    assertStringIncludes(Deno.readTextFileSync(`${report}/index.html`), 'id="proof"');
    assertEquals(await check([report, "--workload", module]), 1);
    // A report may come from anywhere, so it cannot make the checker load code.
    assertEquals(await check([report]), 2);
  }));

Deno.test("a workload that throws gets no verdict, although the system has a bug", () => {
  const throwing = WORKLOAD.replace("model:", "finalReads() { throw new Error('oops'); }, model:");
  return runChaos(throwing, "forgets", ({ code, output, report }) => {
    assertEquals(code, 2, output);
    assertStringIncludes(output, "tickets.js: finalReads failed: oops (line 6)");
    assert(!/^(held|VIOLATION|unknown):/m.test(output) && !existsSync(`${report}/results.json`));
  });
});
