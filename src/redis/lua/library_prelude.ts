// Lua source that runs function libraries. It is a part of `prelude.ts`, whose local variables it
// uses, and defines `run_function` and `list_functions`.
//
// A library's code runs anew for every call, with only the registration API. Its variables therefore
// carry nothing from one call, attempt or token to the next, and every node computes the same.

import { REDIS_LIBRARIES_SIZE_BYTES_MAX } from "../../base/limits.ts";

/** The flags of a function, in the order in which FUNCTION LIST shows them. */
export const SCRIPT_FLAGS: readonly string[] = [
  "no-writes",
  "allow-oom",
  "allow-stale",
  "no-cluster",
  "allow-cross-slot-keys",
];

export const LIBRARY_PRELUDE = `
local ipairs, next, select, setfenv = ipairs, next, select, setfenv
local known_flags = {${SCRIPT_FLAGS.map((flag) => `["${flag}"] = true`).join()}}
-- The functions by lowercase name, and in order. Both are nil unless a library's code is running.
local by_name, in_order
-- The name of the function that is being called. It is nil while a library is loaded.
local wanted

local function reject(text)
  error({err = "ERR " .. text})
end

local function to_text(value)
  return (type(value) == "string" or type(value) == "number") and tostring(value) or nil
end

local function read_flags(given)
  if type(given) ~= "table" then
    reject("flags argument to redis.register_function must be a table representing function flags")
  end
  local flags = {}
  for i, flag in ipairs(given) do
    flags[i] = type(flag) == "string" and flag:lower()
    if not known_flags[flags[i]] then reject("unknown flag given") end
  end
  return flags
end

local function read_named(given)
  if type(given) ~= "table" then
    reject("calling redis.register_function with a single argument is only applicable to " ..
      "Lua table (representing named arguments).")
  end
  local own = {}
  for key, value in next, given do
    key = to_text(key) or reject("named argument key given to redis.register_function is not a string")
    key = key:lower()
    if key == "function_name" or key == "description" then
      own[key] = to_text(value) or
        reject(key .. " argument given to redis.register_function must be a string")
    elseif key == "callback" then
      own.callback = type(value) == "function" and value or
        reject("callback argument given to redis.register_function must be a function")
    elseif key == "flags" then
      own.flags = read_flags(value)
    else
      reject("unknown argument given to redis.register_function")
    end
  end
  if not own.function_name then reject("redis.register_function must get a function name argument") end
  if not own.callback then reject("redis.register_function must get a callback argument") end
  return own
end

local function read_positional(name, callback)
  name = to_text(name) or reject("first argument to redis.register_function must be a string")
  if type(callback) ~= "function" then
    reject("second argument to redis.register_function must be a function")
  end
  return {function_name = name, callback = callback}
end

local function register_function(...)
  if not by_name then reject("redis.register_function can only be called on FUNCTION LOAD command") end
  -- The load has checked all registrations, so a call skips those of the other functions.
  local given = ...
  if wanted and type(given) == "table" then given = given.function_name end
  if wanted and type(given) == "string" and given ~= wanted then return end
  local count = select("#", ...)
  if count < 1 or count > 2 then reject("wrong number of arguments to redis.register_function") end
  local own = (count == 1 and read_named or read_positional)(...)
  if not own.function_name:find("^[%w_]+$") then
    reject("Library names can only contain letters, numbers, or underscores(_) and must be at " ..
      "least one character long")
  end
  local name = own.function_name:lower()
  if by_name[name] then reject("Function already exists in the library") end
  by_name[name], in_order[#in_order + 1] = own, own
end

local registration = {
  register_function = register_function,
  -- A message is logged when the library is loaded, and not again at each call.
  log = function(...) if not wanted or not by_name then commands.log(...) end end,
}
for _, name in ipairs({
  "LOG_DEBUG", "LOG_VERBOSE", "LOG_NOTICE", "LOG_WARNING", "REDIS_VERSION", "REDIS_VERSION_NUM",
}) do
  registration[name] = names.redis[name]
end
local loading_names = forbid_missing({redis = protect(forbid_missing(registration))})
local library_scope = guard()
local library_globals = setmetatable({}, library_scope)
protected[library_globals] = true

local function register_all(chunk)
  by_name, in_order = {}, {}
  library_scope.__index = loading_names
  setfenv(chunk, library_globals)()
  library_scope.__index = names
  local found, ordered = by_name, in_order
  by_name, in_order = nil, nil
  return found, ordered
end

local function run_function(chunk, name, keys, args)
  wanted = name
  local own = register_all(chunk)[name:lower()] or reject("Function not found")
  return own.callback(keys, args)
end

local function list_functions(chunk)
  wanted = nil
  local _, ordered = register_all(chunk)
  -- Functions can share one string, which would be copied for each of them.
  local size = 0
  for i, own in ipairs(ordered) do
    size = size + #own.function_name + #(own.description or "") + #(own.flags or "")
    if size > ${REDIS_LIBRARIES_SIZE_BYTES_MAX} then
      reject("the names and descriptions exceed the limit of ${REDIS_LIBRARIES_SIZE_BYTES_MAX} " ..
        "bytes; nothing was done")
    end
    ordered[i] = {own.function_name, own.description or false, own.flags or {}}
  end
  return ordered
end
`;
