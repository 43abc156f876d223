// Tests that `deno task cluster` leaves no process behind, for each signal and each process in the
// launcher chain.

import { assertEquals } from "@std/assert";
import { ClusterTool, freePortRange, processesWith, ROOT } from "../cluster_tool.ts";
import { until } from "../../../scripts/support/wait.ts";

const GONE_TIMEOUT_MS = 20_000;
const SIGNALS = ["SIGINT", "SIGTERM", "SIGHUP", "SIGKILL"] as const;
const TARGETS = ["npx", "task", "runner"] as const;

function targetPid(tool: ClusterTool, target: typeof TARGETS[number]): number {
  if (target === "npx") return tool.child.pid;
  const runner = tool.runner();
  return target === "runner" ? runner.pid : runner.parentPid;
}

for (const target of TARGETS) {
  for (const signal of SIGNALS) {
    Deno.test({
      name: `cluster leaves no process when ${target} receives ${signal}`,
      ignore: Deno.build.os !== "linux",
      fn: async () => {
        // One node is enough to detect a leak and starts fastest. Only the first case uses three.
        const nodes = target === "npx" && signal === "SIGINT" ? 3 : 1;
        const port = freePortRange(nodes);
        const launcher = target === "npx" ? "npx" : "task";
        const tool = new ClusterTool(launcher, ["--nodes", `${nodes}`, "--port", `${port}`]);
        try {
          await tool.prints("Ctrl-C stops");
          await tool.prints("status: n1 ready");
          Deno.kill(targetPid(tool, target), signal);
          await until(
            "all processes have exited",
            GONE_TIMEOUT_MS,
            () => processesWith(tool.dir).length === 0,
          );
          if (signal !== "SIGKILL") {
            const { output } = await tool.ended();
            assertEquals(output.match(/^(stopping|stopped|killing)/gm), ["stopping", "stopped"]);
          }
        } finally {
          await tool.dispose();
        }
      },
    });
  }
}

Deno.test({
  name: "cluster leaves no process when Ctrl-C reaches the entire process group",
  ignore: Deno.build.os !== "linux",
  fn: async () => {
    const port = freePortRange(1);
    const tool = new ClusterTool("npx", ["--nodes", "1", "--port", `${port}`]);
    try {
      await tool.prints("Ctrl-C stops");
      // A negative ID signals the process group. npx leads its own group here, as it does under a
      // shell.
      new Deno.Command("kill", { args: ["-INT", "--", `-${tool.child.pid}`] }).outputSync();
      await until(
        "all processes have exited",
        GONE_TIMEOUT_MS,
        () => processesWith(tool.dir).length === 0,
      );
      const { output } = await tool.ended();
      // SIGINT arrives both directly and through the task. Counting it twice would kill the nodes.
      assertEquals(output.match(/^(stopping|stopped|killing)/gm), ["stopping", "stopped"]);
    } finally {
      await tool.dispose();
    }
  },
});

Deno.test({
  name: "a cluster under nohup survives SIGHUP",
  ignore: Deno.build.os !== "linux",
  fn: async () => {
    const port = freePortRange(1);
    const dir = ClusterTool.tempDir();
    const log = `${dir}/nohup.out`;
    Deno.writeTextFileSync(log, "");
    const command = `nohup '${Deno.execPath()}' task cluster --nodes 1 --port ${port} ` +
      `--data '${dir}/data' > '${log}' 2>&1`;
    const shell = new Deno.Command("bash", { args: ["-c", command], cwd: ROOT, stdin: "null" })
      .spawn();
    const output = () => Deno.readTextFileSync(log);
    try {
      await until("the cluster is ready", 60_000, () => output().includes("Ctrl-C stops"));
      const runner = processesWith(dir).find(({ command }) => command.includes("cluster.ts "))!;
      for (const pid of [runner.parentPid, runner.pid]) Deno.kill(pid, "SIGHUP");
      const response = await fetch(`http://127.0.0.1:${port}/health/live`);
      await response.body?.cancel();
      assertEquals(response.status, 200);
      Deno.kill(runner.pid, "SIGTERM");
      await shell.status;
      assertEquals(output().match(/^stopp.*/gm), ["stopping: SIGTERM", "stopped"]);
    } finally {
      for (const { pid } of processesWith(dir)) Deno.kill(pid, "SIGKILL");
      await shell.status;
      Deno.removeSync(dir, { recursive: true });
    }
  },
});
