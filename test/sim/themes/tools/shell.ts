// Runs `kv` command lines as simulated processes, and interrupts them at a random request or disk
// call. A command may fail only if something has disturbed it.

import { assert } from "@std/assert";
import type { Io, Output, Signal } from "../../../../src/cli/io.ts";
import { runCommandLine } from "../../../../src/cli/program.ts";
import { Violation } from "../../checks/invariants.ts";
import type { LimitOverrides, ShrinkableLimit } from "../../limits/ranges.ts";
import type { SeededRandom } from "../../world/random.ts";
import { countExcuse } from "../../checks/tally.ts";
import type { Trace } from "../../world/trace.ts";
import { S3_ENV } from "./bucket.ts";
import { streamChunks } from "./files.ts";
import { type Machine, Process, type Wire } from "./machine.ts";
import type { Nemesis } from "./nemesis.ts";

const INTERRUPTIONS = ["kill", "kill", "power-cut", "power-cut", "signal", "disk-full"] as const;
/** Number of interruptions in a run, after which the commands are left alone. */
const INTERRUPTIONS_MAX = 5;
/** Time in which a command must end. */
const COMMAND_MS_MAX = 200_000;
/** Numbers of attempts after which all faults end, and after which the operator gives up. */
const ATTEMPTS_BEFORE_HEALING = 6;
const ATTEMPTS_MAX = 14;

/** The error that each shrunk limit may cause in a command that nothing else disturbs. */
const CAUSED_BY_LIMIT: { readonly [Name in ShrinkableLimit]?: RegExp } = {
  BACKUP_FOLLOWER_PAUSES_MAX: /its replicas are lagging/,
  FOLLOW_REPLICA_PAUSES_MAX: /its replicas are lagging/,
  HISTORY_BYTES_MAX: /changed faster/,
  HISTORY_EVENTS_MAX: /changed faster/,
  PARTITION_COPIES_MAX: /too many copies/,
  PARTITION_COPIES_OUTLIVED_BYTES_MAX: /connection reset/,
  PINNED_VIEWS_RETAINED_BYTES_MAX: /history-gone/,
};

