/** @jsxRuntime automatic */
/** @jsxImportSource hono/jsx/dom */
/// <reference lib="dom" />
// Viewer and editor for one key. Saves and deletes are compare-and-swap operations on the displayed
// revision, so a concurrent change is reported as a conflict instead of being overwritten.

import { useEffect, useRef, useState } from "hono/jsx/dom";
import { formatDenoKvValue } from "../../deno_kv_data/v8_value.ts";
import type { KeyFields } from "../../client/encoding/key.ts";
import type { TxnResult } from "../../client/txn.ts";
import { bytes as bytesText, counted, duration, number } from "../format.ts";
import { ApiError, call, callJson, errorText } from "./client.ts";
import { type CollectionTable, parseCollectionType } from "./collection_table.ts";
import { findPauseMs, pause } from "./pacing.ts";
import { Fact } from "./partition_map.tsx";
import { ITEMS_SHOWN, readKey, type Shown } from "./read_key.ts";
import { HEX_SHOWN_BYTES, hexDump, keyLabel, keyTarget, nameType, prettyJson } from "./values.ts";

const TYPES: readonly string[] = ["text/plain; charset=utf-8", "application/json"];

function editable({ form, text }: Shown): string {
  if (text === undefined) return "";
  return form === "json" ? prettyJson(text) : text;
}

interface Form {
  readonly key: string;
  readonly text: string;
  readonly contentType: string;
  /** TTL in seconds, or empty for none. */
  readonly ttl: string;
  /** Whether the key expires and the user has left its TTL alone. */
  readonly keepsTtl?: boolean;
  /** Expected revision for the write. 0 means that the key must not exist. */
  readonly revision: number;
}

/** Writes the form if the key is at `revision`. Otherwise throws `condition-failed`. */
async function saveKey(name: KeyFields, form: Form, revision: number): Promise<void> {
  const { text, contentType, ttl } = form;
  if (!form.keepsTtl || revision === 0) {
    const headers = {
      "content-type": contentType,
      ...(revision === 0 ? { "if-none-match": "*" } : { "if-match": `"${revision}"` }),
    };
    await call(keyTarget(name, ttl === "" ? {} : { ttl }), { method: "PUT", headers, body: text });
    return;
  }
  // Only a transaction can keep the expiry. Setting the remaining TTL would detach a leased key.
  const key = { key: name.key, key64: name.key64 };
  const { succeeded, results } = await callJson<TxnResult>("/txn", {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: JSON.stringify({
      if: [{ ...key, revision }],
      then: [{ op: "put", ...key, value: text, contentType, keepTtl: true }],
      else: [{ op: "get", ...key }],
    }),
  });
  if (!succeeded) throw new ApiError(412, { ...results[0], code: "condition-failed" });
}

interface Props {
  /** The key to display, or undefined to create one. */
  readonly name: KeyFields | undefined;
  /** A number that grows whenever the key may have changed. */
  readonly changeCount: number;
  readonly onCreated: (name: KeyFields) => void;
  readonly onGone: () => void;
}

const NEW: Form = { key: "", text: "", contentType: TYPES[0], ttl: "", revision: 0 };

