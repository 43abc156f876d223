// Checks how values are located in JSON source.

import { assertEquals, assertThrows } from "@std/assert";
import {
  elementSlices,
  fieldSlices,
  fieldSource,
  recordSlices,
  skipString,
  skipValue,
} from "../../../src/client/encoding/json_slices.ts";

const elements = (text, at) =>
  elementSlices(text, at).map(({ start, end }) => text.slice(start, end));

Deno.test("a string ends at the first quote after an even number of backslashes", () => {
  for (const value of ["", "a", '"', "\\", '\\"', "\\\\"]) {
    const text = JSON.stringify(value);
    assertEquals(skipString(`[${text},"b"]`, 1), 1 + text.length, text);
  }
  for (const text of ['"a', '"a\\"']) {
    assertThrows(() => skipString(text, 0), TypeError, "unterminated string");
  }
});

Deno.test("a string, array or object ends at its closing character", () => {
  for (const value of ['"a,]}"', "[]", "{}", '[1,[2,"]"],{"a":"}"},3]', '{"a":{},"b":[]}']) {
    assertEquals(skipValue(`${value} ,1`, 0), value.length, value);
  }
});

Deno.test("a field's source keeps its whitespace, and the last duplicate wins", () => {
  const text = ' {\t"a" : [1] ,\r\n"\\u0062":2,"c":1,"c": "x" }';
  const sources = ["a", "b", "c", "d"].map((name) => fieldSource(text, name));
  assertEquals(sources, [" [1] ", "2", ' "x" ', undefined]);
});

Deno.test("a nested object or array is read only up to its own end", () => {
  const text = '[{"a":1},"b",{ },[2,[3]],[ ],4]';
  assertEquals([[...fieldSlices(text, 1).keys()], fieldSlices(text, 13).size], [["a"], 0]);
  assertEquals([elements(text, 17), elements(text, 25)], [["2", "[3]"], []]);
  assertEquals(fieldSource('{"o":{"a":1},"a":2}', "a", 5), "1");
});

Deno.test("elements are found between any whitespace, and a truncated array ends", () => {
  assertEquals(elements(' [ "a" ,\n{} , [1] ] '), ['"a"', "{}", "[1]"]);
  assertEquals(elements("[1,2"), ["1", "2"]);
});

Deno.test("a page's records and their values are found, whatever the values contain", () => {
  const records = [
    ['{"key":"value","value": {"value":"]}\\\\"} ,"values":1}', ' {"value":"]}\\\\"} '],
    ['{ "key":"\\"value\\":2" }', undefined],
    ['{"value":12}', "12"],
  ];
  const text = `{"keys":[ ${records.map(([record]) => record).join(" , ")} ],"value":0}`;
  const cut = (slice) => slice && text.slice(slice.start, slice.end);
  assertEquals(recordSlices(text, 8).map((slice) => [cut(slice), cut(slice.value)]), records);
  assertEquals(recordSlices("[]", 0), []);
});
