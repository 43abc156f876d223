// Draws a dependency cycle as SVG: a column of transactions, an arrow for each dependency, and a
// timeline.

import { escapeHtml } from "../html/page.ts";
import type { Anomaly, Dependency, ToldTransaction } from "./types.ts";
import { describePlace, describeStep } from "./format.ts";

const WIDTH = 980;
const LEFT = 54;
const BOX_WIDTH = 640;
const LINE_HEIGHT = 18;
const PADDING = 10;
const GAP = 44;
/** Number of monospaced characters that fit on one line of a box. */
const LINE_CHARACTERS = 84;
const TIME_LEFT = LEFT + BOX_WIDTH + 30;
const TIME_WIDTH = WIDTH - TIME_LEFT - 10;

interface Box {
  readonly y: number;
  readonly height: number;
  readonly lines: readonly string[];
}

export const PICTURE_STYLE = `
.cycle { display: block; width: 100%; max-width: ${WIDTH}px; height: auto; margin: 4px 0 18px;
  font: 13px ui-monospace, monospace; }
.cycle text { fill: var(--text); } .cycle .dim { fill: var(--dim); }
.cycle rect.box { fill: var(--stripe); stroke: var(--line); }
.cycle path { fill: none; stroke-width: 2; } .cycle rect.bar { fill: var(--mark); opacity: .75; }
.cycle line { stroke: var(--line); }
.ww { --edge: var(--bad); } .wr { --edge: var(--done); } .rw { --edge: var(--mark); }
.process, .realtime { --edge: var(--open); }
.cycle g.edge path { stroke: var(--edge); } .cycle g.edge polygon, .cycle g.edge .type { fill: var(--edge); }
.cycle .type { font-weight: 700; }
`;

/** Returns the SVG for a cycle anomaly. */
export function drawCycle(
  { transactions, cycle }: Anomaly & { cycle: readonly Dependency[] },
): string {
  const boxes: Box[] = [];
  let y = 20;
  for (const transaction of transactions) {
    const lines = transaction.steps.flatMap((step) => wrap(describeStep(step)));
    const height = (lines.length + 1) * LINE_HEIGHT + 2 * PADDING - 4;
    boxes.push({ y, height, lines });
    y += height + GAP;
  }
  const parts = transactions.map((transaction, i) => drawBox(transaction, boxes[i]!, i));
  cycle.forEach((dependency, i) =>
    parts.push(
      i + 1 < cycle.length
        ? drawNext(dependency, boxes[i]!, boxes[i + 1]!)
        : drawBack(dependency, boxes[i]!, boxes[0]!),
    )
  );
  parts.push(drawTimes(transactions, boxes));
  const label = cycle.map(({ text }) => text).join("; ");
  return `<svg class="cycle" viewBox="0 0 ${WIDTH} ${y}" role="img" aria-label="${
    escapeHtml(label)
  }">` +
    `${parts.join("")}</svg>`;
}

function drawBox(transaction: ToldTransaction, { y, height, lines }: Box, i: number): string {
  const text = (content: string, line: number, attributes: string) =>
    `<text x="${LEFT + PADDING}" y="${
      y + PADDING + line * LINE_HEIGHT + 10
    }" ${attributes}>${content}</text>`;
  const place = escapeHtml(describePlace(transaction));
  return `<rect class="box" x="${LEFT}" y="${y}" width="${BOX_WIDTH}" height="${height}" rx="8"/>` +
    text(`<tspan font-weight="700">T${i + 1}</tspan> <tspan class="dim">${place}</tspan>`, 0, "") +
    lines.map((line, at) => text(escapeHtml(line), at + 1, 'xml:space="preserve"')).join("");
}

/** Draws an arrow from a box to the box below it. */
function drawNext(dependency: Dependency, from: Box, to: Box): string {
  const x = LEFT + 40;
  const top = from.y + from.height;
  return `<g class="edge ${dependency.type}"><path d="M${x} ${top}V${to.y - 8}"/>` +
    `<polygon points="${x - 5},${to.y - 9} ${x + 5},${to.y - 9} ${x},${to.y}"/>` +
    `${labelOf(dependency, x + 14, top + GAP / 2 + 5)}</g>`;
}

/** Draws the closing arrow from the last box around the left side to the first. */
function drawBack(dependency: Dependency, from: Box, to: Box): string {
  const bottom = from.y + from.height;
  const y = to.y + 18;
  const path = `M${LEFT + 40} ${bottom}v14q0 8 -8 8H24q-8 0 -8 -8V${y + 8}q0 -8 8 -8H${LEFT - 8}`;
  return `<g class="edge ${dependency.type}"><path d="${path}"/>` +
    `<polygon points="${LEFT - 9},${y - 5} ${LEFT - 9},${y + 5} ${LEFT},${y}"/>` +
    `${labelOf(dependency, LEFT + 54, bottom + GAP / 2 + 5)}</g>`;
}

function labelOf({ type, text }: Dependency, x: number, y: number): string {
  return `<text x="${x}" y="${y}"><tspan class="type">${type}</tspan> ${escapeHtml(text)}</text>`;
}

/** Draws each transaction's interval on a shared axis. The axis shows order only, not duration. */
function drawTimes(transactions: readonly ToldTransaction[], boxes: readonly Box[]): string {
  const moments = transactions.flatMap(({ call, end }) => [call, end]).filter((at) => at !== null);
  const order = [...new Set(moments)].sort((a, b) => a - b);
  if (transactions.every(({ call }) => call === null)) return "";
  const place = (at: number) =>
    TIME_LEFT + TIME_WIDTH * (order.indexOf(at) + 1) / (order.length + 1);
  const bars = transactions.map(({ call, end }, i) => {
    const { y, height } = boxes[i]!;
    const from = call === null ? TIME_LEFT : place(call);
    const to = end === null ? WIDTH - 10 : place(end);
    const middle = y + height / 2;
    return `<line x1="${TIME_LEFT}" x2="${WIDTH - 10}" y1="${middle}" y2="${middle}"/>` +
      `<rect class="bar" x="${from.toFixed(1)}" y="${middle - 6}" width="${
        (to - from).toFixed(1)
      }" ` +
      `height="12" rx="3"><title>T${i + 1}: from invocation to completion</title></rect>`;
  });
  return `<text class="dim" x="${TIME_LEFT}" y="14">time →</text>${bars.join("")}`;
}

/** Wraps text at spaces to fit a box. */
function wrap(text: string): string[] {
  const lines: string[] = [];
  let line = "";
  for (const word of text.split(" ")) {
    if (line !== "" && line.length + word.length + 1 > LINE_CHARACTERS) {
      lines.push(line);
      line = "   ";
    }
    line += `${line === "" ? "" : " "}${word}`;
  }
  return [...lines, line];
}
