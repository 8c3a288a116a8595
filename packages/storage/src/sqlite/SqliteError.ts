/**
 * An error of SQLite, with the name that SQLite has for its code.
 */

/** `SQLITE_IOERR_SHORT_READ`: the file ends within a page. */
const shortRead = 522

/** A write failed, or a file could not be made longer: SQLite tells want of space alone from that, and no quota. */
const writeCodes: ReadonlyArray<unknown> = [778, "SQLITE_IOERR_WRITE", 4874, "SQLITE_IOERR_SHMSIZE"]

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

  /** What the driver throws: errors of SQLite have its code as `errcode` or its name as `code`; others, of wrong use, stay what they are. `hasRoom` is asked
   * where it may have been for want of that: a quota ends a write otherwise than a full disk. */
  static from(cause: unknown, hasRoom: () => boolean = () => true): unknown {
    const thrown = cause as { readonly errcode?: unknown; readonly code?: unknown } | undefined
    const code = thrown?.errcode ?? thrown?.code
    if (writeCodes.includes(code) && !hasRoom()) return new SqliteError((cause as Error).message, "SQLITE_FULL", { cause })
    if (typeof code === "string" && code.startsWith("SQLITE_")) {
      const name = code === nameByCode[shortRead] ? code : code.split("_", 2).join("_")
      return new SqliteError((cause as Error).message, name, { cause })
    }
    return typeof code === "number" ? new SqliteError((cause as Error).message, nameOfCode(code), { cause }) : cause
  }
}
