// Small WebAssembly modules between Lua and JavaScript. JavaScript Promise Integration (JSPI) can
// suspend a stack only if it has no JavaScript frames. These modules therefore suspend after a
// callback has returned, call wrapped C functions themselves, and catch `longjmp` themselves.
//
// The binary format is defined at https://webassembly.github.io/spec/core/binary/.

/** The parts of JSPI and of exception handling that TypeScript does not declare. */
export const JSPI = WebAssembly as unknown as {
  readonly Suspending: new (wait: () => Promise<unknown>) => WebAssembly.ImportValue;
  promising(run: (...values: number[]) => number): (...values: number[]) => Promise<number>;
  readonly JSTag: WebAssembly.ImportValue;
};

/** Callback result that makes the adapter suspend the stack. */
export const SUSPEND = -1;
/** Callback result that makes the adapter call the wrapped C function. */
export const CALL_ORIGINAL = -2;

const enum Type {
  I32 = 0x7f,
  FunctionReference = 0x70,
  ExternalReference = 0x6f,
  Function = 0x60,
  Empty = 0x40,
}

const enum Op {
  Block = 0x02,
  Loop = 0x03,
  If = 0x04,
  End = 0x0b,
  Br = 0x0c,
  Return = 0x0f,
  Call = 0x10,
  CallIndirect = 0x11,
  TryTable = 0x1f,
  LocalGet = 0x20,
  LocalSet = 0x21,
  TableSet = 0x26,
  I32Const = 0x41,
  I32Eq = 0x46,
}

const enum Section {
  Type = 1,
  Import = 2,
  Function = 3,
  Table = 4,
  Export = 7,
  Code = 10,
}

const enum Kind {
  Function = 0,
  Tag = 4,
}

/** Prefixes fewer than 128 bytes with their count. */
function sized(bytes: readonly number[]): number[] {
  return [bytes.length, ...bytes];
}

function section(id: Section, ...items: (readonly number[])[]): number[] {
  return [id, ...sized([items.length, ...items.flat()])];
}

function functionType(parameters: readonly Type[], results: readonly Type[]): number[] {
  return [Type.Function, ...sized(parameters), ...sized(results)];
}

function encodeName(name: string): number[] {
  return sized(Array.from(name, (letter) => letter.charCodeAt(0)));
}

function importFromHost(name: string, ...description: number[]): number[] {
  return [...encodeName("host"), ...encodeName(name), ...description];
}

function exportAsRun(functionIndex: number): number[] {
  return section(Section.Export, [...encodeName("run"), Kind.Function, functionIndex]);
}

function compile(...sections: number[][]): WebAssembly.Module {
  return new WebAssembly.Module(
    Uint8Array.from([0x00, 0x61, 0x73, 0x6d, 1, 0, 0, 0, ...sections.flat()]),
  );
}

/**
 * Builds a module that exports this function:
 *
 *     run(...values) {
 *       let result = callback(...values);
 *       while (result === SUSPEND) { wait(); result = resume(); }
 *       if (result === CALL_ORIGINAL) return original(...values);
 *       return result;
 *     }
 */
function buildAdapter(parameters: readonly Type[]): WebAssembly.Module {
  const [callback, wait, resume, original, run] = [0, 1, 2, 3, 4];
  const result = parameters.length;
  const values = parameters.flatMap((_, i) => [Op.LocalGet, i]);
  const ifResultIs = (value: number, ...code: number[]) => [
    ...[Op.LocalGet, result, Op.I32Const, value & 0x7f, Op.I32Eq],
    ...[Op.If, Type.Empty, ...code, Op.End],
  ];
  return compile(
    section(
      Section.Type,
      functionType(parameters, [Type.I32]),
      functionType([], []),
      functionType([], [Type.I32]),
    ),
    section(
      Section.Import,
      importFromHost("callback", Kind.Function, 0),
      importFromHost("wait", Kind.Function, 1),
      importFromHost("resume", Kind.Function, 2),
      importFromHost("original", Kind.Function, 0),
    ),
    section(Section.Function, [0]),
    exportAsRun(run),
    section(
      Section.Code,
      sized([
        ...[1, 1, Type.I32], // one local
        ...[...values, Op.Call, callback, Op.LocalSet, result],
        ...[Op.Loop, Type.Empty],
        ...ifResultIs(SUSPEND, Op.Call, wait, Op.Call, resume, Op.LocalSet, result, Op.Br, 1),
        Op.End,
        ...ifResultIs(CALL_ORIGINAL, ...values, Op.Call, original, Op.Return),
        ...[Op.LocalGet, result, Op.End],
      ]),
    ),
  );
}

export const FUNCTION_ADAPTER = buildAdapter([Type.I32]);
export const REFUEL_ADAPTER = buildAdapter([]);

/**
 * A module that exports this function:
 *
 *     run(index, a, b) {
 *       const stack = save();
 *       try { find(index)(a, b); } catch (error) { unwind(error, stack); }
 *     }
 */
export const PROTECTED_CALL = compile(
  section(
    Section.Type,
    functionType([Type.I32, Type.I32, Type.I32], []),
    functionType([], [Type.I32]),
    functionType([Type.I32], [Type.FunctionReference]),
    functionType([Type.ExternalReference, Type.I32], []),
    functionType([Type.ExternalReference], []),
    functionType([Type.I32, Type.I32], []),
  ),
  section(
    Section.Import,
    importFromHost("save", Kind.Function, 1),
    importFromHost("find", Kind.Function, 2),
    importFromHost("unwind", Kind.Function, 3),
    importFromHost("tag", Kind.Tag, 0, 4),
  ),
  section(Section.Function, [0]),
  section(Section.Table, [Type.FunctionReference, 0, 1]),
  exportAsRun(3),
  section(
    Section.Code,
    sized([
      ...[1, 1, Type.I32], // one local
      ...[Op.Call, 0, Op.LocalSet, 3],
      ...[Op.I32Const, 0, Op.LocalGet, 0, Op.Call, 1, Op.TableSet, 0],
      ...[Op.Block, Type.ExternalReference],
      ...[Op.TryTable, Type.Empty, 1, 0, 0, 0], // catches tag 0 at the end of the block
      ...[Op.LocalGet, 1, Op.LocalGet, 2, Op.I32Const, 0, Op.CallIndirect, 5, 0],
      ...[Op.End, Op.Return, Op.End],
      ...[Op.LocalGet, 3, Op.Call, 2, Op.End],
    ]),
  ),
);
