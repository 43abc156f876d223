// Tests the three mechanisms that kill a node whose event loop is hung: the local cluster runner,
// the container health check and the systemd watchdog.

import { assert, assertEquals } from "@std/assert";
import { fileURLToPath } from "node:url";
import { Cluster } from "../../../scripts/cluster/cluster.ts";
import { nodeSpec } from "../../../scripts/cluster/options.ts";
import { freePorts } from "../../../scripts/support/ports.ts";
import { until } from "../../../scripts/support/wait.ts";
import { startWatchdog } from "../../../src/platform/deno/mod.ts";

const HEALTH = fileURLToPath(new URL("../../../scripts/deploy/health.ts", import.meta.url));
const linux = Deno.build.os === "linux";

Deno.test({
  name:
    "the runner and the health check each kill an unresponsive node, but the runner no paused one",
  ignore: !linux,
  fn: async () => {
    const dataDir = Deno.makeTempDirSync({ prefix: "pontoon-standstill-" });
    const [port, peerPort, closedPort] = freePorts(3);
    const ends: string[] = [];
    const shape = { nodes: [nodeSpec(1, { port, peerPort, dataDir })], partitions: 1 };
    const cluster = new Cluster(shape, (node) => {
      ends.push(node.reason());
      node.spec.http = `127.0.0.1:${port}`;
      if (ends.length === 1) cluster.restart(node);
    }, 500);
    const state = async () => (await cluster.status())[0];
    const ready = () =>
      until("the node is ready", 30_000, async () => (await state()).state === "ready");
    const health = (pid: number) =>
      new Deno.Command(Deno.execPath(), {
        args: ["run", "--no-config", "--allow-all", HEALTH, `127.0.0.1:${port}`, `${pid}`, "1000"],
      }).output();
    try {
      await ready();
      const paused = await state();
      Deno.kill(paused.pid, "SIGSTOP");
      // Each poll outlasts the runner's patience with a hung node.
      for (let poll = 0; poll < 2; poll++) assertEquals((await state()).state, "paused");
      Deno.kill(paused.pid, "SIGCONT");
      await ready();
      // The process runs, but the runner's polls get no response.
      shape.nodes[0].http = `127.0.0.1:${closedPort}`;
      await until("the node has exited", 10_000, async () => await state() && ends.length === 1);
      assertEquals(ends, ["it stopped responding"]);
      await ready();
      const { pid } = await state();
      assertEquals((await health(pid!)).code, 0);
      Deno.kill(pid!, "SIGSTOP");
      assertEquals((await health(pid!)).code, 1);
      await until("the node has exited", 10_000, () => ends.length === 2);
      assertEquals(
        (await health(pid!)).code,
        1,
        "the health check must fail if no node is running",
      );
    } finally {
      cluster.kill();
      await cluster.stop();
      Deno.removeSync(dataDir, { recursive: true });
    }
  },
});

Deno.test({
  name: "the node sends systemd a watchdog keep-alive with its timeout",
  ignore: !linux,
  fn: async () => {
    const folder = Deno.makeTempDirSync({ prefix: "pontoon-watchdog-" });
    const path = `${folder}/notify`;
    const socket = Deno.listenDatagram({ transport: "unixpacket", path });
    const log = { log: (_, message) => assert(false, message), with: () => log };
    // The second iteration must cope with the socket file left by the first.
    for (let process = 0; process < 2; process++) {
      const end = startWatchdog(path, folder, log);
      const [sign] = await socket.receive();
      assertEquals(new TextDecoder().decode(sign), "WATCHDOG_USEC=10000000\nWATCHDOG=1");
      end();
    }
    socket.close();
    Deno.removeSync(folder, { recursive: true });
  },
});
