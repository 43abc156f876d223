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
import { KeyViewer, NewKey } from "./key_viewer.tsx";
import { Section, useRedraw } from "./ui.tsx";
import { confirmDiscard } from "./unsaved_edit.ts";
import { findTtlLeftMs, keyLabel, keyTarget, nameType, sameKey } from "./values.ts";

const TYPING_PAUSE_MS = 200;

function formatSize(size: KeySize | undefined): string {
  return size === "large" ? size : orDash(size, bytes);
}

export function Keys() {
  const redraw = useRedraw();
  const [place, setPlace] = useState(parseKeysLocation(location.hash)!);
  const { prefix, isLastFirst, name: selected } = place;
  /** Identity of the open form for a new key. Each click on the button opens an empty one. */
  const [newKeyId, setNewKeyId] = useState<number | undefined>(undefined);
  const [keys] = useState(() => new KeyList(redraw));
  const typing = useRef<ReturnType<typeof setTimeout> | undefined>(undefined);
  const pane = useRef<HTMLDivElement>(null);
  const go = (part: Partial<KeysLocation>) => setPlace((now) => ({ ...now, ...part }));
  const open = (name: KeyFields | undefined) => {
    setNewKeyId(undefined);
    go({ name: name && { key: name.key, key64: name.key64 } });
  };
  const select = (name: KeyFields) => {
    if (selected && sameKey(selected, name)) pane.current!.scrollIntoView({ block: "nearest" });
    else if (confirmDiscard()) open(name);
  };
  const create = () => {
    if (!confirmDiscard()) return;
    open(undefined);
    setNewKeyId(performance.now());
  };
  useEffect(() => history.replaceState(null, "", formatKeysLocation(place)), [place]);
  useEffect(() => {
    keys.open(prefix, isLastFirst);
    const onHash = () => {
      const next = parseKeysLocation(location.hash);
      if (next === undefined) return;
      setNewKeyId(undefined);
      setPlace(next);
      keys.open(next.prefix, next.isLastFirst);
    };
    addEventListener("hashchange", onHash);
    // Redraw every second to count down TTLs and clear highlights.
    const clock = setInterval(redraw, 1000);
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
  const paneProps = { onOpen: open, onFocusLost: () => pane.current?.focus() };
  return (
    <Section
      id="keys"
      title="Keys"
      note="Keys with the prefix, in byte order, updated live"
      side={<button type="button" onClick={create}>New key…</button>}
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
            <span class={`watch${keys.isLive ? " on" : ""}`} title="Live update status">
              <i />
              {keys.isLive ? "live" : keys.loading ? "loading" : "not live"}
            </span>
          </div>
          {keys.error === "" ? null : <p class="failure" role="alert">{keys.error}</p>}
          <Rows keys={keys} selected={selected} onSelect={select} />
          <Footer keys={keys} onSelect={select} />
        </div>
        <div class="card key-view" ref={pane} tabindex={-1}>
          {newKeyId !== undefined
            ? <NewKey key={`new ${newKeyId}`} {...paneProps} />
            : selected !== undefined
            ? <KeyViewer key={keyTarget(selected)} name={selected} {...paneProps} />
            : <p class="empty">Choose a key to see its value.</p>}
        </div>
      </div>
    </Section>
  );
}

interface ListProps {
  readonly keys: KeyList;
  readonly onSelect: (name: KeyFields) => void;
}

/** The rows are one stop of the Tab key, and the arrow keys move between them. */
function Rows({ keys, selected, onSelect }: ListProps & { selected: KeyFields | undefined }) {
  const redraw = useRedraw();
  const [sizes] = useState(() => new KeySizes(redraw));
  useEffect(() => void sizes.update(keys.keys));
  const current = selected && keys.keys.find((record) => sameKey(selected, record));
  const nowMs = Date.now();
  return (
    <div>
      <div class="columns">
        <span>Key</span>
        <span>Type</span>
        <span class="num">Size</span>
        <span class="num">TTL</span>
        <span class="num">Revision</span>
      </div>
      <ul onKeyDown={walkList}>
        {keys.keys.map((record) => {
          const leftMs = findTtlLeftMs(record);
          const isFresh = record.changedMs !== undefined && nowMs - record.changedMs < FRESH_MS;
          return (
            <li key={keyTarget(record)}>
              <button
                type="button"
                class={isFresh ? "fresh" : ""}
                aria-current={String(record === current)}
                tabindex={record === (current ?? keys.keys[0]) ? 0 : -1}
                onClick={() => onSelect(record)}
              >
                <span class="key">{keyLabel(record)}</span>
                <span class="type" title={record.contentType}>
                  {nameType(record.contentType)}
                </span>
                <span class="size num">{formatSize(sizes.get(record))}</span>
                {leftMs === undefined
                  ? <span class="num">–</span>
                  : <span class="ttl num">{duration(leftMs)}</span>}
                <span class="revision num">{record.revision}</span>
              </button>
            </li>
          );
        })}
        {keys.keys.length === 0 && keys.error === "" && !keys.loading
          ? (
            <li class="empty">
              {keys.prefix === "" ? "There are no keys." : "No keys have this prefix."}
            </li>
          )
          : null}
      </ul>
    </div>
  );
}

function Footer({ keys, onSelect }: ListProps) {
  const { beyond } = keys;
  return (
    <div>
      {beyond === undefined ? null : (
        <p class="beyond" role="status">
          {beyond.isMinimum ? "≥" : ""}
          {number(beyond.count)} new on other pages, last{" "}
          <button
            type="button"
            class="link"
            onClick={() => onSelect(beyond.last)}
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
