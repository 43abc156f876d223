// Fetches the pinned sources of the conformance suites into `out/conformance`, and runs both
// suites: etcd/raft's scripts on the Raft core, and recorded histories on the checker.

import { fileURLToPath } from "node:url";
import { fetchConformanceData } from "./conformance/sources.ts";

const HELP = `Usage: deno task conformance

Fetches pinned commits of etcd-io/raft, Porcupine and Knossos into out/conformance, and runs the
Raft core and the checker on their test data. It needs Git, and the network on its first run.

Exit codes: 0 all passed, 1 a test failed, 64 usage, 69 a source could not be fetched.`;

const EXIT_USAGE = 64;
const EXIT_UNAVAILABLE = 69;
/** The task that runs each suite, and the folder of its data. */
const SUITES = { "test:conformance": "etcd-raft", "check:conformance": "histories" };

const args = Deno.args.filter((arg) => arg !== "--");
if (args.length > 0) {
  console.log(HELP);
  Deno.exit(args.includes("--help") ? 0 : EXIT_USAGE);
}
const cwd = fileURLToPath(new URL("..", import.meta.url));
const dir = `${cwd}out/conformance`;
await fetchConformanceData(dir).catch((error: Error) => {
  console.error(error.message);
  Deno.exit(EXIT_UNAVAILABLE);
});
for (const [task, folder] of Object.entries(SUITES)) {
  console.log(`${folder}:`);
  const args = ["task", "--quiet", task, "--data", `${dir}/${folder}`];
  const { success } = await new Deno.Command(Deno.execPath(), { args, cwd }).spawn().status;
  if (!success) Deno.exitCode = 1;
}
