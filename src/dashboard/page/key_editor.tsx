/** @jsxRuntime automatic */
/** @jsxImportSource hono/jsx/dom */
/// <reference lib="dom" />
// Displays the form that creates, edits or deletes a key. `KeyForm` has its state.

import { useLayoutEffect } from "hono/jsx/dom";
import { applyEdit } from "./edited_text.ts";
import type { KeyFollower } from "./key_follower.ts";
import { type KeyForm, NEW_KEY_TYPES } from "./key_form.ts";
import { useAutofocus } from "./ui.tsx";
import { confirmDiscard, protectEdit } from "./unsaved_edit.ts";

interface Props {
  readonly form: KeyForm;
  /** The key as it is now, unless it is new. */
  readonly follower: KeyFollower | undefined;
  readonly onSubmitted: (hasSucceeded: boolean) => void;
  readonly onCancel: () => void;
  /** Closes the form after a conflict, and shows the key. */
  readonly onShowCurrent: () => void;
}

export function KeyEditor(props: Props) {
  const { form, onSubmitted, onCancel } = props;
  const ref = useAutofocus<HTMLFormElement>();
  useLayoutEffect(() => protectEdit({ isUnsaved: () => form.hasUnsavedEdit, discard: onCancel }), [
    form,
  ]);
  const onSubmit = (event: Event) => {
    event.preventDefault();
    form.submit().then(onSubmitted);
  };
  const onKeyDown = (event: KeyboardEvent) => {
    if (event.isComposing) return;
    if (event.key === "Escape" && confirmDiscard()) onCancel();
    if (event.key !== "Enter") return;
    // The Enter that opened the form must not also submit it.
    if (event.repeat && !(event.target instanceof HTMLTextAreaElement)) event.preventDefault();
    else if (event.ctrlKey || event.metaKey) {
      event.preventDefault();
      ref.current!.requestSubmit();
    }
  };
  return (
    <form class="editor" ref={ref} onSubmit={onSubmit} onKeyDown={onKeyDown}>
      {form.purpose === "delete" ? null : <Inputs form={form} />}
      {form.conflict === undefined ? null : <Conflict {...props} />}
      {form.failure === "" ? null : <p class="failure" role="alert">{describeFailure(form)}</p>}
      {form.purpose === "delete" ? <DeleteActions {...props} /> : <SaveActions {...props} />}
    </form>
  );
}

function describeFailure({ failure, mayHaveWritten, purpose }: KeyForm): string {
  if (!mayHaveWritten) return failure;
  const noun = purpose === "delete" ? "deletion" : "save";
  return `${failure.replace(/\.$/, "")}. Your ${noun} may have been applied. ` +
    "Submit it again to find out: it is not applied twice.";
}

function Inputs({ form }: { form: KeyForm }) {
  const { key, value, contentType, ttl } = form.fields;
  const isNew = form.purpose === "create";
  const bind = (name: "key" | "contentType" | "ttl") => (event: Event) =>
    form.set({ [name]: (event.target as HTMLInputElement).value });
  const onValueInput = (event: Event) => {
    const area = event.target as HTMLTextAreaElement;
    form.set({ value: applyEdit(form.fields.value, area.value, area.selectionEnd) });
  };
  // The form closes after a write, so text that is typed during it would be lost.
  const common = { readOnly: form.isBusy, spellcheck: false, autocomplete: "off" };
  return (
    <div>
      {isNew && (
        <input
          {...common}
          class="key"
          placeholder="Key"
          aria-label="Key"
          required
          autofocus
          value={key}
          onInput={bind("key")}
        />
      )}
      <textarea
        {...common}
        aria-label="Value"
        autofocus={!isNew}
        value={value.displayed}
        onInput={onValueInput}
      />
      <div class="fields">
        <label>
          Type
          {isNew
            ? (
              <select value={contentType} disabled={form.isBusy} onChange={bind("contentType")}>
                {NEW_KEY_TYPES.map((type) => <option key={type} value={type}>{type}</option>)}
              </select>
            )
            : <span>{contentType}</span>}
        </label>
        <label>
          TTL in seconds
          <input
            {...common}
            inputmode="decimal"
            placeholder="none"
            value={ttl}
            onInput={bind("ttl")}
          />
        </label>
      </div>
    </div>
  );
}

function SaveActions({ form, follower, onCancel }: Props) {
  const current = follower?.shown?.record.revision ?? 0;
  const isOvertaken = current > form.revision && form.conflict === undefined && !form.isBusy &&
    !form.mayHaveWritten;
  return (
    <div class="actions">
      {isOvertaken && <span class="notice">Changed concurrently, now at revision {current}.</span>}
      <button type="button" onClick={onCancel}>Cancel</button>
      <button type="submit" class="primary" aria-disabled={String(form.isBusy)}>
        {form.revision === 0 ? "Create" : `Save on top of revision ${form.revision}`}
      </button>
    </div>
  );
}

function DeleteActions({ form, onCancel }: Props) {
  return (
    <div class="actions">
      <span>Delete it at revision {form.revision}? This cannot be undone.</span>
      <button type="button" onClick={onCancel}>Keep it</button>
      <button type="submit" class="danger" autofocus aria-disabled={String(form.isBusy)}>
        Delete
      </button>
    </div>
  );
}

function describeConflict({ form: { revision, conflict, mayHaveWritten }, follower }: Props) {
  if (revision === 0) return `The key already exists at revision ${conflict}.`;
  if (conflict === 0) return `The key ${follower?.fate ?? "no longer exists"}.`;
  return `${mayHaveWritten ? "The key has changed" : "Another client changed the key"} ` +
    `from revision ${revision} to ${conflict}.`;
}

function Conflict(props: Props) {
  const { form, onShowCurrent, onSubmitted } = props;
  const isEdit = form.purpose !== "delete";
  const isGone = form.conflict === 0;
  return (
    <div class="conflict" role="alert">
      <p>
        <b>{describeConflict(props)}</b> {form.mayHaveWritten
          ? "Your earlier attempt got no response, and may have been applied."
          : "Nothing was written."}
        {isEdit && !isGone && " Discard your edit to see the current value, or overwrite it?"}
      </p>
      <div class="actions">
        {!isGone && <button type="button" onClick={onShowCurrent}>Show current value</button>}
        {isEdit && (
          <button type="button" onClick={() => form.overwrite().then(onSubmitted)}>
            {isGone ? "Recreate with my value" : `Overwrite revision ${form.conflict}`}
          </button>
        )}
      </div>
    </div>
  );
}
