/**
 * An error of SQLite, with the name that SQLite has for its code.
 */
import * as Predicate from "effect/Predicate"
import { isSqlError } from "effect/sql/SqlError"

/** `SQLITE_IOERR_SHORT_READ`: the file ends within a page. */
const shortRead = 522

/** `SQLITE_IOERR_WRITE` and `SQLITE_IOERR_SHMSIZE`. SQLite reports an exceeded quota with these, and not as a full disk. */
const writeCodes = [778, 4874]

const nameByCode: { readonly [code: number]: string } = {
  1: "SQLITE_ERROR",
  5: "SQLITE_BUSY",
  6: "SQLITE_LOCKED",
  7: "SQLITE_NOMEM",
  8: "SQLITE_READONLY",
  10: "SQLITE_IOERR",
  11: "SQLITE_CORRUPT",
  13: "SQLITE_FULL",
  14: "SQLITE_CANTOPEN",
  19: "SQLITE_CONSTRAINT",
  21: "SQLITE_MISUSE",
  26: "SQLITE_NOTADB",
  [shortRead]: "SQLITE_IOERR_SHORT_READ"
}

/** Of an extended code that has no name here, the name of its kind. */
export const nameOfCode = (code: number): string => nameByCode[code] ?? nameByCode[code & 0xff] ?? `SQLITE_${code}`

export class SqliteError extends Error {
  override readonly name = "SqliteError"

  constructor(
    message: string,
    readonly code: string,
    options?: ErrorOptions
  ) {
    super(message, options)
  }

  /** Names an error that `node:sqlite` threw, and returns any other error unchanged. `hasRoom` is called only after a failed write. */
  static from(cause: unknown, hasRoom: () => boolean = () => true): unknown {
    if (!Predicate.isError(cause)) return cause
    const named = (code: string) => new SqliteError(cause.message, code, { cause })
    // Node refuses to read an integer beyond 2^53. No store writes one, so the file is damaged.
    if ("code" in cause && cause.code === "ERR_OUT_OF_RANGE") return named("SQLITE_CORRUPT")
    if (!("errcode" in cause) || typeof cause.errcode !== "number") return cause
    return named(writeCodes.includes(cause.errcode) && !hasRoom() ? "SQLITE_FULL" : nameOfCode(cause.errcode))
  }
}

/** The error that a `SqlError` wraps. Any other error is returned unchanged. */
export const unwrapSqlError = (error: unknown): unknown => (isSqlError(error) ? error.reason.cause : error)

/** The name of SQLite's code, as in `SQLITE_FULL`, also through a `SqlError`. undefined if the error is not one of SQLite. */
export const sqliteCodeOf = (error: unknown): string | undefined => {
  const cause = unwrapSqlError(error)
  return cause instanceof SqliteError ? cause.code : undefined
}
