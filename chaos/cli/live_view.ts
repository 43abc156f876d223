// Live progress display for a run. On a terminal it redraws a few lines in place; otherwise it
// prints one plain line per second.

import { stripVTControlCharacters } from "node:util";
import { labelTargets } from "../base/sides.ts";
import { counted, number } from "../base/numbers.ts";
import { escapeLines } from "../base/terminal.ts";
import type { RunView } from "../run/run.ts";

/** Output device. */
export interface Screen {
  /** True if the device supports erasing lines. */
  readonly isTerminal: boolean;
  readonly columns: number;
  write(text: string): void;
}

const TERMINAL_INTERVAL_MS = 200;
const PLAIN_INTERVAL_MS = 1000;
const RATE_WINDOW_MS = 2000;
const METER_WIDTH = 28;

const DIM = "\x1b[2m";
const BOLD = "\x1b[1m";
const PLAIN = "\x1b[0m";
const GREEN = "\x1b[32m";
const YELLOW = "\x1b[33m";
const MAGENTA = "\x1b[35m";

export function consoleScreen(): Screen {
  const encoder = new TextEncoder();
  const isTerminal = Deno.stdout.isTerminal() && Deno.env.get("TERM") !== "dumb";
  return {
    isTerminal,
    get columns() {
      return isTerminal ? Deno.consoleSize().columns : Infinity;
    },
    write: (text) => {
      const bytes = encoder.encode(text);
      for (let at = 0; at < bytes.length;) at += Deno.stdout.writeSync(bytes.subarray(at));
    },
  };
}

/** Returns successful operations per second over the last `RATE_WINDOW_MS`. */
export function recentRate(view: RunView): number {
  const windowMs = Math.min(RATE_WINDOW_MS, view.elapsedMs);
  if (windowMs <= 0) return 0;
  let ok = 0;
  for (let i = view.calls.length - 1; i >= 0; i--) {
    const { doneMs, outcome, atMs } = view.calls[i]!;
    if (atMs < view.elapsedMs - 4 * RATE_WINDOW_MS) break;
    if (outcome?.type === "ok" && doneMs! > view.elapsedMs - windowMs) ok++;
  }
  return 1000 * ok / windowMs;
}

export function faultText({ faults }: Pick<RunView, "faults">): string {
  const active = faults.filter(({ untilMs }) => untilMs === Infinity);
  const texts = active.map((fault) => `${fault.kind} ${labelTargets(fault).join(",")}`);
  return escapeLines(texts.join("; "));
}

/** Describes the leader. Empty if none was ever seen, since not every system reports one. */
function leaderText({ leader, term, elections }: RunView): string {
  if (leader === undefined && elections === 0) return "";
  return leader === undefined ? "no leader seen" : `leader ${leader} (term ${term})`;
}

/** Formats the progress line for non-terminal output. */
export function plainLine(view: RunView): string {
  const { ok, fail, info } = view.counts;
  const broken = faultText(view);
  return [
    `${(view.elapsedMs / 1000).toFixed(1)}s ${view.phase}`,
    `${number(ok)} ok, ${number(fail)} failed, ${number(info)} unknown`,
    `${number(recentRate(view))}/s`,
    leaderText(view),
    broken === "" ? `${counted(view.faults.length, "fault")} so far` : `active faults: ${broken}`,
  ].filter((part) => part !== "").join("; ");
}

/** Formats the progress lines for a terminal. */
export function terminalLines(view: RunView, before: string): string[] {
  const { ok, fail, info } = view.counts;
  const share = Math.min(view.elapsedMs / view.options.timeLimitMs, 1);
  const full = Math.round(METER_WIDTH * share);
  const meter = `${"━".repeat(full)}${DIM}${"─".repeat(METER_WIDTH - full)}${PLAIN}`;
  const broken = faultText(view);
  const leader = leaderText(view);
  return [
    `${before}${BOLD}${view.name}${PLAIN}  ${view.phase}`,
    `  ${meter} ${(view.elapsedMs / 1000).toFixed(1)} of ${view.options.timeLimitMs / 1000} s`,
    `  ${GREEN}${number(ok)} ok${PLAIN}  ${DIM}${number(fail)} failed${PLAIN}  ` +
    `${YELLOW}${number(info)} unknown${PLAIN}  ${number(recentRate(view))}/s`,
    ...(leader === "" ? [] : [`  ${leader}, ${counted(view.elections, "election")} seen`]),
    broken === ""
      ? `  ${DIM}${counted(view.faults.length, "fault")} so far, none active${PLAIN}`
      : `  ${MAGENTA}active faults: ${broken}${PLAIN}`,
  ];
}

/** Truncates a line to the terminal width. A wrapped line would break the next redraw. */
function fitted(line: string, columns: number): string {
  const shown = stripVTControlCharacters(line);
  return shown.length <= columns ? line : `${shown.slice(0, Math.max(columns - 1, 1))}…`;
}

export class LiveView {
  readonly #screen: Screen;
  #timer: ReturnType<typeof setInterval> | undefined;
  /** The runs in progress, with their prefixes. The oldest is displayed. */
  readonly #views = new Map<RunView, string>();
  #drawn = 0;

  constructor(screen: Screen) {
    this.#screen = screen;
  }

  /** Displays a run until `end` is called. `before` is a prefix for its name, such as "[2/10] ". */
  show(view: RunView, before: string): void {
    this.#views.set(view, before);
    clearInterval(this.#timer);
    if (!this.#screen.isTerminal) this.#screen.write(`${before}${view.name}\n`);
    this.#timer = setInterval(
      () => this.#draw(),
      this.#screen.isTerminal ? TERMINAL_INTERVAL_MS : PLAIN_INTERVAL_MS,
    );
    if (this.#screen.isTerminal) this.#draw();
  }

  /** Erases the progress display of `view`, by default the oldest, and prints `line`. */
  end(line: string, view: RunView | undefined = this.#views.keys().next().value): void {
    this.#views.delete(view!);
    if (this.#views.size === 0) clearInterval(this.#timer);
    this.#erase();
    // Escape control characters, because a verdict quotes output of the system under test.
    this.#screen.write(`${escapeLines(line)}\n`);
  }

  #erase(): void {
    if (this.#drawn > 0) this.#screen.write(`\x1b[${this.#drawn}A\x1b[J`);
    this.#drawn = 0;
  }

  #draw(): void {
    const [view, before = ""] = this.#views.entries().next().value ?? [];
    if (view === undefined) return;
    if (!this.#screen.isTerminal) return this.#screen.write(`  ${plainLine(view)}\n`);
    const { columns } = this.#screen;
    const lines = terminalLines(view, before).map((line) => fitted(line, columns));
    this.#erase();
    this.#screen.write(`${lines.join("\n")}\n`);
    this.#drawn = lines.length;
  }
}
