/** @jsxRuntime automatic */
/** @jsxImportSource hono/jsx/dom */
/// <reference lib="dom" />
// Root component of the dashboard: the header, the Cluster and Keys tabs, keyboard shortcuts and
// the colour theme.

import { useEffect, useState } from "hono/jsx/dom";
import { dataPartitions, isUnreachable } from "../finding.ts";
import { summarizeHealth } from "../health.ts";
import type { DashboardView } from "../view.ts";
import { short } from "../format.ts";
import { Caches } from "./caches.tsx";
import { Charts } from "./charts.tsx";
import { toNodeUrl } from "./client.ts";
import { Edges } from "./edges.tsx";
import { HealthBanner } from "./health_banner.tsx";
import { Keys } from "./keys.tsx";
import { parseKeysLocation } from "./keys_url.ts";
import type { Live } from "./live.ts";
import { Members } from "./members.tsx";
import { Moves } from "./moves.tsx";
import { PartitionMap } from "./partition_map.tsx";
import { SignOut, TokenForm } from "./sign_in.tsx";
import { SlotStrips } from "./slot_strips.tsx";
import { Tiering } from "./tiering.tsx";
import { Timeline } from "./timeline.tsx";
import { Dialog, useLive } from "./ui.tsx";
import { hasUnsavedEdit } from "./unsaved_edit.ts";

type Tab = "cluster" | "keys";
const COLOURS = ["auto", "light", "dark"] as const;
type Colours = typeof COLOURS[number];
const COLOURS_SLOT = "pontoon-colours";

function storedColours(): Colours {
  const stored = localStorage.getItem(COLOURS_SLOT);
  return COLOURS.find((colour) => colour === stored) ?? "auto";
}

function applyColours(colours: Colours): void {
  if (colours === "auto") delete document.documentElement.dataset.colours;
  else document.documentElement.dataset.colours = colours;
  dispatchEvent(new Event("pontoon-colours"));
}

function tabOf(hash: string): Tab {
  return parseKeysLocation(hash) === undefined ? "cluster" : "keys";
}

/** Maximum wait for the prefix field after `/`. It never appears if a token is required first. */
const FIELD_MS_MAX = 2000;

/** Buffers keystrokes for the prefix field until it has been rendered. */
class Typing {
  #text: string | undefined;

