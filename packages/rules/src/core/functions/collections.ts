/**
 * Functions of arrays and maps. Positions begin at 1; a key with dots is a path.
 */
import { LogicalValue } from "@effectmq/registry/logical/LogicalValue"
import { type Builtins, builtin, type Frame, unary } from "../Frame.js"
import { asArray, asInteger, asMap, asText, equals, getField, unwrapped, withPath } from "../Values.js"

const entriesOf = (map: unknown, frame: Frame) => {
  const entries = Object.entries(asMap(map))
  frame.charge(entries.length)
  return entries
}

const pathOf = (key: unknown, frame: Frame): ReadonlyArray<string> => {
  frame.charge(asText(key).length >> 1)
  return asText(key).split(".")
}

const keysOf = (key: unknown): ReadonlyArray<string> => (Array.isArray(key) ? key.map(asText) : [asText(key)])

const memberAt = (path: ReadonlyArray<string>, map: unknown): unknown =>
  path.reduce<unknown>(getField, map instanceof LogicalValue ? map : asMap(map))

export const collectionFunctions: Builtins = {
  nth: builtin(2, 2, ([position, items]) => asArray(items)[asInteger(position) - 1]),
  length: unary((items) => asArray(items).length),
  first: unary((items) => asArray(items)[0]),
  last: unary((items) => asArray(items).at(-1)),
  sublist: builtin(2, 3, (values) => {
    const [start, length, items] = values.length === 2 ? [1, ...values] : values
    const from = Math.max(0, asInteger(start) - 1)
    return asArray(items).slice(from, from + Math.max(0, asInteger(length)))
  }),
  contains: builtin(2, 2, ([value, items], frame) => asArray(items).some((item) => equals(value, item, frame))),
  is_empty: unary((given, frame) => {
    const value = unwrapped(given)
    return (Array.isArray(value) || value === "" ? value : entriesOf(given, frame)).length === 0
  }),
  map: unary(asMap),
  map_new: builtin(0, 0, () => ({})),
  map_get: builtin(2, 3, ([key, map, otherwise], frame) => {
    const found = memberAt(pathOf(key, frame), map)
    return found === undefined ? otherwise : found
  }),
  map_put: builtin(3, 3, ([key, value, map], frame) => withPath(asMap(map), pathOf(key, frame), value, frame)),
  mget: builtin(2, 3, ([key, map, otherwise]) => {
    const found = memberAt(keysOf(key), map)
    return found === undefined ? otherwise : found
  }),
  mput: builtin(3, 3, ([key, value, map], frame) => withPath(asMap(map), keysOf(key), value, frame)),
  map_keys: unary((map, frame) => entriesOf(map, frame).map(([key]) => key)),
  map_values: unary((map, frame) => entriesOf(map, frame).map(([, value]) => value)),
  map_size: unary((map, frame) => entriesOf(map, frame).length),
  map_to_entries: unary((map, frame) => entriesOf(map, frame).map(([key, value]) => ({ key, value })))
}
