/** @jsxRuntime automatic */
/** @jsxImportSource hono/jsx/dom */
/// <reference lib="dom" />
// The key browser tab: a live, paginated list of the keys with a prefix, next to the key viewer.

import { useEffect, useRef, useState } from "hono/jsx/dom";
import type { KeyFields } from "../../client/encoding/key.ts";
import { bytes, counted, duration, number } from "../format.ts";
import { FRESH_MS, KeyList } from "./key_list.ts";
import { formatKeysLocation, type KeysLocation, parseKeysLocation } from "./keys_url.ts";
import { type KeySize, KeySizes } from "./key_sizes.ts";
import { orDash } from "./node_table.tsx";
import { KeyViewer } from "./key_viewer.tsx";
import { Section } from "./ui.tsx";
import { keyLabel, nameType, sameKey } from "./values.ts";

const TYPING_PAUSE_MS = 200;

function formatSize(size: KeySize | undefined): string {
  return size === "large" ? size : orDash(size, bytes);
}

export function Keys() {
  const [, redraw] = useState(0);
  const [place, setPlace] = useState(parseKeysLocation(location.hash)!);
  const { prefix, isLastFirst, name: selected } = place;
  const [creating, setCreating] = useState(false);
  const viewed = useRef({ name: selected, changeCount: 0 }).current!;
  viewed.name = selected;
  const list = useRef<KeyList | null>(null);
  const typing = useRef<ReturnType<typeof setTimeout> | undefined>(undefined);
  if (list.current === null) {
    const again = () => redraw((count: number) => count + 1);
    list.current = new KeyList(again, (mayHaveChanged) => {
      if (viewed.name !== undefined && mayHaveChanged(viewed.name)) viewed.changeCount++;
    });
  }
  const keys = list.current;
  const [sizes] = useState(() => new KeySizes(() => redraw((count: number) => count + 1)));
  useEffect(() => void sizes.update(keys.keys));
  const go = (part: Partial<KeysLocation>) => setPlace((now) => ({ ...now, ...part }));
  const setSelected = (name: KeyFields | undefined) => go({ name });
  const select = ({ key, key64 }: KeyFields) => {
    setCreating(false);
    setSelected({ key, key64 });
  };
  useEffect(() => history.replaceState(null, "", formatKeysLocation(place)), [place]);
  useEffect(() => {
    keys.open(prefix, isLastFirst);
    const onHash = () => {
      const next = parseKeysLocation(location.hash);
      if (next === undefined) return;
      setPlace(next);
      keys.open(next.prefix, next.isLastFirst);
    };
    addEventListener("hashchange", onHash);
    // Redraw every second to count down TTLs and clear highlights.
    const clock = setInterval(() => redraw((count: number) => count + 1), 1000);
    return () => {
      removeEventListener("hashchange", onHash);
      clearInterval(clock);
      clearTimeout(typing.current);
      keys.close();
    };
  }, []);
  const type = (text: string) => {
    go({ prefix: text });
    clearTimeout(typing.current);
    typing.current = setTimeout(() => keys.open(text), TYPING_PAUSE_MS);
  };
  const nowMs = Date.now();
  const { beyond } = keys;
  return (
    <Section
      id="keys"
      title="Keys"
      note="Keys with the prefix, in byte order, updated live"
      side={
        <button
          type="button"
          onClick={() => {
            setSelected(undefined);
            setCreating(true);
          }}
        >
          New key…
        </button>
      }
    >
      <div class="keys">
        <div class="card key-list">
          <div class="bar">
            <input
              id="prefix"
              type="search"
              placeholder="Prefix, such as user/"
              aria-label="Prefix"
              value={prefix}
              spellcheck={false}
              autocomplete="off"
              onInput={(event: Event) => type((event.target as HTMLInputElement).value)}
            />
            <button
              type="button"
              class="quiet"
              aria-pressed={String(isLastFirst)}
              title="Reverse the order; shows the newest first if keys start with a time or a number"
              onClick={() => {
                go({ isLastFirst: !isLastFirst });
                keys.open(prefix, !isLastFirst);
              }}
            >
              {isLastFirst ? "Z→A" : "A→Z"}
            </button>
            <span class={`watch${keys.watching ? " on" : ""}`} title="Live update status">
              <i />
              {keys.watching ? "live" : keys.loading ? "loading" : "not live"}
            </span>
          </div>
          {keys.error === "" ? null : <p class="failure" role="alert">{keys.error}</p>}
          <div class="columns">
            <span>Key</span>
            <span>Type</span>
            <span class="num">Size</span>
            <span class="num">TTL</span>
            <span class="num">Revision</span>
          </div>
          <ul onKeyDown={walkList}>
            {keys.keys.map((record) => {
              const { ttlMs, seenMs } = record;
              const isFresh = record.changedMs !== undefined && nowMs - record.changedMs < FRESH_MS;
              return (
                <li key={keyLabel(record)}>
                  <button
                    type="button"
                    class={isFresh ? "fresh" : ""}
                    aria-current={String(selected !== undefined && sameKey(selected, record))}
                    onClick={() => select(record)}
                  >
                    <span class="key">{keyLabel(record)}</span>
                    <span class="type" title={record.contentType}>
                      {nameType(record.contentType)}
                    </span>
                    <span class="size num">{formatSize(sizes.get(record))}</span>
                    {ttlMs === undefined
                      ? <span class="num">–</span>
                      : <span class="ttl num">{duration(seenMs + ttlMs - nowMs)}</span>}
                    <span class="revision num">{record.revision}</span>
                  </button>
                </li>
              );
            })}
            {keys.keys.length === 0 && keys.error === "" && !keys.loading
              ? (
                <li class="empty">
                  {prefix === "" ? "There are no keys." : "No keys have this prefix."}
                </li>
              )
              : null}
          </ul>
          {beyond === undefined ? null : (
            <p class="beyond" role="status">
              {beyond.isMinimum ? "≥" : ""}
              {number(beyond.count)} new on other pages, last{" "}
              <button
                type="button"
                class="link"
                onClick={() => select(beyond.last)}
              >
                {keyLabel(beyond.last)}
              </button>
            </p>
          )}
          <div class="bar foot">
            <button type="button" disabled={keys.page === 1} onClick={() => keys.previous()}>
              ← Back
            </button>
            <span class="dim">
              page {keys.page}
              {keys.count === undefined ? null : ` · ${counted(keys.count, "key")}`}
            </span>
            <button type="button" disabled={!keys.hasNext} onClick={() => keys.next()}>
              Next →
            </button>
          </div>
        </div>
        <div class="card key-view">
          {creating || selected !== undefined
            ? (
              <KeyViewer
                key={creating ? "new" : `view ${keyLabel(selected!)}`}
                name={creating ? undefined : selected}
                changeCount={viewed.changeCount}
                onCreated={select}
                onGone={() => setSelected(undefined)}
              />
            )
            : <p class="empty">Choose a key to see its value.</p>}
        </div>
      </div>
    </Section>
  );
}

function walkList(event: KeyboardEvent): void {
  const step = { ArrowUp: -1, ArrowDown: 1 }[event.key];
  const item = (event.target as HTMLElement).closest("li");
  if (step === undefined || item === null) return;
  event.preventDefault();
  const next = step < 0 ? item.previousElementSibling : item.nextElementSibling;
  next?.querySelector("button")?.focus();
}
