/**
 * Moves the settings of a session out of the shared backend and back into it.
 */
import type { Backend } from "./Backend.js"

/** Values by name, in the order in which they must be applied. */
export type Settings = ReadonlyMap<string, string>

const literal = (value: string): string => `'${value.replaceAll("'", "''")}'`

/** `pg_settings` lists neither the role nor custom settings, so the caller must name the custom ones that may exist. */
export const readSettings = (backend: Backend, customNames: Iterable<string>): Settings => {
  const rows = backend.rows(`select name, current_setting(name, true), is_listed from (
    select name, true as is_listed from pg_settings where source = 'session'
    union select unnest(array[${["role", ...customNames].map(literal)}]), false) as names order by name = 'role', name`)
  const isSet = ([name, value, isListed]: (typeof rows)[number]) =>
    isListed === "t" || (value !== null && value !== (name === "role" ? "none" : ""))
  return new Map(rows.filter(isSet).map(([name, value]) => [name as string, value as string]))
}

export const applySettings = (backend: Backend, settings: Settings): void => {
  backend.query("reset role; reset all")
  for (const [name, value] of settings) backend.query(`select set_config(${literal(name)}, ${literal(value)}, false)`)
}
