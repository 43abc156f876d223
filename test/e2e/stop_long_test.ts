// Tests graceful shutdown under load, and the messages and exit codes of startup failures.

import { assert, assertEquals, assertMatch, assertThrows } from "@std/assert";
import { until } from "../../scripts/support/wait.ts";
import { TestCluster } from "../../scripts/support/cluster.ts";

const CLIENTS = 100;

Deno.test("on SIGTERM a leader completes in-flight requests, transfers leadership and exits with 0", async () => {
  await using cluster = TestCluster.start({ nodes: 3 });
  await cluster.ready();
  const leader = await cluster.leader();
  const others = cluster.nodes.filter((node) => node !== leader);
  let stopping = false;
  let responded = 0;
  const wrong: string[] = [];
  const client = async (id: number) => {
    while (!stopping) {
      try {
        const response = await fetch(`http://${leader.http}/key/c${id}`, {
          method: "PUT",
          body: "x",
        });
        await response.body?.cancel();
        if (response.ok || response.status === 503) responded++;
        else wrong.push(`${response.status}`);
      } catch {
        return; // The connection failed because the node has stopped.
      }
    }
  };
  const clients = Array.from({ length: CLIENTS }, (_, id) => client(id));
  await until("clients are receiving responses", 10_000, () => responded > CLIENTS);
  const startMs = performance.now();
  const child = leader.process!;
  child.kill("SIGTERM");
  const { code } = await child.status;
  leader.process = undefined;
  stopping = true;
  await Promise.all(clients);
  assertEquals(code, 0);
  assertEquals(wrong, []);
  assert(performance.now() - startMs < 8000, "shutdown takes less than 8 s");
  const response = await fetch(`http://${others[0].http}/key/after`, { method: "PUT", body: "x" });
  await response.body?.cancel();
  assertEquals(response.status, 201);
});

Deno.test("a second process on a locked data directory exits with 73", async () => {
  await using cluster = TestCluster.start({ nodes: 1 });
  await cluster.ready();
  const [node] = cluster.nodes;
  const { code, stderr } = await cluster.runOnce(["--data", node.dataDir]);
  assertEquals(code, 73);
  assertMatch(
    stderr,
    /^pontoon: Cannot use data directory .*another process holds its lock\. Stop .*\n$/,
  );
});

Deno.test("an address in use causes a one-line error and exit code 69", async () => {
  await using cluster = TestCluster.start({ nodes: 1 });
  await cluster.ready();
  const [node] = cluster.nodes;
  const { code, stderr } = await cluster.runOnce([
    "--data",
    `${cluster.dir}/other`,
    "--peer",
    node.peer,
  ]);
  assertEquals(code, 69);
  assertMatch(stderr, /^pontoon: Cannot listen on 127\.0\.0\.1:\d+: .* to --peer\n$/);
});

Deno.test("the error for a missing file of credentials names its flag", async () => {
  await using cluster = TestCluster.start({ nodes: 0 });
  const [present, missing] = [`${cluster.dir}/present`, `${cluster.dir}/missing`];
  Deno.writeTextFileSync(present, "text");
  const flags = ["--secret-file", "--cert", "--key", "--ca"];
  for (const wrong of flags) {
    const args = flags.flatMap((flag) => [flag, flag === wrong ? missing : present]);
    const { code, stderr } = await cluster.runOnce(["--data", `${cluster.dir}/data`, ...args]);
    assertEquals(code, 64, stderr);
    assertMatch(stderr, RegExp(`^pontoon: Cannot use ${wrong}: .*missing'\\n$`));
  }
});

Deno.test("invalid options cause a one-line error and exit code 64 before the data directory is created", async () => {
  await using cluster = TestCluster.start({ nodes: 0 });
  const empty = `${cluster.dir}/empty`;
  Deno.writeFileSync(empty, new Uint8Array(0));
  const wrong: [flags: string[], said: RegExp][] = [
    [["--http", "127.0.0.1:99999"], /--http takes host:port: got 127\.0\.0\.1:99999/],
    [["--http", "127.0.0.1:0"], /--http takes host:port/],
    [["--advertise-peer", "http://a:1"], /--advertise-peer takes host:port/],
    [["--name", ".x"], /--name takes 1 to 64 characters of .*: got \.x/],
    [["--zone", "a/b"], /--zone takes 1 to 64 characters of .*: got a\/b/],
    [["--dead-after", "500ms"], /--dead-after takes a duration from 1s to 1d: got 500ms/],
    [["--join", "somewhere"], /--join takes host:port: got somewhere/],
    [["--dial-override", "n2=somewhere"], /--dial-override takes name=host:port/],
    [
      ["--initial", "x=127.0.0.1:1,x=127.0.0.1:2"],
      /--initial contains a duplicate name or address/,
    ],
    [["--secret-file", empty], /--secret-file .* is empty/],
  ];
  const dataDir = `${cluster.dir}/data`;
  for (const [flags, said] of wrong) {
    const { code, stderr } = await cluster.runOnce(["--data", dataDir, ...flags]);
    assertEquals(code, 64, stderr);
    assertMatch(stderr, said);
    assertMatch(stderr, /^pontoon: .* \(--help\)\n$/);
  }
  assertThrows(() => Deno.statSync(dataDir), Deno.errors.NotFound);
});
