/** @jsxRuntime automatic */
/** @jsxImportSource hono/jsx/dom */
/// <reference lib="dom" />
// The pane beside the key list. It shows one key as it is now, or the form for a new key.

import { useEffect, useLayoutEffect, useRef, useState } from "hono/jsx/dom";
import type { KeyFields } from "../../client/encoding/key.ts";
import { bytes, duration } from "../format.ts";
import { parseCollectionType } from "./collection_table.ts";
import { KeyEditor } from "./key_editor.tsx";
import { KeyFollower } from "./key_follower.ts";
import { KeyForm } from "./key_form.ts";
import { Value } from "./key_value.tsx";
import { Fact } from "./partition_map.tsx";
import type { Shown } from "./read_key.ts";
import { useRedraw } from "./ui.tsx";
import { findTtlLeftMs, keyLabel, nameType } from "./values.ts";

interface Props {
  /** Shows another key in the pane, or none. */
  readonly onOpen: (name: KeyFields | undefined) => void;
  /** Takes the focus from a control that is about to disappear. */
  readonly onFocusLost: () => void;
}

export function NewKey({ onOpen, onFocusLost }: Props) {
  const redraw = useRedraw();
  const ref = useRef<HTMLDivElement>(null);
  const [form] = useState(() => new KeyForm("create", undefined, redraw));
  const close = (next: KeyFields | undefined) => {
    // A write can outlast its form.
    if (!ref.current?.isConnected) return;
    onFocusLost();
    onOpen(next);
  };
  return (
    <div class="viewer" ref={ref}>
      <KeyEditor
        form={form}
        follower={undefined}
        onSubmitted={(hasSucceeded) => hasSucceeded && close(form.name)}
        onCancel={() => close(undefined)}
        onShowCurrent={() => close(form.name)}
      />
    </div>
  );
}

export function KeyViewer({ name, onOpen, onFocusLost }: Props & { name: KeyFields }) {
  const redraw = useRedraw();
  const ref = useRef<HTMLDivElement>(null);
  const [follower] = useState(() => new KeyFollower(name, redraw));
  useLayoutEffect(() => () => follower.close(), []);
  const { shown, isGone } = follower;
  const isRead = shown !== undefined || isGone;
  // On a phone the pane is below the list, and it grows when the value arrives.
  useEffect(() => void ref.current?.scrollIntoView({ block: "nearest" }), [isRead]);
  const [form, setForm] = useState<KeyForm | undefined>(undefined);
  const latestForm = useRef(form);
  latestForm.current = form;
  const closeForm = () => {
    onFocusLost();
    setForm(undefined);
  };
  const onSubmitted = (hasSucceeded: boolean) => {
    follower.read({ isOutdated: hasSucceeded });
    // A write can outlast its form.
    if (!hasSucceeded || !ref.current?.isConnected || latestForm.current !== form) return;
    closeForm();
    if (form!.purpose === "delete") onOpen(undefined);
  };
  return (
    <div class="viewer" ref={ref}>
      <h3 class="key">{keyLabel(name)}</h3>
      <Status follower={follower} />
      {shown && <Facts shown={shown} />}
      {shown && form?.purpose !== "edit" && <Value shown={shown} />}
      {form && (
        <KeyEditor
          form={form}
          follower={follower}
          onSubmitted={onSubmitted}
          onCancel={closeForm}
          onShowCurrent={closeForm}
        />
      )}
      {shown && !form && (
        <Actions shown={shown} onPick={(purpose) => setForm(new KeyForm(purpose, shown, redraw))} />
      )}
    </div>
  );
}

function Status({ follower: { shown, isGone, isLive, error, fate } }: { follower: KeyFollower }) {
  return (
    <div>
      {!isLive && (
        <p class="failure" role="alert">
          Not live: {error || "The node does not respond"}
        </p>
      )}
      {isGone && (
        <p class="notice" role="alert">This key no longer exists{fate && `: it ${fate}`}.</p>
      )}
      {isLive && !isGone && !shown && <p class="empty">Reading…</p>}
    </div>
  );
}

function Facts({ shown }: { shown: Shown }) {
  const { revision, createRevision, contentType } = shown.record;
  const leftMs = findTtlLeftMs(shown.record);
  return (
    <dl class="facts">
      <Fact name="Revision" value={String(revision)} />
      <Fact name="Create revision" value={String(createRevision)} />
      <Fact
        name="Size"
        value={shown.isPart ? "too large to show in full" : bytes(shown.bytes.length)}
      />
      <Fact
        name="Type"
        value={parseCollectionType(contentType) === undefined ? contentType : nameType(contentType)}
      />
      <Fact name="TTL" value={leftMs === undefined ? "none" : duration(leftMs)} />
    </dl>
  );
}

function Actions({ shown, onPick }: { shown: Shown; onPick(purpose: "edit" | "delete"): void }) {
  return (
    <div class="actions">
      <button type="button" class="danger-text" onClick={() => onPick("delete")}>Delete…</button>
      {shown.form !== "bytes" && !shown.isPart && (
        <button type="button" class="primary" onClick={() => onPick("edit")}>Edit</button>
      )}
    </div>
  );
}
