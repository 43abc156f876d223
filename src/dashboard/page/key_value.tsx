/** @jsxRuntime automatic */
/** @jsxImportSource hono/jsx/dom */
/// <reference lib="dom" />
// Displays a key's value as text, JSON, a table or a hex dump.

import { formatDenoKvValue } from "../../deno_kv_data/v8_value.ts";
import { counted, number } from "../format.ts";
import type { CollectionTable } from "./collection_table.ts";
import { ITEMS_SHOWN, type Shown } from "./read_key.ts";
import { HEX_SHOWN_BYTES, hexDump, prettyJson } from "./values.ts";

export function Value({ shown }: { shown: Shown }) {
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