  /** Starts buffering, and moves the text into the field as soon as it exists. */
  begin(): void {
    if (this.#text !== undefined) return;
    this.#text = "";
    const endMs = Date.now() + FIELD_MS_MAX;
    const enter = () => {
      const field = document.getElementById("prefix") as HTMLInputElement | null;
      if (field === null && Date.now() < endMs) return void requestAnimationFrame(enter);
      const text = this.#text;
      this.#text = undefined;
      field?.focus();
      if (field === null || text === "") return;
      field.value += text;
      field.dispatchEvent(new Event("input", { bubbles: true }));
    };
    enter();
  }

  /** Buffers a keystroke. Returns whether it was consumed. */
  take({ key }: KeyboardEvent): boolean {
    if (this.#text === undefined) return false;
    if (key === "Backspace") this.#text = this.#text.slice(0, -1);
    else if (key.length === 1) this.#text += key;
    else return false;
    return true;
  }
}

export function App({ live }: { live: Live }) {
  useLive(live);
  const [tab, setTab] = useState<Tab>(tabOf(location.hash));
  const [help, setHelp] = useState(false);
  const [colours, setColours] = useState<Colours>(storedColours());
  const { view } = live;
  const isRefused = live.connection === "refused";
  useEffect(() => applyColours(colours), [colours]);
  useEffect(() => {
    const onHash = () => setTab(tabOf(location.hash));
    const typing = new Typing();
    const showKeys = () => {
      if (tabOf(location.hash) !== "keys") location.hash = "#keys";
    };
    const onKey = (event: KeyboardEvent) => {
      const { target } = event;
      const isTyping = target instanceof HTMLElement && target.matches("input, textarea, select");
      if (isTyping || event.ctrlKey || event.metaKey || event.altKey) return;
      if (document.querySelector("dialog[open], form") !== null) return;
      if (typing.take(event)) return event.preventDefault();
      if (event.key === "1") location.hash = "";
      else if (event.key === "2") showKeys();
      else if (event.key === "?") setHelp(true);
      else if (event.key === "/") {
        showKeys();
        typing.begin();
      } else return;
      event.preventDefault();
    };
    addEventListener("hashchange", onHash);
    addEventListener("keydown", onKey);
    return () => {
      removeEventListener("hashchange", onHash);
      removeEventListener("keydown", onKey);
    };
  }, []);
  useEffect(() => {
    document.title = titleOf(live);
  });
  return (
    <div class="wrap">
      <header class="top">
        <Logo />
        <b class="brand">Pontoon</b>
        {view === undefined ? null : <Identity view={view} />}
        <nav aria-label="Views">
          <a href="#" aria-current={tab === "cluster" ? "page" : undefined}>Cluster</a>
          <a href="#keys" aria-current={tab === "keys" ? "page" : undefined}>Keys</a>
          <a href={toNodeUrl("/docs")}>API</a>
        </nav>
        <button
          type="button"
          class="quiet"
          aria-label={`Colours: ${colours}`}
          title={`Colours: ${colours}`}
          onClick={() => {
            const next = COLOURS[(COLOURS.indexOf(colours) + 1) % COLOURS.length];
            localStorage.setItem(COLOURS_SLOT, next);
            setColours(next);
          }}
        >
          {{ auto: "◐", light: "☀", dark: "☾" }[colours]}
        </button>
        <button
          type="button"
          class="quiet"
          aria-label="Keyboard"
          title="Keyboard"
          onClick={() => setHelp(true)}
        >
          ?
        </button>
        <SignOut live={live} />
      </header>
      {isRefused ? <TokenForm live={live} /> : null}
      {/* An edit outlasts the replacement of a token that was revoked. */}
      {isRefused && !hasUnsavedEdit() ? null : (
        <main hidden={isRefused}>
          <HealthBanner live={live} compact={tab !== "cluster"} />
          {view === undefined
            ? null
            : tab === "cluster"
            ? <Cluster live={live} view={view} />
            : <Keys />}
        </main>
      )}
      {help ? <Help onClose={() => setHelp(false)} /> : null}
    </div>
  );
}

function titleOf({ view, connection }: Live): string {
  if (connection !== "live" || view === undefined) return "Pontoon: no connection";
  const { tone, sentence } = summarizeHealth(view);
  return tone === "well" ? "Pontoon" : `${tone === "broken" ? "✕" : "•"} ${sentence}`;
}

function Logo() {
  return (
    <svg viewBox="0 0 28 16" width="28" height="16" aria-hidden="true">
      <path d="M1 5h26" stroke="currentColor" stroke-width="2" fill="none" stroke-linecap="round" />
      <path d="M2.5 9h5l-1 4h-3zM11.5 9h5l-1 4h-3zM20.5 9h5l-1 4h-3z" fill="currentColor" />
    </svg>
  );
}

function Identity({ view }: { view: DashboardView }) {
  const self = view.members.find(({ isSelf }) => isSelf);
  return (
    <span class="identity">
      <span title={`cluster ${view.clusterId}`}>{view.clusterId.slice(0, 8)}</span>
      {self === undefined ? null : <span>seen from {self.name}</span>}
      <span>version {view.version}</span>
    </span>
  );
}

function Cluster({ live, view }: { live: Live; view: DashboardView }) {
  return (
    <div class={live.connection === "live" ? "" : "old"}>
      <Figures live={live} view={view} />
      <Moves live={live} view={view} />
      <PartitionMap live={live} view={view} />
      <SlotStrips live={live} view={view} />
      <Members view={view} />
      {view.edges?.count ? <Edges edges={view.edges} /> : null}
      <Caches view={view} />
      <Tiering view={view} />
      <Charts live={live} />
      <Timeline view={view} />
    </div>
  );
}

function Figures({ live, view }: { live: Live; view: DashboardView }) {
  const sample = live.history.samples.at(-1);
  const last = sample?.lines;
  const failed = sample && sample.rejectedPerSecond + sample.unknownPerSecond;
  const writes = last === undefined ? undefined : last.put.perSecond + last.other.perSecond;
  const reads = last === undefined ? undefined : last.get.perSecond + last.scan.perSecond;
  const reported = view.partitions.filter(({ keys }) => keys !== undefined);
  const keys = reported.reduce((sum, row) => sum + row.keys!, 0);
  const alive = view.members.filter((member) => !isUnreachable(member));
  const data = dataPartitions(view);
  const led = data.filter(({ leader }) =>
    leader !== undefined && alive.includes(view.members[leader])
  );
  const stats: readonly (readonly [string, string, string])[] = [
    [
      "Nodes",
      `${alive.length}`,
      alive.length === view.members.length
        ? "all reachable"
        : `of ${view.members.length} reachable`,
    ],
    [
      "Partitions",
      `${led.length}`,
      led.length === data.length ? "all have a leader" : `of ${data.length} have a leader`,
    ],
    [
      "Keys",
      reported.length === 0 ? "–" : short(keys),
      reported.length < data.length ? "partial count" : "total",
    ],
    ["Writes", writes === undefined ? "–" : short(writes), "per second"],
    ["Reads", reads === undefined ? "–" : short(reads), "per second"],
    ["Failed", failed === undefined ? "–" : short(failed), "per second"],
  ];
  return (
    <dl class="headline">
      {stats.map(([name, value, note]) => (
        <div key={name}>
          <dt>{name}</dt>
          <dd class={name === "Failed" && failed ? "bad" : ""}>
            {value} <small>{note}</small>
          </dd>
        </div>
      ))}
    </dl>
  );
}

function Help({ onClose }: { onClose: () => void }) {
  const keys: readonly (readonly [string, string])[] = [
    ["1", "show the cluster"],
    ["2", "show keys"],
    ["/", "search keys by prefix"],
    ["← → ↑ ↓", "navigate the partition map or the key list"],
    ["Enter", "open the selected item"],
    ["Ctrl+Enter", "save the value that is being edited"],
    ["Esc", "close"],
  ];
  return (
    <Dialog title="Keyboard" onClose={onClose}>
      <dl class="facts keyboard">
        {keys.map(([key, words]) => (
          <div key={key}>
            <dt>
              <kbd>{key}</kbd>
            </dt>
            <dd>{words}</dd>
          </div>
        ))}
      </dl>
    </Dialog>
  );
}
