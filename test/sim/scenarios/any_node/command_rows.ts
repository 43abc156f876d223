// The rows of the long-running `kv` commands in the table of `clients_test.ts`.

import { assertEquals, assertStringIncludes } from "@std/assert";
import { runCommandLine } from "../../../../src/cli/program.ts";
import { connect } from "../../../../src/client/mod.ts";
import { type Row, until } from "./scene.ts";

/** Starts a command. `text` collects both of its output streams. */
export function startCommand(...args: string[]) {
  const listeners = new Set<() => void>();
  const command = { text: "", pressCtrlC: () => listeners.forEach((listener) => listener()) };
  const output = { isTerminal: false, write: (text) => void (command.text += text) };
  const exitCode = runCommandLine(args, {
    out: output,
    err: output,
    env: () => undefined,
    onSignal: (signals, callback) => {
      const listener = () => signals.includes("SIGINT") && callback("SIGINT");
      listeners.add(listener);
      return () => listeners.delete(listener);
    },
  });
  return Object.assign(command, { exitCode });
}

/** Returns the row of a command that runs to its end, and starts right after the fault. */
function finiteRow(line: string, expected: string, input?: string): Row {
  const args = line.split(" ");
  return {
    name: `kv ${args[0]}`,
    async start({ urls, other, machine }) {
      await other.set(`kv-${args[0]}/a`, "stored");
      if (input !== undefined) machine.write(args[1], new TextEncoder().encode(input));
      return async () => {
        const command = startCommand(...args, "-e", urls.join());
        assertEquals(await command.exitCode, 0, command.text);
        assertStringIncludes(command.text, expected);
      };
    },
  };
}

export const COMMAND_ROWS: readonly Row[] = [
  {
    name: "kv watch",
    async start({ urls, other }) {
      const command = startCommand("watch", "kv-watch", "-e", urls.join());
      await until(
        async () => (await other.set("kv-watch", "early"), command.text.includes("early")),
      );
      return async () => {
        await other.set("kv-watch", "late");
        await until(() => command.text.includes("late"));
      };
    },
  },
  {
    name: "kv elect",
    async start({ urls, other }) {
      const leader = await other.elect("cron", "first");
      const command = startCommand("elect", "cron", "second", "-e", urls.join());
      return async () => {
        await leader.release();
        await until(() => /^\d+\n/.test(command.text));
      };
    },
  },
  {
    name: "kv lock",
    async start({ urls, other }) {
      const held = await other.lock("nightly");
      // The lock is acquired before the program is looked up, so no real process has to run.
      const command = startCommand("lock", "-e", urls.join(), "nightly", "/no/such/program");
      return async () => {
        await held.release();
        assertEquals(await command.exitCode, 127, command.text);
      };
    },
  },
  {
    name: "kv bench",
    start({ urls }) {
      const load = ["--duration", "3s", "--rate", "10", "--keys", "5"];
      const command = startCommand("bench", ...load, "-e", urls.join());
      return Promise.resolve(async () => assertEquals(await command.exitCode, 0, command.text));
    },
  },
  {
    name: "kv top",
    async start({ urls }) {
      const command = startCommand("top", "-o", "json", "-e", urls.join());
      await until(() => command.text !== "");
      return async () => {
        command.text = "";
        await until(() => command.text.split("\n").length > 2);
      };
    },
  },
  {
    name: "kv backup",
    async start({ urls, other, machine }) {
      const command = startCommand("backup", "backup", "--follow", "-e", urls.join());
      await until(() => command.text.includes("all partitions are copied"));
      return async () => {
        await other.set("kv-backup", "recorded after the fault");
        await until(() =>
          new TextDecoder().decode(machine.read("backup")).includes("after the fault")
        );
        // The backup ends with a consistent cut.
        command.pressCtrlC();
        assertEquals(await command.exitCode, 0, command.text);
      };
    },
  },
  {
    name: "kv follow",
    async start({ urls, other, targetUrl }) {
      const command = startCommand("follow", urls.join(), targetUrl);
      const target = await connect(targetUrl, { fetch, fetchMayResend: false });
      await until(() => command.text.includes("Following"));
      return async () => {
        await other.set("kv-follow", 1);
        await until(async () => (await target.get("kv-follow")).value === 1);
      };
    },
  },
  finiteRow("scan --prefix kv-scan/", "stored"),
  finiteRow("export --prefix kv-export/", "stored"),
  finiteRow("import keys.ndjson", "1", '{"key":"kv-import/b","value":1}\n'),
  finiteRow("hot --duration 1s", ""),
];