export function KeyViewer({ name, changeCount, onCreated, onGone }: Props) {
  const [shown, setShown] = useState<Shown | undefined>(undefined);
  const [form, setForm] = useState<Form | undefined>(name === undefined ? NEW : undefined);
  const [readFailure, setReadFailure] = useState("");
  const [writeFailure, setWriteFailure] = useState("");
  const failure = writeFailure || readFailure;
  /** Current revision reported by a failed conditional write. 0 means that the key was deleted. */
  const [conflict, setConflict] = useState<number | undefined>(undefined);
  const [gone, setGone] = useState(false);
  const [asking, setAsking] = useState(false);
  const [busy, setBusy] = useState(false);
  const reads = useRef({ begun: 0, sizeBytes: 0, isDue: false, isRunning: false }).current!;
  const load = async () => {
    if (name === undefined) return;
    const turn = ++reads.begun;
    try {
      const found = await readKey(name);
      // The read that follows a save can overtake an earlier one.
      if (turn !== reads.begun) return;
      reads.sizeBytes = found?.bytes.length ?? 0;
      setReadFailure("");
      setGone(found === undefined);
      if (found !== undefined) setShown(found);
    } catch (error) {
      setReadFailure(errorText(error));
    }
  };
  /** Loads the key. All changes during a load and the pause after it cause one more load. */
  const refresh = async () => {
    reads.isDue = true;
    if (reads.isRunning) return;
    for (reads.isRunning = true; reads.isDue; await pause(findPauseMs(reads.sizeBytes))) {
      reads.isDue = false;
      await load();
    }
    reads.isRunning = false;
  };
  useEffect(() => void refresh(), [changeCount]);
  useEffect(() => () => void (reads.isDue = false), []);

  /** Runs a write and displays a failed condition as a conflict. */
  const write = async (send: () => Promise<unknown>, done: () => void) => {
    setBusy(true);
    setWriteFailure("");
    try {
      await send();
      setConflict(undefined);
      done();
    } catch (error) {
      if (error instanceof ApiError && error.code === "condition-failed") {
        setConflict(Number(error.members.revision ?? 0));
        load();
      } else setWriteFailure(errorText(error));
    }
    setBusy(false);
  };
  const save = (onTop: number) => {
    const target = name ?? { key: form!.key };
    return write(
      () => saveKey(target, form!, onTop),
      () => {
        if (name === undefined) return onCreated(target);
        setForm(undefined);
        load();
      },
    );
  };
  const remove = () =>
    write(
      () =>
        call(keyTarget(name!), {
          method: "DELETE",
          headers: { "if-match": `"${shown!.record.revision}"` },
        }),
      onGone,
    ).then(() => setAsking(false));

  const leftMs = shown?.record.ttlMs === undefined
    ? undefined
    : Math.max(0, shown.record.ttlMs - (Date.now() - shown.seenMs));
  const edit = () => {
    setConflict(undefined);
    setForm({
      key: "",
      text: editable(shown!),
      contentType: shown!.record.contentType,
      ttl: leftMs === undefined ? "" : String(Math.max(1, Math.ceil(leftMs / 1000))),
      keepsTtl: leftMs !== undefined,
      revision: shown!.record.revision,
    });
  };
  const cancel = () => {
    setWriteFailure("");
    setForm(undefined);
  };
  const set = (part: Partial<Form>) => setForm({ ...form!, ...part });
  return (
    <div class="viewer">
      <header>
        {name === undefined
          ? (
            <input
              class="key"
              placeholder="Key"
              aria-label="Key"
              value={form?.key ?? ""}
              spellcheck={false}
              onInput={(event: Event) => set({ key: (event.target as HTMLInputElement).value })}
            />
          )
          : <h3 class="key">{keyLabel(name)}</h3>}
      </header>
      {gone && conflict === undefined
        ? (
          <p class="notice" role="alert">
            This key no longer exists: it was deleted or has expired.
          </p>
        )
        : null}
      {shown === undefined ? null : (
        <dl class="facts">
          <Fact name="Revision" value={String(shown.record.revision)} />
          <Fact name="Create revision" value={String(shown.record.createRevision)} />
          <Fact
            name="Size"
            value={shown.isPart ? "too large to show in full" : bytesText(shown.bytes.length)}
          />
          <Fact
            name="Type"
            value={parseCollectionType(shown.record.contentType) === undefined
              ? shown.record.contentType
              : nameType(shown.record.contentType)}
          />
          <Fact name="TTL" value={leftMs === undefined ? "none" : duration(leftMs)} />
        </dl>
      )}
      {conflict === undefined ? null : (
        <Conflict
          mine={form?.revision ?? shown?.record.revision ?? 0}
          theirs={conflict}
          isEdit={form !== undefined}
          busy={busy}
          onTheirs={() => {
            setConflict(undefined);
            if (name !== undefined) setForm(undefined);
            load();
          }}
          onMine={() => {
            set({ revision: conflict });
            save(conflict);
          }}
        />
      )}
      {failure === "" ? null : <p class="failure" role="alert">{failure}</p>}
      {form === undefined
        ? <Value shown={shown} />
        : <Editor form={form} isNew={name === undefined} set={set} />}
      {form !== undefined
        ? (
          <div class="actions">
            {shown !== undefined && shown.record.revision !== form.revision &&
                conflict === undefined
              ? (
                <span class="notice inline">
                  Changed concurrently, now at revision {shown.record.revision}.
                </span>
              )
              : null}
            <button
              type="button"
              onClick={() => name === undefined ? onGone() : cancel()}
            >
              Cancel
            </button>
            <button
              type="button"
              class="primary"
              disabled={busy || (name === undefined && form.key === "")}
              onClick={() => save(form.revision)}
            >
              {form.revision === 0 ? "Create" : `Save on top of revision ${form.revision}`}
            </button>
          </div>
        )
        : shown === undefined || gone
        ? null
        : asking
        ? (
          <div class="actions">
            <span>Delete it at revision {shown.record.revision}? This cannot be undone.</span>
            <button type="button" onClick={() => setAsking(false)}>Keep it</button>
            <button type="button" class="danger" disabled={busy} onClick={remove}>Delete</button>
          </div>
        )
        : (
          <div class="actions">
            <button type="button" class="danger-text" onClick={() => setAsking(true)}>
              Delete…
            </button>
            {shown.form === "bytes" || shown.isPart
              ? null
              : <button type="button" class="primary" onClick={edit}>Edit</button>}
          </div>
        )}
    </div>
  );
}

