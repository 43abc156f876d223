// Draws a line chart as self-contained SVG, for the pages and images that benchmarks write.

export interface Series {
  readonly name: string;
  /** Points as `[x, y]`, in the order of x. A y that is not finite breaks the line. */
  readonly points: readonly (readonly [number, number])[];
}

export interface Chart {
  readonly title: string;
  readonly xLabel: string;
  readonly series: readonly Series[];
  /** Ranges of x that are shaded, each with a name that appears on hover. */
  readonly bands?: readonly { readonly name: string; readonly from: number; readonly to: number }[];
  /** Whether the y axis is logarithmic, starting at 1. */
  readonly isLog?: boolean;
}

export const CHART_WIDTH = 480;
export const CHART_HEIGHT = 240;
const [LEFT, RIGHT, TOP, BOTTOM] = [52, CHART_WIDTH - 14, 46, CHART_HEIGHT - 36];
const COLORS = [
  "#0072b2",
  "#d55e00",
  "#009e73",
  "#cc79a7",
  "#e69f00",
  "#56b4e9",
  "#555555",
  "#882255",
  "#999933",
];

export function escapeMarkup(text: string): string {
  return text.replaceAll(/[&<>"]/g, (character) => `&#${character.charCodeAt(0)};`);
}

/** Returns about five round values from zero to at least `max`. */
function listTicks(max: number): number[] {
  const power = 10 ** Math.floor(Math.log10(max / 5));
  const step = [1, 2, 5, 10].map((factor) => factor * power).find((size) => 5 * size >= max)!;
  return Array.from({ length: Math.ceil(max / step) + 1 }, (_, i) => +(i * step).toPrecision(3));
}

function drawText(x: number, y: number, text: string | number, attributes = ""): string {
  return `<text x="${x}" y="${y}" ${attributes}>${escapeMarkup(text.toLocaleString("en"))}</text>`;
}

/** Returns the chart as an `svg` element. `x` and `y` place it within an outer one. */
export function drawChart(chart: Chart, { x = 0, y = 0 } = {}): string {
  const { title, xLabel, series, bands = [], isLog = false } = chart;
  const findMax = (axis: number) =>
    series.flatMap(({ points }) => points.map((point) => point[axis])).filter(Number.isFinite)
      .reduce((max, value) => Math.max(max, value), 0) || 1;
  const xTicks = listTicks(findMax(0));
  const decades = Math.max(1, Math.ceil(Math.log10(findMax(1))));
  const yTicks = isLog
    ? Array.from({ length: decades + 1 }, (_, i) => 10 ** i)
    : listTicks(findMax(1));
  const toX = (value: number) => Math.round(LEFT + (RIGHT - LEFT) * value / xTicks.at(-1)!);
  const toY = (value: number) => {
    const share = isLog ? Math.log10(Math.max(1, value)) / decades : value / yTicks.at(-1)!;
    return Math.round(BOTTOM - (BOTTOM - TOP) * share);
  };
  const parts = [
    `<rect width="100%" height="100%" fill="white"/>`,
    drawText(LEFT, 16, title, `font-weight="bold" font-size="13"`),
    drawText((LEFT + RIGHT) / 2, CHART_HEIGHT - 6, xLabel, `text-anchor="middle"`),
    ...bands.map(({ name, from, to }) =>
      `<rect x="${toX(from)}" y="${TOP}" width="${Math.max(1, toX(to) - toX(from))}" ` +
      `height="${BOTTOM - TOP}" fill="#eee"><title>${escapeMarkup(name)}</title></rect>`
    ),
    ...xTicks.map((tick) => drawText(toX(tick), BOTTOM + 15, tick, `text-anchor="middle"`)),
    ...yTicks.map((tick) =>
      `<path d="M${LEFT} ${toY(tick)}H${RIGHT}" stroke="#ddd"/>` +
      drawText(LEFT - 6, toY(tick) + 4, tick, `text-anchor="end"`)
    ),
  ];
  let [legendX, legendY] = [LEFT, 29];
  for (const [i, { name, points }] of series.entries()) {
    const color = COLORS[i % COLORS.length];
    const path = points.map(([pointX, pointY], at) => {
      if (!Number.isFinite(pointY)) return "";
      return `${Number.isFinite(points[at - 1]?.[1]) ? "L" : "M"}${toX(pointX)} ${toY(pointY)}`;
    });
    parts.push(`<path d="${path.join("")}" fill="none" stroke="${color}" stroke-width="1.5"/>`);
    const nameWidth = 6.5 * name.length;
    if (legendX + nameWidth > RIGHT) [legendX, legendY] = [LEFT, legendY + 12];
    parts.push(drawText(legendX, legendY, name, `fill="${color}"`));
    legendX += 14 + nameWidth;
  }
  return `<svg xmlns="http://www.w3.org/2000/svg" x="${x}" y="${y}" width="${CHART_WIDTH}" ` +
    `height="${CHART_HEIGHT}" font-family="sans-serif" font-size="11">${parts.join("")}</svg>`;
}
