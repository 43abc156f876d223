/** @jsxRuntime automatic */
/** @jsxImportSource hono/jsx/dom */
/// <reference lib="dom" />
// Shared components and hooks of the dashboard: sections, dialogs, canvases and live updates.

import type { Child } from "hono/jsx";
import { useEffect, useLayoutEffect, useRef, useState } from "hono/jsx/dom";
import type { Live } from "./live.ts";

/** Returns a function that re-renders the component, for a model that changes in place. */
export function useRedraw(): () => void {
  const [, setCount] = useState(0);
  return () => setCount((count: number) => count + 1);
}

/**
 * Returns the reference for a form. When the form appears, it scrolls into view, and its element
 * with `autofocus` gets the focus. Browsers honour that attribute only once per page.
 */
export function useAutofocus<T extends HTMLElement>(): { current: T | null } {
  const ref = useRef<T>(null);
  const focus = () => {
    const field = ref.current?.querySelector<HTMLElement>("[autofocus]");
    if (field instanceof HTMLTextAreaElement) field.selectionStart = field.value.length;
    ref.current?.scrollIntoView({ block: "nearest" });
    field?.focus();
  };
  // A layout effect runs before its element is in the document, and an effect after a keystroke.
  useLayoutEffect(() => queueMicrotask(focus), []);
  return ref;
}

/** Re-renders the component whenever the store changes. */
export function useLive(live: Live): void {
  const redraw = useRedraw();
  useEffect(() => {
    let requested = false;
    return live.subscribe(() => {
      if (requested) return;
      requested = true;
      // `requestAnimationFrame` does not run in a background tab, whose title must still update.
      queueMicrotask(() => {
        requested = false;
        redraw();
      });
    });
  }, []);
}

/** Calls `draw` after each render and whenever the parent's size or the colour theme changes. */
export function useCanvas(
  draw: (canvas: HTMLCanvasElement, width: number) => void,
): { current: HTMLCanvasElement | null } {
  const ref = useRef<HTMLCanvasElement>(null);
  const latest = useRef(draw);
  latest.current = draw;
  // Effects and observers can run after the canvas has been removed.
  const again = () => {
    const canvas = ref.current;
    if (canvas?.parentElement) latest.current!(canvas, canvas.parentElement.clientWidth);
  };
  useEffect(again);
  useEffect(() => {
    const parent = ref.current?.parentElement;
    if (!parent) return;
    const observer = new ResizeObserver(again);
    observer.observe(parent);
    const stop = onColours(again);
    return () => {
      observer.disconnect();
      stop();
    };
  }, []);
  return ref;
}

/** Calls `listener` when the colour theme changes. Returns an unsubscribe function. */
export function onColours(listener: () => void): () => void {
  const media = matchMedia("(prefers-color-scheme: dark)");
  media.addEventListener("change", listener);
  addEventListener("pontoon-colours", listener);
  return () => {
    media.removeEventListener("change", listener);
    removeEventListener("pontoon-colours", listener);
  };
}

/** Returns the value of a CSS colour variable. */
export function colour(name: string): string {
  return getComputedStyle(document.documentElement).getPropertyValue(`--${name}`).trim();
}

/** Sizes a canvas for the device pixel ratio and returns its scaled, cleared context. */
export function prepare(
  canvas: HTMLCanvasElement,
  width: number,
  height: number,
): CanvasRenderingContext2D {
  const density = devicePixelRatio || 1;
  canvas.width = Math.round(width * density);
  canvas.height = Math.round(height * density);
  canvas.style.width = `${width}px`;
  canvas.style.height = `${height}px`;
  const context = canvas.getContext("2d")!;
  context.scale(density, density);
  context.clearRect(0, 0, width, height);
  return context;
}

export function Section(
  props: { id: string; title: string; note?: Child; side?: Child; children?: Child },
) {
  return (
    <section id={props.id} tabindex={-1} aria-labelledby={`${props.id}-title`}>
      <header class="head">
        <h2 id={`${props.id}-title`}>{props.title}</h2>
        {props.note === undefined ? null : <p class="note">{props.note}</p>}
        {props.side === undefined ? null : <div class="side">{props.side}</div>}
      </header>
      {props.children}
    </section>
  );
}

/**
 * A modal dialog that closes on Escape, a backdrop click or its close button. The browser then
 * returns the focus to the control that opened it. If its owner removes it after an action, the
 * focus goes to the section, because the action may remove that control too.
 */
export function Dialog(
  props: { title: string; wide?: boolean; onClose: () => void; children?: Child },
) {
  const ref = useRef<HTMLDialogElement>(null);
  useEffect(() => {
    const dialog = ref.current;
    if (dialog === null) return;
    const section = dialog.closest("section");
    dialog.showModal();
    const close = () => props.onClose();
    const backdrop = (event: MouseEvent) => {
      if (event.target === dialog) dialog.close();
    };
    dialog.addEventListener("close", close);
    dialog.addEventListener("click", backdrop);
    return () => {
      dialog.removeEventListener("close", close);
      dialog.removeEventListener("click", backdrop);
      if (!dialog.open) return;
      dialog.close();
      section?.focus({ preventScroll: true });
    };
  }, []);
  // A step of the dialog can remove the control that has the focus.
  useEffect(() => {
    const dialog = ref.current;
    if (!dialog?.open || dialog.contains(document.activeElement)) return;
    (dialog.querySelector<HTMLElement>("[autofocus]") ?? dialog).focus();
  });
  return (
    <dialog ref={ref} class={props.wide ? "wide" : ""} aria-label={props.title}>
      <div class="sheet">
        <header class="sheet-head">
          <h3>{props.title}</h3>
          <button
            type="button"
            class="quiet"
            aria-label="Close"
            onClick={() => ref.current?.close()}
          >
            ✕
          </button>
        </header>
        {props.children}
      </div>
    </dialog>
  );
}
