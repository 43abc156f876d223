// Implements `kv incr`, `kv lock` and `kv elect`: counters, locks and leader election for scripts.

import type { Command } from "commander";
import type { Lease } from "../../client/mod.ts";
import type { Context, Run } from "../context.ts";
import { EXIT, Exit, usage } from "../exit.ts";
import { parseDuration, valueText } from "../format.ts";
import { NotRun, ProcessTree } from "../process_tree.ts";

/** Grace period between SIGTERM and SIGKILL after the lock is lost. */
const KILL_AFTER_MS = 5000;

interface WaitOptions {
  readonly ttl?: string;
  readonly wait?: string;
}

export function addCoordinationCommands(program: Command, run: Run): void {
  program.command("incr").argument("<key>").argument("[amount]", "may be negative", "1")
    .summary("increment a counter").allowUnknownOption()
    .description("Adds to an integer and prints the result. A missing key counts as 0.")
    .addHelpText("after", "\n  kv incr visits\n  kv incr stock/apples -3")
    .action(run(increment));
  program.command("lock").argument("<name>").argument(
    "<command...>",
    "command to run while holding the lock",
  )
    .summary("run a command while holding a lock")
    .description("Waits for the lock, runs the command, and exits with the command's exit code.")
    .option("--wait <duration>", "maximum time to wait for the lock [no limit]")
    .option("--ttl <duration>", "time after which a crashed holder loses the lock [10s]")
    .addHelpText(
      "after",
      `
Signals are forwarded to the command, which is terminated if the lock is lost. The lock is released
once the command and all its child processes have exited. PONTOON_LOCK_TOKEN holds a fencing token
that increases with each holder. Exit code 5 if the wait timed out or the lock was lost, 127 if the
command was not found.

  kv lock nightly ./backup.sh --full
  kv lock --wait 10m nightly ./backup.sh --full`,
    )
    .action(run(lock));
  program.command("elect").argument("<name>").argument(
    "[value]",
    "value that identifies this candidate",
  )
    .summary("campaign in an election, or show its leader")
    .description(
      "With a value, waits to be elected, prints the fencing token, and leads until stopped.",
    )
    .option("--ttl <duration>", "time after which a crashed leader loses its leadership [10s]")
    .addHelpText(
      "after",
      `
Without a value, the command shows the leader. With one, it campaigns.

  kv elect cron
  kv elect cron "$(hostname)"`,
    )
    .action(run(elect));
}

async function increment(context: Context, [key, amount]: string[]): Promise<void> {
  if (!/^[+-]?\d+$/.test(amount)) throw usage(`The amount must be an integer: got ${amount}`);
  const kv = await context.kv();
  const signal = context.interrupted;
  const result = await kv.increment(context.key(key), BigInt(amount), { signal });
  if (!result.ok) throw new Exit(EXIT.conflict, "The key has changed");
  const value = String(result.value);
  context.printResult({ value, revision: result.revision }, value);
}

async function lock(context: Context, args: string[], options: WaitOptions): Promise<void> {
  const [name, command, ...rest] = args;
  // Leave the wait queue on SIGTERM. Otherwise later waiters are blocked until our entry expires.
  context.onSignal(["SIGTERM"], () => context.interrupt());
  const kv = await context.kv();
  const ttlMs = options.ttl === undefined ? undefined : parseDuration(options.ttl);
  const timeoutMs = options.wait === undefined ? undefined : parseDuration(options.wait);
  let lease: Lease;
  try {
    lease = await kv.lock(name, { ttlMs, timeoutMs, signal: context.interrupted });
  } catch (error) {
    if (!(error instanceof DOMException) || context.interrupted.aborted) throw error;
    throw new Exit(EXIT.unavailable, `Cannot acquire lock ${name} within ${options.wait}`);
  }
  const code = await runHolding(context, lease, command, rest);
  const isLost = lease.signal.aborted;
  await lease.release();
  if (isLost) {
    throw new Exit(EXIT.unavailable, `The lock ${name} was lost, so the command was terminated`);
  }
  if (code !== 0) throw new Exit(code as typeof EXIT.error, "");
}

/** Runs the command and returns its exit code once its whole process tree has exited. */
async function runHolding(
  context: Context,
  lease: Lease,
  command: string,
  args: string[],
): Promise<number> {
  const env = { ...Deno.env.toObject(), PONTOON_LOCK_TOKEN: String(lease.token) };
  const { stdinIsTerminal, out, err } = context.io;
  const isApart = Deno.build.os !== "windows" &&
    !(stdinIsTerminal || out.isTerminal || err.isTerminal);
  const tree = new ProcessTree(command, args, { env, isApart });
  // Install handlers only after spawning. The child then inherits ignored signals, as under nohup,
  // which a handler would have reset.
  context.onSignal(["SIGTERM", "SIGHUP", "SIGUSR1", "SIGUSR2"], (signal) => tree.signal(signal));
  // A terminal already sends these signals to its whole foreground process group.
  if (isApart) context.onSignal(["SIGINT", "SIGQUIT"], (signal) => tree.signal(signal));
  let timer: ReturnType<typeof setTimeout> | undefined;
  const end = () => {
    tree.signal("SIGTERM");
    timer = setTimeout(() => tree.signal("SIGKILL"), KILL_AFTER_MS);
  };
  lease.signal.addEventListener("abort", end);
  try {
    return await tree.ended();
  } catch (error) {
    if (!(error instanceof NotRun)) throw error;
    context.note(`kv: ${error.message}`);
    return error.code;
  } finally {
    lease.signal.removeEventListener("abort", end);
    clearTimeout(timer);
  }
}

async function elect(
  context: Context,
  [name, value]: string[],
  options: WaitOptions,
): Promise<void> {
  context.onSignal(["SIGTERM"], () => context.interrupt());
  const kv = await context.kv();
  const signal = context.interrupted;
  if (value === undefined) {
    const leader = await kv.leader(name, { signal });
    if (leader === undefined) throw new Exit(EXIT.notFound, `${name} has no leader`);
    const text = valueText(leader.value);
    const isExact = typeof leader.value === "string" && !context.io.out.isTerminal;
    return context.printResult(leader, text, isExact ? leader.value : text);
  }
  const ttlMs = options.ttl === undefined ? undefined : parseDuration(options.ttl);
  const leadership = await kv.elect(name, value, { ttlMs, signal });
  context.printResult({ value, token: leadership.token }, String(leadership.token));
  await new Promise<void>((resolve) => {
    leadership.signal.addEventListener("abort", () => resolve());
    signal.addEventListener("abort", () => resolve());
  });
  const isLost = leadership.signal.aborted;
  await leadership.release();
  if (isLost) throw new Exit(EXIT.unavailable, `The leadership of ${name} was lost`);
}