/** Reports of wrong data, which no fault explains. */
const FOUND_WRONG_DATA = /does not match (the backup|its node's content hash)/;

export interface CommandOptions {
  readonly stdin?: Uint8Array;
  /** Typical number of requests and disk calls. Without it, the command is not interrupted. */
  readonly steps?: number;
  /** Line of standard error after which `until` runs. The user presses Ctrl-C when it returns. */
  readonly stop?: { readonly after: RegExp; until(): Promise<void> };
  readonly rewrite?: Wire["rewrite"];
}

export interface Result {
  /** The exit code, or undefined if the process was killed. */
  readonly code: number | undefined;
  readonly out: string;
  readonly err: string;
  readonly startMs: number;
  readonly endMs: number;
  readonly isInterrupted: boolean;
  /** Whether an interruption, a fault or a shrunk limit may have affected the command. */
  readonly isDisturbed: boolean;
}

export interface ShellDeps {
  readonly machine: Machine;
  readonly operator: Process;
  readonly nemesis: Pick<Nemesis, "wire" | "hasFaultSince" | "noteActivity" | "heal">;
  readonly random: SeededRandom;
  readonly trace: Trace;
  readonly interruptChance: number;
  readonly limits: LimitOverrides;
  /** Arguments that every command gets. */
  readonly commonArgs: readonly string[];
  /** Callback for each request that does more than fetch the cluster map. */
  onRequest(): void;
}

export class Shell {
  readonly #deps: ShellDeps;
  #interruptions = 0;

  constructor(deps: ShellDeps) {
    this.#deps = deps;
  }

  /** Whether a restore has been run with `--merge`. */
  hasMerged = false;

  /** Runs a command once. */
  run(args: readonly string[], options: CommandOptions = {}): Promise<Result> {
    const { machine, operator, nemesis, random, trace, interruptChance, onRequest } = this.#deps;
    this.hasMerged ||= args.includes("--merge");
    const { disk, deps: { scheduler } } = machine;
    const { promise, resolve, reject } = Promise.withResolvers<Result>();
    const note = (what: string) => trace.note(scheduler.nowMs, "kv", what);
    const startMs = Date.now();
    const text = { out: "", err: "" };
    const listeners = new Set<(signal: Signal) => void>();
    const pressCtrlC = () =>
      process.schedule(0, () => [...listeners].forEach((listener) => listener("SIGINT")));
    let isInterrupted = false;
    let isFull = false;
    let stopping: Promise<void> | undefined;
    const end = (code: number | undefined, losesPower: boolean) => {
      if (process.isDead) return;
      note(`ended with ${code}${losesPower ? ", and the power is cut" : ""}`);
      process.kill();
      if (losesPower) disk.powerCut(random);
      else disk.crashProcess();
      const isDisturbed = isInterrupted || nemesis.hasFaultSince(startMs) ||
        Object.entries(CAUSED_BY_LIMIT)
          .some(([name, error]) => name in this.#deps.limits && error.test(text.err));
      const result = { code, ...text, startMs, endMs: Date.now(), isInterrupted, isDisturbed };
      operator.schedule(0, () => Promise.resolve(stopping).then(() => resolve(result), reject));
    };
    const interrupt = () => {
      const kind = random.pick(INTERRUPTIONS);
      note(`interrupted by ${kind}`);
      this.#interruptions++;
      isInterrupted = true;
      if (kind === "signal") pressCtrlC();
      else if (kind === "disk-full") isFull = true;
      else end(undefined, kind === "power-cut");
    };
    const isSpared = options.steps === undefined || this.#interruptions >= INTERRUPTIONS_MAX ||
      !random.chance(interruptChance);
    let stepsLeft = isSpared ? Infinity : Math.ceil(options.steps * random.float() ** 2);
    const process = new Process(machine, "kv", {
      ...nemesis.wire,
      rewrite: options.rewrite,
      onRequest: (url) => {
        nemesis.noteActivity();
        if (url.endsWith("/cluster") || url.endsWith("/health/live")) return;
        onRequest();
        if (--stepsLeft === 0) {
          process.schedule(nemesis.wire.delayMs(3 * random.float()), interrupt);
        }
      },
    });
    disk.onCall = ({ kind }) => {
      if (--stepsLeft === 0) interrupt();
      return isFull && kind === "write" ? "no-space" : undefined;
    };
    const isTerminal = random.chance(0.3);
    const output = (name: "out" | "err"): Output => ({
      isTerminal,
      columns: () => 100,
      rows: () => 30,
      write: (data) => {
        if (process.isDead) return;
        const piece = typeof data === "string" ? data : new TextDecoder().decode(data);
        text[name] += piece;
        if (piece.endsWith("\n")) note(piece.slice(0, 400).trimEnd());
        const { stop } = options;
        if (stopping !== undefined || !stop?.after.test(piece)) return;
        stopping = new Promise<void>((wake) => operator.schedule(0, wake))
          .then(stop.until).then(() => void pressCtrlC());
      },
    });
    const io: Io = {
      out: output("out"),
      err: output("err"),
      stdin: () => {
        let rest = options.stdin ?? new Uint8Array();
        return streamChunks(random, (into) => {
          const chunk = rest.subarray(0, into.length);
          into.set(chunk);
          rest = rest.subarray(chunk.length);
          return chunk.length || null;
        });
      },
      stdinIsTerminal: false,
      env: (name) => S3_ENV[name],
      onSignal: (signals, callback) => {
        const listener = (signal: Signal) => signals.includes(signal) && callback(signal);
        listeners.add(listener);
        return () => listeners.delete(listener);
      },
      onKey: () => undefined,
    };
    note(`$ kv ${args.join(" ")}`);
    process.schedule(0, async () => {
      const code = await runCommandLine([...args, ...this.#deps.commonArgs], io);
      // Exit code 0 promises that the files are durable.
      end(code, code === 0 && random.chance(0.5));
    });
    process.schedule(COMMAND_MS_MAX, () => {
      const hang = new Violation("a tool ends", `kv ${args.join(" ")}: ${text.err.slice(-500)}`);
      operator.schedule(0, () => reject(hang));
    });
    return promise;
  }

  /**
   * Calls `attempt` until it returns a result with exit code 0 or a result that `isFinal` accepts.
   *
   * @param isFinal accepts a failure that is a correct response, and so needs no fault to explain it
   */
  async retry(
    attempt: (earlier: readonly Result[]) => Promise<Result>,
    isFinal: (result: Result) => boolean = () => false,
  ): Promise<Result> {
    const { nemesis, operator, random } = this.#deps;
    for (const earlier: Result[] = [];;) {
      const result = await attempt(earlier);
      if (result.code === 0 || isFinal(result)) return result;
      const message = `exit code ${result.code}: ${result.err.slice(-600)}`;
      if (!result.isDisturbed) throw new Violation("an undisturbed tool succeeds", message);
      if (FOUND_WRONG_DATA.test(result.err)) throw new Violation("a tool copies exactly", message);
      countExcuse(result.isInterrupted ? "an interrupted tool" : "a fault during a tool's run");
      assert(earlier.push(result) < ATTEMPTS_MAX, `a command keeps failing with ${message}`);
      if (earlier.length >= ATTEMPTS_BEFORE_HEALING) nemesis.heal();
      const pauseMs = random.pick([10, 300]) * earlier.length ** 2;
      await new Promise<void>((resolve) => operator.schedule(Math.min(pauseMs, 4000), resolve));
    }
  }

  /** Requires that a command fails with a message that `reason` matches. */
  async expectRefusal(args: readonly string[], reason: RegExp, stdin?: Uint8Array): Promise<void> {
    const { code, err } = await this.retry(
      () => this.run(args, { stdin }),
      ({ err }) => reason.test(err),
    );
    if (code === 0) {
      throw new Violation("a tool refuses", `kv ${args.join(" ")}: ${reason}: ${err}`);
    }
  }
}
