// Lua source of the script sandbox. It exposes Redis's libraries as read-only tables and forbids
// global variables. It runs once per Lua state, before any script.

import { REDIS_VERSION } from "../version.ts";
import { LIBRARY_PRELUDE } from "./library_prelude.ts";

const VERSION_NUMBER = REDIS_VERSION.split(".").reduce((sum, part) => sum * 256 + Number(part), 0);

/** The field that marks the metatable of a read-only table, for C functions that bypass it. */
export const READ_ONLY_MARK = "__sandboxed";
export const READ_ONLY_ERROR = "Attempt to modify a readonly table";

export const PRELUDE = `
local commands, cjson, cmsgpack, bit, struct = ...
local error, rawset, setmetatable, type, tostring = error, rawset, setmetatable, type, tostring
local loadstring, collectgarbage = loadstring, collectgarbage
local protected = {}

local function readonly()
  error("${READ_ONLY_ERROR}", 2)
end

-- Returns the metatable of a read-only table.
local function guard(content)
  return {__index = content, __newindex = readonly, __metatable = false, ${READ_ONLY_MARK} = true}
end

local function protect(content)
  local table = setmetatable({}, guard(content))
  protected[table] = true
  return table
end

-- Errors start with a code. ERR is the default.
local function coded(text)
  text = text:gsub("^%-", "", 1)
  return text:find(" ", 1, true) and text or "ERR " .. text
end

local function message(field)
  return function(text, ...)
    if type(text) ~= "string" or select("#", ...) > 0 then
      return {err = "ERR wrong number or type of arguments"}
    end
    return {[field] = field == "err" and coded(text) or text}
  end
end

-- Reject bytecode, because Lua does not verify it.
local function compile(text, name)
  if type(text) == "string" and text:byte(1) == 27 then
    return nil, "attempt to load a compiled chunk"
  end
  return loadstring(text, name)
end

-- pcall returns a command's error as a string.
local function caught(succeeded, ...)
  local first = ...
  if not succeeded and type(first) == "table" and type(first.err) == "string" then
    return false, first.err
  end
  return succeeded, ...
end
local pcall = pcall

local names = {
  redis = {
    call = commands.call,
    pcall = commands.pcall,
    sha1hex = commands.sha1hex,
    log = commands.log,
    setresp = commands.setresp,
    error_reply = message("err"),
    status_reply = message("ok"),
    replicate_commands = function() return true end,
    set_repl = function() end,
    breakpoint = function() return false end,
    debug = function() end,
    LOG_DEBUG = 0, LOG_VERBOSE = 1, LOG_NOTICE = 2, LOG_WARNING = 3,
    REPL_NONE = 0, REPL_SLAVE = 1, REPL_REPLICA = 1, REPL_AOF = 2, REPL_ALL = 3,
    REDIS_VERSION = "${REDIS_VERSION}", REDIS_VERSION_NUM = ${VERSION_NUMBER},
  },
  cjson = cjson, cmsgpack = cmsgpack, bit = bit, struct = struct,
  string = string, table = table, math = math,
  assert = assert, error = error, getmetatable = getmetatable, ipairs = ipairs, next = next,
  pairs = pairs, rawequal = rawequal, rawget = rawget, select = select,
  setmetatable = setmetatable, tonumber = tonumber, tostring = tostring, type = type,
  unpack = unpack, xpcall = xpcall, _VERSION = _VERSION,
  pcall = function(...) return caught(pcall(...)) end,
  loadstring = compile,
  load = function(next_piece, name)
    local pieces = {}
    for piece in next_piece do
      if piece == "" then break end
      pieces[#pieces + 1] = piece
    end
    return compile(table.concat(pieces), name or "=(load)")
  end,
  rawset = function(table, key, value)
    if protected[table] then readonly() end
    return rawset(table, key, value)
  end,
  collectgarbage = function(option)
    return option == "count" and collectgarbage("count") or 0
  end,
}
names.string.dump = nil
getmetatable("").__metatable = false
for name, value in pairs(names) do
  if type(value) == "table" then names[name] = protect(value) end
end

local function forbid_missing(content)
  return setmetatable(content, {__index = function(_, name)
    error("Script attempted to access nonexistent global variable '" .. tostring(name) .. "'", 2)
  end})
end
${LIBRARY_PRELUDE}
local globals = _G
names._G = globals
forbid_missing(names)
for name in pairs(globals) do globals[name] = nil end
setmetatable(globals, guard(names))
protected[globals] = true
return run_function, list_functions
`;
