// Bounded log of the messages between Maelstrom nodes, clients and services. It is exported as
// NDJSON and as an SVG sequence diagram.

import { labelTargets } from "../base/sides.ts";
import { type DiagramMark, renderDiagram } from "../report/diagram.ts";
import type { ReportContext } from "../types.ts";
import { asObject, type Fields, parseJson } from "./json.ts";
import { isClient, type Message } from "./network.ts";

/** Total message size after which further messages are not logged. */
const CHARACTERS_MAX = 16 * 1024 * 1024;
/** Number of messages in the diagram: the first ones, or the last ones before a violation. */
const DRAWN_MAX = 300;

const COLOURS = { client: "#1d4ed8", node: "#334155", service: "#7c3aed", error: "#b91c1c" };

interface Entry {
  readonly sentMs: number;
  arrivedMs?: number;
}

export class MessageLog {
  /** Messages in the order in which they were sent. */
  readonly #entries = new Map<Message, Entry>();
  readonly #marks: DiagramMark[] = [];
  readonly #nodes: ReadonlySet<string>;
  #characters = 0;
  #startedMs = 0;

  constructor(nodes: readonly string[]) {
    this.#nodes = new Set(nodes);
  }

  start(): void {
    this.#startedMs = performance.now();
  }

  #now(): number {
    return performance.now() - this.#startedMs;
  }

  sent(message: Message): void {
    if (this.#characters > CHARACTERS_MAX) return;
    this.#characters += message.text.length;
    this.#entries.set(message, { sentMs: this.#now() });
  }

  arrived(message: Message): void {
    const entry = this.#entries.get(message);
    if (entry !== undefined) entry.arrivedMs ??= this.#now();
  }

  /** Records that a node's process started or exited. */
  recordLifecycle(kind: "start" | "end", node: string): void {
    this.#marks.push({ atMs: this.#now(), node, kind, label: kind });
  }

  lines(): string {
    return [...this.#entries].map(([{ text }, { sentMs }]) =>
      `{"timeMs":${sentMs.toFixed(1)},"message":${text}}\n`
    ).join("");
  }

  /** Renders the sequence diagram as SVG. */
  picture({ title, faults, wrongMs }: ReportContext): string {
    const all = [...this.#entries];
    const shown = wrongMs === undefined
      ? all.slice(0, DRAWN_MAX)
      : all.filter(([, { sentMs }]) => sentMs <= wrongMs - this.#startedMs).slice(-DRAWN_MAX);
    const messages = shown.map(([{ src, dest, type, text }, { sentMs, arrivedMs }]) => ({
      from: src,
      to: dest,
      sentMs,
      deliveredMs: arrivedMs,
      kind: this.#kindOf(src, dest, type),
      label: formatLabel(type, asObject(asObject(parseJson(text))?.body) ?? {}),
    }));
    const endMs = Math.max(0, ...messages.map(({ sentMs, deliveredMs }) => deliveredMs ?? sentMs));
    const marks = faults.flatMap((fault): DiagramMark[] => {
      const { kind, atMs, untilMs } = fault;
      const mark = (ms: number, label: string): DiagramMark => ({
        atMs: ms - this.#startedMs,
        node: undefined,
        kind: "fault",
        label,
      });
      return [
        mark(atMs, `${kind} ${labelTargets(fault).join(" ")}`),
        mark(untilMs, `end of ${kind}`),
      ];
    });
    const names = new Set(messages.flatMap(({ from, to }) => [from, to]));
    return renderDiagram({
      title,
      nodes: [...names].sort((a, b) => this.#rank(a) - this.#rank(b) || compare(a, b)),
      messages,
      marks: [...this.#marks, ...marks].filter(({ atMs, node }) =>
        atMs <= endMs && (node === undefined || names.has(node))
      ),
      endMs,
      colours: COLOURS,
    });
  }

  #kindOf(src: string, dest: string, type: string): keyof typeof COLOURS {
    if (type === "error") return "error";
    if (isClient(src) || isClient(dest)) return "client";
    return this.#nodes.has(src) && this.#nodes.has(dest) ? "node" : "service";
  }

  /** Returns the sort key of a participant: clients, then nodes, then services. */
  #rank(id: string): number {
    return isClient(id) ? 0 : this.#nodes.has(id) ? 1 : 2;
  }
}

/** Compares IDs in natural order, so that n2 sorts before n10. */
function compare(a: string, b: string): number {
  return a.localeCompare(b, "en", { numeric: true });
}

/** Formats a message's type and body, without the `msg_id` and `in_reply_to` fields. */
function formatLabel(type: string, body: Fields): string {
  const rest = Object.entries(body).filter(([name]) =>
    !["type", "msg_id", "in_reply_to"].includes(name)
  );
  return rest.length === 0 ? type : `${type} ${JSON.stringify(Object.fromEntries(rest))}`;
}
