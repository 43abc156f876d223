/// <reference lib="dom" />
// Browser script for the HTML report: a zoomable timeline drawn on a canvas. `startPage` is
// embedded as source text, so it must not reference anything outside its own body. It draws only
// the visible operations, which keeps large histories responsive.

import type { PageData, PageOperation } from "./data.ts";

export function startPage(): void {
  const page = globalThis as typeof globalThis & { pontoonPage: unknown };
  const document = page.document;
  const byId = <T extends HTMLElement>(id: string) => document.getElementById(id) as T;
  const data: PageData = JSON.parse(byId("data").textContent);
  const canvas = byId<HTMLCanvasElement>("chart");
  const context = canvas.getContext("2d")!;
  const tip = byId("tip");

  const LANE_HEIGHT = 30;
  const BAR_HEIGHT = 18;
  const AXIS_HEIGHT = 22;
  const LABEL_WIDTH = 92;
  const TEXT_WIDTH_MIN = 34;
  const POINTS_MAX = 1500;
  const SPREAD_OPERATIONS_MAX = 40;
  const CAPTION_HEIGHT = 16;
  /** Pixels per event with which a long history opens, so that its labels can be read. */
  const OPENING_SCALE = 22;
  const TABLE_ROWS_MAX = 40;
  const hasTimes = data.timesMs.length > 0;
  const formatEvent = (event: number) =>
    hasTimes ? `${(data.timesMs[event]! / 1000).toFixed(3)} s` : String(event);

  const counterexample = new Set(data.counterexample);
  /**
   * An operation with its chart coordinates. These are ranks among the displayed events, so hidden
   * events leave no gaps.
   */
  type Drawn = PageOperation & { from: number; to: number | undefined; lane: number };
  const hits: Drawn[] = [];
  const hitIds = new Set<number>();
  let hitAt = -1;
  let operations: Drawn[] = [];
  /** Event number for each rank on the chart. */
  let events: number[] = [];
  let lanes: { name: string; operations: Drawn[]; ends: number[] }[] = [];
  let chain: Drawn[] = [];
  let span = 1;
  /** Whether each operation has its own lane and a label above its bar, which is never clipped. */
  let isSpread = false;
  let laneHeight = LANE_HEIGHT;
  /** Viewport: the leftmost rank, the pixels per rank, and the vertical offset in pixels. */
  let left = 0;
  let scale = 10;
  let top = 0;
  let hovered: Drawn | undefined;
  let selected: Drawn | undefined;
  let pending = false;
  let width = 0;
  let height = 0;

  const colour = (name: string) =>
    page.getComputedStyle(document.documentElement).getPropertyValue(name);
  let colours: Record<string, string> = {};
  const readColours = () => {
    colours = {};
    for (
      const name of ["text", "dim", "page", "line", "stripe", "done", "left", "open", "bad", "mark"]
    ) {
      colours[name] = colour(`--${name}`).trim();
    }
  };

  /**
   * Selects the operations to display: one partition, all partitions, or only the counterexample.
   */
  function choose(part: number, only: boolean): void {
    const chosen = data.operations.filter((operation) =>
      only ? counterexample.has(operation.id) : part < 0 || operation.part === part
    );
    const numbers = new Set<number>();
    for (const { call, end } of chosen) {
      numbers.add(call);
      if (end !== undefined) numbers.add(end);
    }
    events = [...numbers].sort((a, b) => a - b);
    const rank = new Map(events.map((event, i) => [event, i]));
    isSpread = only && chosen.length <= SPREAD_OPERATIONS_MAX;
    laneHeight = LANE_HEIGHT + (isSpread ? CAPTION_HEIGHT : 0);
    if (isSpread) chosen.sort((a, b) => a.call - b.call);
    const callers = chosen.map((operation) => operation.caller);
    const names = isSpread
      ? callers
      : [...new Set(callers)].sort(new Intl.Collator("en", { numeric: true }).compare);
    const laneOf = new Map(names.map((name, i) => [name, i]));
    operations = chosen.map((operation, i) => ({
      ...operation,
      lane: isSpread ? i : laneOf.get(operation.caller)!,
      from: rank.get(operation.call)!,
      to: operation.end === undefined ? undefined : rank.get(operation.end)!,
    }));
    lanes = names.map((name) => ({ name, operations: [], ends: [] }));
    span = Math.max(events.length, 1);
    for (const operation of operations) {
      lanes[operation.lane]!.operations.push(operation);
    }
    for (const lane of lanes) {
      lane.operations.sort((a, b) => a.from - b.from);
      let latest = -1;
      // A running maximum allows a binary search for the first visible bar.
      lane.ends = lane.operations.map((operation) =>
        latest = Math.max(latest, operation.to ?? Infinity)
      );
    }
    chain = operations.filter((operation) =>
      !isSpread && operation.place !== undefined && (part >= 0 || data.parts.length === 1)
    )
      .sort((a, b) => a.place! - b.place!);
    const room = lanes.length * laneHeight + AXIS_HEIGHT + 8 +
      (data.faults.length > 0 ? CAPTION_HEIGHT : 0);
    canvas.style.height = isSpread ? `${room}px` : `${Math.min(Math.max(room, 120), 620)}px`;
  }

  const xOf = (rank: number) => LABEL_WIDTH + (rank - left) * scale;
  const yOf = (lane: number) => AXIS_HEIGHT + lane * laneHeight - top;
  const endOf = (operation: Drawn) => operation.to ?? span + 1;

  function clamp(): void {
    const room = Math.max(width - LABEL_WIDTH, 50);
    scale = Math.max(Math.min(scale, 200), room / (span + 2));
    left = Math.min(Math.max(left, -1), Math.max(span + 1 - room / scale, -1));
    top = Math.min(
      Math.max(top, 0),
      Math.max(lanes.length * laneHeight + AXIS_HEIGHT + 6 - height, 0),
    );
  }

  function fit(): void {
    scale = 0;
    left = -1;
    top = 0;
    clamp();
  }

  /** Returns the chart coordinate of a time, which lies between the events before and after it. */
  function locateTime(timeMs: number): number {
    let [low, high] = [0, events.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (data.timesMs[events[middle]!]! >= timeMs) high = middle;
      else low = middle + 1;
    }
    return low - 0.5;
  }

  /** Shows the selection at a readable scale, around its impossible operation or near a fault. */
  function openView(): void {
    fit();
    if (isSpread || !hasTimes) return;
    scale = Math.max(scale, OPENING_SCALE);
    const centre = operations.find(({ id }) => id === data.blocked)?.from ??
      (data.focusMs === undefined ? 0 : locateTime(data.focusMs));
    left = centre - (width - LABEL_WIDTH) / scale / 2;
    clamp();
  }

  function reveal(operation: Drawn): void {
    const room = width - LABEL_WIDTH;
    const long = Math.min(endOf(operation) - operation.from, 20);
    scale = Math.min(Math.max(scale, 44), Math.max(room / (long * 3), 8));
    left = operation.from + long / 2 - room / scale / 2;
    top = operation.lane * laneHeight - height / 2 + AXIS_HEIGHT;
    selected = operation;
    clamp();
    draw();
  }

  function draw(): void {
    if (pending) return;
    pending = true;
    page.requestAnimationFrame(() => {
      pending = false;
      paint();
    });
  }

  function resize(): void {
    const box = canvas.getBoundingClientRect();
    const ratio = page.devicePixelRatio || 1;
    width = box.width;
    height = box.height;
    canvas.width = Math.round(width * ratio);
    canvas.height = Math.round(height * ratio);
    context.setTransform(ratio, 0, 0, ratio, 0, 0);
    clamp();
    paint();
  }

  function firstInView(lane: { ends: number[] }): number {
    let low = 0;
    let high = lane.ends.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (lane.ends[middle]! >= left) high = middle;
      else low = middle + 1;
    }
    return low;
  }

  function paint(): void {
    context.fillStyle = colours.page;
    context.fillRect(0, 0, width, height);
    context.font = "12px system-ui, sans-serif";
    context.textBaseline = "middle";
    const right = left + (width - LABEL_WIDTH) / scale;
    const firstLane = Math.max(0, Math.floor(top / laneHeight));
    const lastLane = Math.min(lanes.length, Math.ceil((top + height) / laneHeight));
    for (let lane = firstLane; lane < lastLane; lane++) {
      if (lane % 2 === 0) continue;
      context.fillStyle = colours.stripe;
      context.fillRect(0, yOf(lane), width, laneHeight);
    }
    context.save();
    context.beginPath();
    context.rect(LABEL_WIDTH, AXIS_HEIGHT, width - LABEL_WIDTH, height - AXIS_HEIGHT);
    context.clip();
    paintFaults();
    for (let lane = firstLane; lane < lastLane; lane++) paintLane(lane, right);
    paintChain(right);
    context.restore();
    paintLabels(firstLane, lastLane);
    paintAxis(right);
  }

  function paintFaults(): void {
    let labelEnd = 0;
    context.fillStyle = colours.mark;
    for (const { kind, atMs, untilMs } of hasTimes ? data.faults : []) {
      const [from, to] = [locateTime(atMs), locateTime(untilMs)];
      const [x, end] = [Math.max(xOf(from - 0.2), LABEL_WIDTH), xOf(to + 0.2)];
      if (to < 0 || from > span - 1 || end < x) continue;
      context.globalAlpha = 0.12;
      context.fillRect(x, AXIS_HEIGHT, end - x, height);
      context.globalAlpha = 1;
      const label = `${kind}, ${(atMs / 1000).toFixed(1)}–${(untilMs / 1000).toFixed(1)} s`;
      const labelX = Math.max(x + 4, labelEnd);
      if (labelX > end) continue;
      context.fillText(label, labelX, height - CAPTION_HEIGHT / 2 - 2);
      labelEnd = labelX + context.measureText(label).width + 12;
    }
  }

  function paintLane(lane: number, right: number): void {
    const list = lanes[lane]!.operations;
    const y = yOf(lane) + laneHeight - (LANE_HEIGHT + BAR_HEIGHT) / 2;
    let lastPixel = -1;
    for (let i = firstInView(lanes[lane]!); i < list.length; i++) {
      const operation = list[i]!;
      if (operation.from > right) break;
      const x = xOf(operation.from);
      const nextX = xOf(list[i + 1]?.from ?? Infinity) - 2;
      const end = Math.min(xOf(endOf(operation)), nextX);
      // A client may leave a slow call open and go on. The rest of that call is a thin line.
      if (operation.to !== undefined && xOf(operation.to) > nextX + 2) {
        context.fillStyle = barColour(operation);
        context.fillRect(x, y + BAR_HEIGHT + 1, xOf(operation.to) - x, 2);
      }
      const special = operation.id === data.blocked || hitIds.has(operation.id) ||
        operation === selected;
      // When zoomed out, many bars fall on the same pixel. Draw only the first.
      if (!special && end - x < 1.5 && Math.floor(end) === lastPixel) continue;
      lastPixel = Math.floor(end);
      paintBar(operation, x, y, Math.max(end - x, 2), nextX);
    }
  }

  function barColour(operation: PageOperation): string {
    if (operation.id === data.blocked) return colours.bad!;
    if (operation.end === undefined) return colours.open!;
    return operation.place === undefined ? colours.left! : colours.done!;
  }

  function paintBar(operation: Drawn, x: number, y: number, long: number, nextX: number): void {
    const base = barColour(operation);
    let fill: string | CanvasGradient = base;
    if (operation.end === undefined) {
      const from = Math.max(x, LABEL_WIDTH);
      fill = context.createLinearGradient(from, 0, Math.min(from + 160, x + long), 0);
      fill.addColorStop(0, base);
      fill.addColorStop(1, "transparent");
    }
    const dimmed = hits.length > 0 && !hitIds.has(operation.id);
    context.globalAlpha = dimmed ? 0.25 : 1;
    context.fillStyle = fill;
    context.beginPath();
    context.roundRect(x, y, long, BAR_HEIGHT, Math.min(4, long / 2));
    context.fill();
    if (counterexample.has(operation.id) || operation === hovered || operation === selected) {
      context.lineWidth = operation === hovered || operation === selected ? 2.5 : 1.75;
      context.strokeStyle = operation === hovered || operation === selected
        ? colours.text
        : colours.mark;
      context.stroke();
    }
    // Start the label at the visible part of the bar.
    const textFrom = Math.max(x, LABEL_WIDTH) + 5;
    const room = Math.min(x + long, width) - textFrom - 4;
    const gap = Math.min(nextX, width) - x - long - 8;
    const beside = gap >= TEXT_WIDTH_MIN && x + long > LABEL_WIDTH ? gap : -Infinity;
    if (isSpread) {
      const latest = width - context.measureText(operation.text).width - 8;
      const from = Math.max(Math.min(x, latest), LABEL_WIDTH);
      context.fillStyle = colours.text;
      context.fillText(operation.text, from, y - CAPTION_HEIGHT / 2 - 1, width - from - 8);
    } else if (beside > room && room < context.measureText(operation.text).width) {
      context.fillStyle = colours.text;
      const length = operation.text.length * beside / context.measureText(operation.text).width;
      const text = shorten(operation.text, Math.floor(length));
      context.fillText(text, x + long + 4, y + BAR_HEIGHT / 2 + 0.5, beside);
    } else if (room >= TEXT_WIDTH_MIN) {
      context.fillStyle = operation.end === undefined ? colours.text : "#fff";
      context.save();
      context.beginPath();
      context.rect(textFrom, y, room, BAR_HEIGHT);
      context.clip();
      context.fillText(operation.text, textFrom, y + BAR_HEIGHT / 2 + 0.5);
      context.restore();
    }
    context.globalAlpha = 1;
  }

  /** Draws the linearization as a line through a possible linearization point of each operation. */
  function paintChain(right: number): void {
    let moment = -Infinity;
    const points: [number, number][] = [];
    for (const operation of chain) {
      moment = Math.max(moment + 1e-3, operation.from + 0.35);
      if (moment < left - 5 || moment > right + 5) continue;
      points.push([
        xOf(moment),
        yOf(operation.lane) + laneHeight - (LANE_HEIGHT - BAR_HEIGHT) / 2,
      ]);
      if (points.length > POINTS_MAX) return;
    }
    context.strokeStyle = colours.text;
    context.globalAlpha = 0.35;
    context.lineWidth = 1;
    context.beginPath();
    points.forEach(([x, y], i) => (i === 0 ? context.moveTo(x, y) : context.lineTo(x, y)));
    context.stroke();
    context.globalAlpha = 1;
    for (const [x, y] of points) {
      context.fillStyle = colours.page;
      context.strokeStyle = colours.text;
      context.beginPath();
      context.arc(x, y, 3, 0, 2 * Math.PI);
      context.fill();
      context.stroke();
    }
  }

  function paintLabels(firstLane: number, lastLane: number): void {
    context.fillStyle = colours.page;
    context.fillRect(0, 0, LABEL_WIDTH - 6, height);
    context.textAlign = "right";
    for (let lane = firstLane; lane < lastLane; lane++) {
      const y = yOf(lane) + laneHeight / 2;
      if (y < AXIS_HEIGHT) continue;
      context.fillStyle = colours.dim;
      context.fillText(shorten(lanes[lane]!.name, 13), LABEL_WIDTH - 12, y);
    }
    context.textAlign = "left";
  }

  function shorten(text: string, length: number): string {
    return text.length <= length ? text : `${text.slice(0, length - 1)}…`;
  }

  function paintAxis(right: number): void {
    context.fillStyle = colours.page;
    context.fillRect(0, 0, width, AXIS_HEIGHT);
    context.strokeStyle = colours.line;
    context.beginPath();
    context.moveTo(0, AXIS_HEIGHT - 0.5);
    context.lineTo(width, AXIS_HEIGHT - 0.5);
    context.stroke();
    context.fillStyle = colours.dim;
    const target = 90 / scale;
    const power = 10 ** Math.floor(Math.log10(target));
    const step = Math.max(1, [1, 2, 5, 10].map((m) => m * power).find((s) => s >= target)!);
    for (let rank = Math.ceil(Math.max(left, 0) / step) * step; rank <= right; rank += step) {
      const x = xOf(rank);
      if (x >= LABEL_WIDTH && rank < events.length) {
        context.fillText(formatEvent(events[rank]!), x, AXIS_HEIGHT / 2);
      }
    }
    context.fillText(hasTimes ? "time" : "event", 10, AXIS_HEIGHT / 2);
  }

  function at(x: number, y: number): Drawn | undefined {
    const lane = Math.floor((y - AXIS_HEIGHT + top) / laneHeight);
    if (x < LABEL_WIDTH || y < AXIS_HEIGHT || lanes[lane] === undefined) return undefined;
    const rank = left + (x - LABEL_WIDTH) / scale;
    const slack = 2 / scale;
    let found: Drawn | undefined;
    const list = lanes[lane]!.operations;
    for (let i = firstInView(lanes[lane]!); i < list.length && list[i]!.from <= rank + slack; i++) {
      if (endOf(list[i]!) >= rank - slack) found = list[i];
    }
    return found;
  }

  function showTip(operation: Drawn | undefined, x: number, y: number): void {
    tip.hidden = operation === undefined;
    if (operation === undefined) return;
    tip.replaceChildren();
    const add = (tag: string, text: string) => {
      const element = document.createElement(tag);
      element.textContent = text;
      tip.append(element);
    };
    add("b", operation.text);
    const line = operation.line === undefined ? "" : `, line ${operation.line}`;
    const until = operation.end === undefined
      ? "outcome unknown"
      : `returned at ${formatEvent(operation.end)}`;
    const node = operation.node === undefined ? "" : ` on ${operation.node}`;
    add(
      "div",
      `${operation.caller}${node}${line}, called at ${formatEvent(operation.call)}, ${until}`,
    );
    if (data.parts.length > 1) add("div", `${data.noun} ${data.parts[operation.part]!.key}`);
    if (operation.place !== undefined) {
      add(
        "div",
        `position ${operation.place + 1} in the linearization; resulting state: ${operation.state}`,
      );
    } else if (operation.id === data.blocked) {
      add(
        "div",
        `cannot be linearized; possible states: ${(data.states ?? []).join(", or ") || "none"}`,
      );
    } else add("div", operation.end === undefined ? "may not have taken effect" : "not linearized");
    const box = tip.getBoundingClientRect();
    tip.style.left = `${Math.max(4, Math.min(x + 14, width - box.width - 8))}px`;
    tip.style.top = `${y + 18 + box.height > height ? Math.max(4, y - box.height - 12) : y + 18}px`;
  }

  function zoom(factor: number, x: number): void {
    const rank = left + (x - LABEL_WIDTH) / scale;
    scale *= factor;
    clamp();
    left = rank - (x - LABEL_WIDTH) / scale;
    clamp();
    draw();
  }

  function search(text: string): void {
    hits.length = 0;
    hitIds.clear();
    hitAt = -1;
    const wanted = text.trim().toLowerCase();
    if (wanted !== "") {
      for (const operation of operations) {
        const words = `${operation.text} ${operation.caller} line ${operation.line ?? ""}`;
        if (!words.toLowerCase().includes(wanted)) continue;
        hits.push(operation);
        hitIds.add(operation.id);
      }
    }
    byId("hits").textContent = wanted === "" ? "" : `${hits.length} found`;
    draw();
  }

  function goToHit(by: number): void {
    if (hits.length === 0) return;
    hitAt = (hitAt + by + hits.length) % hits.length;
    byId("hits").textContent = `${hitAt + 1} of ${hits.length}`;
    reveal(hits[hitAt]!);
  }

  function table(caption: string, list: readonly PageOperation[]): void {
    const element = document.createElement("table");
    const end = Math.max(TABLE_ROWS_MAX, list.findIndex(({ id }) => id === data.blocked) + 1);
    element.createCaption().textContent = list.length <= TABLE_ROWS_MAX
      ? caption
      : `${caption}: ${TABLE_ROWS_MAX} of ${list.length} operations`;
    const head = element.createTHead().insertRow();
    for (const title of ["", "caller", "operation", "called", "returned", "resulting state"]) {
      const cell = document.createElement("th");
      cell.textContent = title;
      head.append(cell);
    }
    const body = element.createTBody();
    for (const operation of list.slice(end - TABLE_ROWS_MAX, end)) {
      const row = body.insertRow();
      const blocked = operation.id === data.blocked;
      if (blocked) row.className = "bad";
      const cells = [
        blocked ? "✗" : operation.place === undefined ? "" : `#${operation.place + 1}`,
        operation.caller,
        operation.text,
        formatEvent(operation.call) +
        (operation.line === undefined ? "" : ` (line ${operation.line})`),
        operation.end === undefined ? "unknown" : formatEvent(operation.end),
        blocked ? "impossible" : operation.state ?? "",
      ];
      cells.forEach((text, i) => {
        const cell = row.insertCell();
        cell.textContent = text;
        if (i !== 2 && i !== 5) cell.className = "number";
      });
      row.addEventListener("click", () => {
        const drawn = operations.find(({ id }) => id === operation.id);
        if (drawn !== undefined) reveal(drawn);
        canvas.scrollIntoView({ block: "nearest" });
      });
    }
    byId("tables").append(element);
  }

  function connect(): void {
    const part = byId<HTMLSelectElement>("part");
    const only = byId<HTMLInputElement>("only");
    const add = (value: number, text: string) => {
      const option = document.createElement("option");
      option.value = String(value);
      option.textContent = text;
      part.append(option);
    };
    add(-1, `all (${data.parts.length})`);
    data.parts.forEach(({ key, verdict, operationCount }, i) => {
      if (i < 2000 || i === data.shown) add(i, `${key}: ${verdict}, ${operationCount} operations`);
    });
    part.value = String(data.shown);
    const again = () => {
      choose(Number(part.value), only.checked);
      search(byId<HTMLInputElement>("search").value);
      resize();
      openView();
      draw();
    };
    part.addEventListener("change", () => {
      only.checked = false;
      again();
    });
    only.addEventListener("change", again);
    if (counterexample.size === 0) {
      only.parentElement!.hidden = true;
      byId("blocked").hidden = true;
    }
    byId("search").addEventListener(
      "input",
      (event) => search((event.target as HTMLInputElement).value),
    );
    byId("search").addEventListener("keydown", (event) => {
      if (event.key === "Enter") goToHit(event.shiftKey ? -1 : 1);
    });
    byId("next").addEventListener("click", () => goToHit(1));
    byId("previous").addEventListener("click", () => goToHit(-1));
    byId("in").addEventListener("click", () => zoom(1.6, width / 2));
    byId("out").addEventListener("click", () => zoom(1 / 1.6, width / 2));
    byId("all").addEventListener("click", () => {
      fit();
      draw();
    });
    byId("blocked").addEventListener("click", goToBlocked);
    connectPointer();
    connectKeys();
    page.addEventListener("resize", resize);
    page.addEventListener("beforeprint", () => {
      fit();
      resize();
    });
    page.matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => {
      readColours();
      draw();
    });
  }

  function goToBlocked(): void {
    const operation = operations.find(({ id }) => id === data.blocked);
    if (operation !== undefined) reveal(operation);
  }

  function connectPointer(): void {
    let from: { x: number; y: number; left: number; top: number } | undefined;
    canvas.addEventListener("wheel", (event) => {
      event.preventDefault();
      if (event.shiftKey || Math.abs(event.deltaX) > Math.abs(event.deltaY)) {
        left += (event.deltaX || event.deltaY) / scale;
        clamp();
        draw();
      } else zoom(Math.exp(-event.deltaY * 0.002), event.offsetX);
    }, { passive: false });
    canvas.addEventListener("pointerdown", (event) => {
      from = { x: event.offsetX, y: event.offsetY, left, top };
      canvas.setPointerCapture(event.pointerId);
      canvas.classList.add("dragging");
    });
    canvas.addEventListener("pointermove", (event) => {
      if (from !== undefined) {
        left = from.left - (event.offsetX - from.x) / scale;
        top = from.top - (event.offsetY - from.y);
        clamp();
        draw();
        return;
      }
      const now = at(event.offsetX, event.offsetY);
      if (now !== hovered) {
        hovered = now;
        draw();
      }
      showTip(now, event.offsetX, event.offsetY);
    });
    const release = () => {
      from = undefined;
      canvas.classList.remove("dragging");
    };
    canvas.addEventListener("pointerup", release);
    canvas.addEventListener("pointercancel", release);
    canvas.addEventListener("pointerleave", () => {
      hovered = undefined;
      showTip(undefined, 0, 0);
      draw();
    });
  }

  function connectKeys(): void {
    canvas.addEventListener("keydown", (event) => {
      const move = (width - LABEL_WIDTH) / scale / 8;
      switch (event.key) {
        case "ArrowLeft":
          left -= move;
          break;
        case "ArrowRight":
          left += move;
          break;
        case "ArrowUp":
          top -= laneHeight;
          break;
        case "ArrowDown":
          top += laneHeight;
          break;
        case "+":
        case "=":
          return zoom(1.4, width / 2);
        case "-":
          return zoom(1 / 1.4, width / 2);
        case "0":
          fit();
          break;
        default:
          return;
      }
      event.preventDefault();
      clamp();
      draw();
    });
  }

  readColours();
  byId<HTMLInputElement>("only").checked = counterexample.size > 0;
  choose(data.shown, counterexample.size > 0);
  connect();
  resize();
  openView();
  if (counterexample.size > 0) {
    table(
      data.minimal === true
        ? "Minimal non-linearizable sub-history"
        : "Non-linearizable sub-history",
      data.operations.filter(({ id }) => counterexample.has(id)),
    );
  }
  paint();
  // Test hooks for locating an operation on the canvas and for measuring the cost of painting.
  page.pontoonPage = {
    paint,
    at: (id: number) => {
      if (!operations.some((other) => other.id === id)) byId("only").click();
      const operation = operations.find((other) => other.id === id)!;
      reveal(operation);
      return {
        x: xOf(operation.from) + 3,
        y: yOf(operation.lane) + laneHeight / 2,
      };
    },
    rows: () => lanes.map(({ name }) => name),
    linearized: () => chain.length,
    visible: () => operations.length,
  };
}
