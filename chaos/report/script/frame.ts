/// <reference lib="dom" />
// Drawing helpers shared by the report's charts: plot area, time axis and fault shading. These
// functions are embedded in the page as source text, so they may refer only to each other.

import type { ReportData } from "../data.ts";

/** The visible time range, in milliseconds since the clients started. */
export interface View {
  from: number;
  to: number;
}

/** The part of the report data that is embedded in the page. */
export type PageReport = Omit<ReportData, "results" | "figures">;

export type Colours = Readonly<Record<string, string>>;

/** Current display state of the charts. */
export interface Shown {
  readonly data: PageReport;
  readonly view: View;
  colours: Colours;
  readonly shows: (call: number) => boolean;
}

/** A prepared canvas. Coordinates are in CSS pixels. */
export interface Frame {
  readonly context: CanvasRenderingContext2D;
  /** Left and right edges of the plot area. */
  readonly left: number;
  readonly right: number;
  x(timeMs: number): number;
}

export function drawLine(
  context: CanvasRenderingContext2D,
  [fromX, fromY]: readonly [number, number],
  [toX, toY]: readonly [number, number],
): void {
  context.beginPath();
  context.moveTo(fromX, fromY);
  context.lineTo(toX, toY);
  context.stroke();
}

/** Rounds `least` up to 1, 2 or 5 times a power of ten. */
export function niceStep(least: number): number {
  const power = 10 ** Math.floor(Math.log10(Math.max(least, 1e-9)));
  return [1, 2, 5, 10].map((times) => times * power).find((step) => step >= least * 0.999)!;
}

/** Formats an axis label with the precision that `stepMs` requires. */
export function timeText(timeMs: number, stepMs: number): string {
  const digits = stepMs >= 1000 ? 0 : stepMs >= 100 ? 1 : stepMs >= 10 ? 2 : 3;
  return `${(timeMs / 1000).toFixed(digits)} s`;
}

/** Returns the left edge of every chart. A wide page leaves room for the name of each fault. */
export function findLeftEdge(width: number, { faults }: Shown["data"]): number {
  if (width < 560) return 54;
  const nameLength = faults.reduce((longest, { kind }) => Math.max(longest, kind.length), 0);
  return Math.min(width / 4, Math.max(104, 22 + 7 * nameLength));
}

/** Resizes and clears a canvas, then draws the grid, faults, pauses, elections and violations. */
export function makeFrame(
  canvas: HTMLCanvasElement,
  height: number,
  { data, view, colours }: Shown,
  options: { readonly shades: boolean; readonly axis: boolean },
): Frame {
  const ratio = globalThis.devicePixelRatio || 1;
  const width = canvas.parentElement!.clientWidth;
  canvas.style.height = `${height}px`;
  canvas.width = Math.round(width * ratio);
  canvas.height = Math.round(height * ratio);
  const context = canvas.getContext("2d")!;
  context.setTransform(ratio, 0, 0, ratio, 0, 0);
  context.clearRect(0, 0, width, height);
  context.font = "12px system-ui, sans-serif";
  context.textBaseline = "middle";
  const left = findLeftEdge(width, data);
  const right = width - 18;
  const scale = (right - left) / (view.to - view.from);
  const x = (timeMs: number) => left + (timeMs - view.from) * scale;
  const clamp = (px: number) => Math.min(Math.max(px, left), right);
  const stepMs = niceStep(90 / scale);
  const bottom = options.axis ? height - 24 : height;
  if (options.shades) {
    context.fillStyle = colours.shade;
    for (const fault of data.faults) {
      const from = clamp(x(fault.from));
      const long = clamp(x(fault.to)) - from;
      context.globalAlpha = fault.bit ? 0.075 : 0.03;
      if (long > 0) context.fillRect(from, 0, long, bottom);
    }
    context.fillStyle = colours.dim;
    context.globalAlpha = 0.14;
    for (const pause of data.pauses) {
      const from = clamp(x(pause.from));
      context.fillRect(from, 0, clamp(x(pause.to)) - from, bottom);
    }
    context.globalAlpha = 1;
  }
  context.strokeStyle = colours.line;
  context.lineWidth = 1;
  for (let at = Math.ceil(view.from / stepMs) * stepMs; at <= view.to; at += stepMs) {
    const px = Math.round(x(at)) + 0.5;
    drawLine(context, [px, 0], [px, bottom]);
    if (!options.axis) continue;
    context.fillStyle = colours.dim;
    context.textAlign = "center";
    context.fillText(timeText(at, stepMs), Math.min(px, width - 24), height - 11);
  }
  context.textAlign = "left";
  if (options.shades) {
    context.strokeStyle = colours.accent;
    context.setLineDash([3, 3]);
    for (const { at } of data.elections) {
      if (at < view.from || at > view.to) continue;
      const px = Math.round(x(at)) + 0.5;
      drawLine(context, [px, 0], [px, bottom]);
    }
    context.setLineDash([]);
    context.strokeStyle = colours.violation;
    context.globalAlpha = 0.75;
    for (const call of data.marks) {
      const px = Math.round(x(data.calls.at[call]!)) + 0.5;
      if (px < left || px > right) continue;
      drawLine(context, [px, 0], [px, bottom]);
    }
    context.globalAlpha = 1;
  }
  return { context, left, right, x };
}