function Conflict(
  props: {
    mine: number;
    theirs: number;
    isEdit: boolean;
    busy: boolean;
    onTheirs: () => void;
    onMine: () => void;
  },
) {
  const { mine, theirs, isEdit } = props;
  const what = mine === 0
    ? `The key already exists at revision ${theirs}.`
    : theirs === 0
    ? `Another client deleted the key; it was at revision ${mine}.`
    : `Another client changed the key from revision ${mine} to ${theirs}.`;
  return (
    <div class="conflict" role="alert">
      <p>
        <b>{what}</b> Nothing was written.
      </p>
      <div class="actions">
        <button type="button" onClick={props.onTheirs}>Show current value</button>
        {isEdit
          ? (
            <button type="button" disabled={props.busy} onClick={props.onMine}>
              {theirs === 0 ? "Recreate with my value" : `Overwrite revision ${theirs}`}
            </button>
          )
          : null}
      </div>
    </div>
  );
}

function Value({ shown }: { shown: Shown | undefined }) {
  if (shown === undefined) return <p class="empty">Reading…</p>;
  const { form, bytes, text } = shown;
  if (bytes.length === 0) return <p class="empty">The value is empty.</p>;
  if (shown.table !== undefined) {
    return <Items table={shown.table} isPart={shown.isPart} />;
  }
  const denoKv = formatDenoKvValue(shown.record.contentType, bytes);
  if (denoKv !== undefined) return <pre class="value text">{denoKv}</pre>;
  if (form === "bytes") {
    return (
      <div>
        <pre class="value hex">{hexDump(bytes)}</pre>
        {bytes.length > HEX_SHOWN_BYTES
          ? <p class="dim">The first {number(HEX_SHOWN_BYTES)} of {number(bytes.length)} bytes.</p>
          : null}
      </div>
    );
  }
  return (
    <div>
      {shown.isPart ? <p class="dim">The first {number(ITEMS_SHOWN)} items.</p> : null}
      <pre class={`value ${form}`}>{form === "json" ? prettyJson(text!) : text}</pre>
    </div>
  );
}

function Items({ table: { headings, rows }, isPart }: { table: CollectionTable; isPart: boolean }) {
  const shown = rows.slice(0, ITEMS_SHOWN);
  return (
    <div>
      <p class="dim">
        {isPart || shown.length < rows.length
          ? `The first ${counted(shown.length, "item")}${
            isPart ? "" : ` of ${number(rows.length)}`
          }.`
          : counted(rows.length, "item")}
      </p>
      <div class="value items">
        <table>
          <thead>
            <tr>{headings.map((heading) => <th key={heading} scope="col">{heading}</th>)}</tr>
          </thead>
          <tbody>
            {shown.map((cells, row) => (
              <tr key={row}>{cells.map((cell, column) => <td key={column}>{cell}</td>)}</tr>
            ))}
          </tbody>
        </table>
      </div>
    </div>
  );
}

function Editor(
  { form, isNew, set }: { form: Form; isNew: boolean; set: (part: Partial<Form>) => void },
) {
  return (
    <div class="editor">
      <textarea
        aria-label="Value"
        value={form.text}
        spellcheck={false}
        autofocus={!isNew}
        onInput={(event: Event) => set({ text: (event.target as HTMLTextAreaElement).value })}
      />
      <div class="fields">
        <label>
          Type
          {isNew
            ? (
              <select
                value={form.contentType}
                onChange={(event: Event) =>
                  set({ contentType: (event.target as HTMLSelectElement).value })}
              >
                {TYPES.map((type) => <option key={type} value={type}>{type}</option>)}
              </select>
            )
            : <span>{form.contentType}</span>}
        </label>
        <label>
          TTL in seconds
          <input
            inputmode="decimal"
            placeholder="none"
            value={form.ttl}
            onInput={(event: Event) =>
              set({ ttl: (event.target as HTMLInputElement).value.trim(), keepsTtl: false })}
          />
        </label>
      </div>
    </div>
  );
}
