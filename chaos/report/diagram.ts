// Renders a message sequence diagram as static SVG: a lifeline per node, arrows for messages, and
// marks for elections, crashes and faults. Time runs downwards on a non-linear scale that stretches
// busy periods.

import { type Content, type Markup, markup } from "./html.ts";

/** Maximum number of messages drawn. The most recent ones are kept. */
const MESSAGES_MAX = 500;
const LEFT = 250;
/** Width of a node's column in pixels. It shrinks towards `LANE_MIN` when there are many nodes. */
const LANE = 230;
const LANE_MIN = 100;
const LANES_WIDTH = 2300;
const TOP = 70;
/** Minimum and maximum vertical distance between consecutive events, in pixels. */
const STEP_MIN = 5;
const STEP_MAX = 26;
const PIXELS_PER_MS = 4;
/** Minimum vertical distance between marks, so that their labels do not overlap. */
const MARK_STEP = 13;

export interface DiagramMessage {
  readonly from: string;
  readonly to: string;
  readonly sentMs: number;
  /** Delivery time, or undefined if the message was lost. */
  readonly deliveredMs?: number | undefined;
  readonly kind: string;
  readonly label: string;
}

/** An event on a lifeline. */
export interface DiagramMark {
  readonly atMs: number;
  /** Undefined for an event that affects all nodes. */
  readonly node: string | undefined;
  readonly kind: "leader" | "start" | "end" | "fault" | "failure";
  readonly label: string;
}

/** Input of `renderDiagram`. */
export interface DiagramSource {
  readonly title: string;
  readonly nodes: readonly string[];
  readonly messages: readonly DiagramMessage[];
  readonly marks: readonly DiagramMark[];
  readonly endMs: number;
  /** Colour of each message kind. */
  readonly colours: Readonly<Record<string, string>>;
  /**
   * Background message kind, such as heartbeats. It is unlabelled, and omitted from busy diagrams.
   */
  readonly quiet?: string;
  /** Name of a file that lists the faults from before the first drawn message. */
  readonly marksFile?: string;
}

/** Returns the diagram as an SVG document. */
export function renderDiagram(source: DiagramSource): string {
  const { title, nodes, messages, endMs, colours, quiet } = source;
  const telling = messages.filter(({ kind }) => kind !== quiet);
  const shown = (telling.length > 40 ? telling : messages).slice(-MESSAGES_MAX);
  const fromMs = shown[0]?.sentMs ?? 0;
  const marks = source.marks.filter(({ atMs, kind }) => atMs >= fromMs || kind === "fault");
  const scale = new TimeScale(shown, marks.filter(({ atMs }) => atMs >= fromMs), fromMs, endMs);
  const lane = Math.min(LANE, Math.max(LANE_MIN, LANES_WIDTH / nodes.length));
  const x = (node: string) => LEFT + lane * (nodes.indexOf(node) + 0.5);
  const width = LEFT + lane * nodes.length + 20;
  const height = TOP + scale.height + 40;
  const earlier = marks.filter(({ atMs }) => atMs < fromMs).length;
  const before = earlier === 0 || source.marksFile === undefined
    ? ""
    : `; ${earlier} earlier faults are listed in ${source.marksFile}`;
  const markers = Object.entries(colours).map((
    [kind, colour],
  ) => markup`<marker id="${kind}" viewBox="0 0 8 8" refX="8" refY="4" markerWidth="7" markerHeight="7"
orient="auto"><path d="M0 0L8 4L0 8z" fill="${colour}"/></marker>`);
  const arrows = shown.map((message) =>
    arrow(message, x, scale, colours[message.kind]!, message.kind !== quiet)
  );
  return String(
    markup`<svg xmlns="http://www.w3.org/2000/svg" width="${width}" height="${height}"
viewBox="0 0 ${width} ${height}" font-family="ui-monospace, monospace" font-size="10">
<style>text{fill:#0f172a}.t{fill:#64748b}.f{fill:#b91c1c}.l{fill:#15803d;font-weight:bold}</style>
<rect width="${width}" height="${height}" fill="#fff"/>
<text x="10" y="18" font-size="13" font-weight="bold">${title}</text>
${legend(colours, `from ${fromMs.toFixed(1)} ms; dashed: never arrived${before}`)}
${markers}
${nodes.map((node) => lifeline(node, x(node), scale, source.marks))}
${arrows}
${marks.filter(({ atMs }) => atMs >= fromMs).map((mark) => drawMark(mark, x, scale))}
</svg>
`,
  );
}

/** Maps times to vertical positions. */
class TimeScale {
  readonly #times: number[];
  readonly #places: number[];
  readonly height: number;

