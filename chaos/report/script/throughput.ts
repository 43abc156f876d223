/// <reference lib="dom" />
// Throughput chart of the report: operations per second, stacked by outcome. Embedded in the page
// as source text.

import { drawLine, makeFrame, niceStep, type Shown } from "./frame.ts";

/** Rates per time bucket, for tooltips. */
export interface Slices {
  readonly fromMs: number;
  readonly lengthMs: number;
  /** Operations per second, indexed by outcome and then by bucket. */
  readonly rates: readonly (readonly number[])[];
}

export function drawThroughput(
  canvas: HTMLCanvasElement,
  shown: Shown,
): Slices {
  const { data, view, colours, shows } = shown;
  const height = 168;
  const top = 32;
  const frame = makeFrame(canvas, height, shown, { shades: true, axis: false });
  const { context, left, right, x } = frame;
  const { at, took, outcome } = data.calls;
  const lengthMs = Math.max(10, niceStep((view.to - view.from) / 130));
  const fromMs = Math.floor(view.from / lengthMs) * lengthMs;
  const count = Math.ceil((view.to - fromMs) / lengthMs);
  const sums = [0, 1, 2].map(() => new Array(count).fill(0));
  for (let i = 0; i < at.length; i++) {
    if (!shows(i)) continue;
    // Count a call in the bucket in which it completed.
    const slice = Math.floor((at[i]! + (took[i] ?? 0) - fromMs) / lengthMs);
    if (slice >= 0 && slice < count) sums[outcome[i]!]![slice] += data.callWeight * 1000 / lengthMs;
  }
  let most = 1;
  for (let i = 0; i < count; i++) most = Math.max(most, sums[0]![i] + sums[1]![i] + sums[2]![i]);
  const step = niceStep(most / 3);
  const highest = Math.ceil(most / step) * step;
  const y = (rate: number) => height - (height - top) * rate / highest;
  context.save();
  context.beginPath();
  context.rect(left, 0, right - left, height);
  context.clip();
  const base = new Array(count).fill(0);
  ["ok", "fail", "info"].forEach((name, outcomeAt) => {
    const rates = sums[outcomeAt]!;
    context.fillStyle = colours[name];
    context.globalAlpha = name === "ok" ? 0.78 : 0.95;
    for (let i = 0; i < count; i++) {
      if (rates[i] === 0) continue;
      const px = x(fromMs + i * lengthMs);
      const long = x(fromMs + (i + 1) * lengthMs) - px;
      const low = y(base[i]);
      context.fillRect(
        px,
        y(base[i] + rates[i]),
        Math.max(long - 1, 0.6),
        low - y(base[i] + rates[i]),
      );
      base[i] += rates[i];
    }
  });
  context.globalAlpha = 1;
  context.restore();
  context.textAlign = "center";
  context.fillStyle = colours.dim;
  for (const pause of data.pauses) {
    const [from, to] = [Math.max(x(pause.from), left), Math.min(x(pause.to), right)];
    const fitting = [pause.label, "runner paused", "paused"]
      .find((text) => context.measureText(text).width + 6 < to - from);
    if (fitting !== undefined) context.fillText(fitting, (from + to) / 2, (top + height) / 2);
  }
  context.textAlign = "right";
  for (let rate = step; rate <= highest; rate += step) {
    context.fillStyle = colours.faint;
    context.fillText(rate.toLocaleString("en"), left - 10, y(rate) + (rate === highest ? 5 : 0));
    context.strokeStyle = colours.line;
    context.globalAlpha = 0.6;
    const line = Math.round(y(rate)) + 0.5;
    drawLine(context, [left, line], [right, line]);
    context.globalAlpha = 1;
  }
  context.textAlign = "left";
  return { fromMs, lengthMs, rates: sums };
}
