/**
 * An SQL statement of a client, and what its text reveals before it runs.
 */
import { shortened } from "../sockets/Described.js"

export interface Statement {
  /** Without comments. */
  readonly sql: string
  readonly values: ReadonlyArray<string | null>
  /** With its parameters, for the trace. */
  readonly description: string
}

const sqlCharactersMax = 400
const quotedOrComment = /('[^']*'|"[^"]*")|--[^\n]*|\/\*.*?\*\//gs

export const statementOf = (sql: string, values: Statement["values"] = []): Statement => {
  const parameters = values.length === 0 ? "" : ` with ${shortened(values.map((value) => value ?? "NULL").join(", "))}`
  const code = sql.replace(quotedOrComment, (_, quoted) => quoted ?? " ")
  return { sql: code, values, description: shortened(code.trim().replace(/\s+/g, " "), sqlCharactersMax) + parameters }
}

export const mayWrite = ({ sql }: Statement): boolean => /(^|[;()])\s*(insert|update|delete|merge|truncate|call)\s/i.test(sql)

/** The backend would wait for a clock or a client that cannot move while it runs. */
export const blocks = ({ sql }: Statement): boolean =>
  /\bpg_sleep(_for|_until)?\s*\(|(^|;)\s*copy\b[^;]*\bfrom\s+stdin\b/i.test(sql)

/** Whether it may change a setting for longer than its transaction. The bodies of functions and of `DO` blocks count too. */
export const mayConfigure = ({ sql }: Statement): boolean =>
  /(^|[;$']|\b(begin|then|else|loop)\s)\s*(set\s+(?!local\b|transaction\b|constraints\b)|reset\s|discard\s)|\bset_config\s*\(/i.test(
    sql
  )

export const createsRoutine = ({ sql }: Statement): boolean => /\bcreate\s+(or\s+replace\s+)?(function|procedure)\s/i.test(sql)

/** The words that could be names of custom settings, such as `app.tenant`. */
export const dottedNamesOf = ({ sql, values }: Statement): ReadonlyArray<string> =>
  [sql, ...values]
    .join(" ")
    .toLowerCase()
    .split(/[^\w.]+/)
    .filter((word) => word.includes("."))