  constructor(
    messages: readonly DiagramMessage[],
    marks: readonly DiagramMark[],
    fromMs: number,
    endMs: number,
  ) {
    const marked = new Set(marks.map(({ atMs }) => atMs));
    const all = new Set([fromMs, endMs, ...marked]);
    for (const { sentMs, deliveredMs } of messages) {
      all.add(sentMs);
      if (deliveredMs !== undefined) all.add(deliveredMs);
    }
    this.#times = [...all].filter((ms) => ms >= fromMs && ms <= endMs).sort((a, b) => a - b);
    this.#places = [];
    let place = TOP;
    let lastMarkAt = -Infinity;
    this.#times.forEach((ms, i) => {
      if (i > 0) {
        const gap = (ms - this.#times[i - 1]) * PIXELS_PER_MS;
        place += Math.min(STEP_MAX, Math.max(STEP_MIN, gap));
      }
      if (marked.has(ms)) {
        place = Math.max(place, lastMarkAt + MARK_STEP);
        lastMarkAt = place;
      }
      this.#places.push(place);
    });
    this.height = place - TOP;
  }

  /** Returns the position of a time. Times outside the diagram are clamped to its edges. */
  at(ms: number): number {
    let low = 0;
    let high = this.#times.length - 1;
    while (low < high) {
      const middle = (low + high + 1) >> 1;
      if (this.#times[middle] <= ms) low = middle;
      else high = middle - 1;
    }
    return this.#places[low] ?? TOP;
  }
}

function legend(colours: DiagramSource["colours"], note: string): Content {
  let x = 10;
  const entries = Object.entries(colours).map(([kind, colour]) => {
    const entry = markup`<line x1="${x}" y1="34" x2="${x + 20}" y2="34" stroke="${colour}"
stroke-width="2"/><text x="${x + 25}" y="37">${kind}</text>`;
    x += 40 + kind.length * 7;
    return entry;
  });
  return [entries, markup`<text class="t" x="10" y="52">${note}</text>`];
}

/** Draws a node's lifeline: solid while its process is running, dashed otherwise. */
function lifeline(
  node: string,
  x: number,
  scale: TimeScale,
  marks: readonly DiagramMark[],
): Content {
  const bottom = TOP + scale.height;
  const parts = [
    markup`<text x="${x}" y="${TOP - 8}" text-anchor="middle" font-size="12">${node}</text>`,
    markup`<line x1="${x}" y1="${TOP}" x2="${x}" y2="${bottom}" stroke="#cbd5e1" stroke-dasharray="2 4"/>`,
  ];
  let since: number | undefined;
  const alive = (from: number, to: number) => {
    if (to <= from) return;
    parts.push(
      markup`<line x1="${x}" y1="${from}" x2="${x}" y2="${to}" stroke="#334155" stroke-width="2"/>`,
    );
  };
  for (const mark of marks) {
    if (mark.node !== node) continue;
    if (mark.kind === "start") since ??= scale.at(mark.atMs);
    if (mark.kind === "end" && since !== undefined) {
      alive(since, scale.at(mark.atMs));
      since = undefined;
    }
  }
  if (since !== undefined) alive(since, bottom);
  return parts;
}

function arrow(
  { from, to, sentMs, deliveredMs, kind, label }: DiagramMessage,
  x: (node: string) => number,
  scale: TimeScale,
  colour: string,
  isLabelled: boolean,
): Markup {
  const [x1, y1] = [x(from), scale.at(sentMs)];
  const lost = deliveredMs === undefined;
  const x2 = lost ? x1 + (x(to) - x1) * 0.6 : x(to);
  const y2 = lost ? y1 + STEP_MIN : scale.at(deliveredMs);
  const words = label.length > 42 ? `${label.slice(0, 40)}…` : label;
  const side = x2 > x1 ? 6 : -6;
  const anchor = x2 > x1 ? "start" : "end";
  const text = isLabelled && markup`<text x="${x1 + side}" y="${y1 - 2}" text-anchor="${anchor}"
font-size="8" style="fill:${colour}">${words}</text>`;
  return markup`<g><title>${sentMs.toFixed(2)} ms ${from} to ${to}: ${label}</title>
<line x1="${x1}" y1="${y1}" x2="${x2}" y2="${y2}" stroke="${colour}"
${lost && markup`stroke-dasharray="4 3" `}marker-end="url(#${kind})"/>${text}</g>`;
}

function drawMark(
  { atMs, node, kind, label }: DiagramMark,
  x: (node: string) => number,
  scale: TimeScale,
): Markup {
  const y = scale.at(atMs);
  const time = markup`<text class="t" x="4" y="${y + 3}">${atMs.toFixed(1)}</text>`;
  if (node === undefined) {
    const style = kind === "failure" && markup` font-weight="bold"`;
    const words = label.length > 200 ? `${label.slice(0, 198)}…` : label;
    return markup`${time}<line x1="0" y1="${y}" x2="100%" y2="${y}" stroke="#fca5a5" stroke-width="0.7"/>
<text class="f" x="60" y="${y - 2}"${style}>${words}</text>`;
  }
  const at = x(node);
  const cross = `M${at - 5} ${y - 5}L${at + 5} ${y + 5}M${at + 5} ${y - 5}L${at - 5} ${y + 5}`;
  const shape = kind === "leader"
    ? markup`<circle cx="${at}" cy="${y}" r="5" fill="#22c55e"/>`
    : kind === "end"
    ? markup`<path d="${cross}" stroke="#b91c1c" stroke-width="2"/>`
    : markup`<circle cx="${at}" cy="${y}" r="4" fill="#fff" stroke="#334155" stroke-width="2"/>`;
  const style = kind === "leader" ? "l" : "t";
  return markup`${time}${shape}<text class="${style}" x="${at + 9}" y="${y + 4}">${label}</text>`;
}
