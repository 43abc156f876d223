/** @jsxRuntime automatic */
/** @jsxImportSource hono/jsx/dom */
/// <reference lib="dom" />
// A table with one row per node: its name, its state and columns of figures.

import type { Child } from "hono/jsx";

export interface NodeState {
  readonly tone: "good" | "bad" | "change" | "plain";
  readonly words: string;
}

export interface Column<T> {
  readonly name: string;
  readonly text: (data: T) => string;
  readonly isBad?: (data: T) => boolean;
}

export interface NodeRow<T> {
  readonly nodeId: string;
  readonly heading: Child;
  readonly state: NodeState;
  readonly data: T;
  readonly className?: string;
}

/** Formats a value, or returns a dash if it is missing. */
export function orDash<T>(value: T | undefined, text: (value: T) => string): string {
  return value === undefined ? "–" : text(value);
}

export function NodeTable<T>(
  { heading = "Node", columns, rows }: {
    heading?: string;
    columns: readonly Column<T>[];
    rows: readonly NodeRow<T>[];
  },
) {
  return (
    <table class="members">
      <thead>
        <tr>
          <th scope="col">{heading}</th>
          <th scope="col">State</th>
          {columns.map(({ name }) => <th key={name} scope="col" class="num">{name}</th>)}
        </tr>
      </thead>
      <tbody>
        {rows.map(({ nodeId, heading, state, data, className }) => (
          <tr key={nodeId} class={className}>
            <th scope="row">{heading}</th>
            <td data-name="State">
              <span class={`state ${state.tone}`}>
                <i />
                {state.words}
              </span>
            </td>
            {columns.map(({ name, text, isBad }) => (
              <td key={name} data-name={name} class={`num${isBad?.(data) ? " bad" : ""}`}>
                {text(data)}
              </td>
            ))}
          </tr>
        ))}
      </tbody>
    </table>
  );
}
