/// <reference lib="dom" />
// Asks before an unsaved edit is discarded. The page has at most one form that edits a key.

interface Edit {
  isUnsaved(): boolean;
  discard(): void;
}

let open: Edit | undefined;

/** Protects an edit until the returned function is called. */
export function protectEdit(edit: Edit): () => void {
  open = edit;
  return () => {
    if (open === edit) open = undefined;
  };
}

export function hasUnsavedEdit(): boolean {
  return open?.isUnsaved() ?? false;
}

/** Discards an unsaved edit if the user agrees. Returns false if the user wants to keep it. */
export function confirmDiscard(): boolean {
  if (!hasUnsavedEdit()) return true;
  if (!confirm("Discard your unsaved edit?")) return false;
  open!.discard();
  open = undefined;
  return true;
}

/** Asks before a link, a reload or the history leaves an edit. Call it before the first render. */
export function guardNavigation(): void {
  addEventListener("beforeunload", (event) => hasUnsavedEdit() && event.preventDefault());
  addEventListener("hashchange", (event) => {
    if (confirmDiscard()) return;
    event.stopImmediatePropagation();
    history.pushState(null, "", event.oldURL);
  });
}
