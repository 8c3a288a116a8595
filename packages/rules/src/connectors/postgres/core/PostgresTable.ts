/**
 * Turns records into rows of a PostgreSQL table, and rows into statements.
 *
 * Invariant: SQL text holds only names and types from the server's catalog. Each column's values are one array parameter.
 */
import type { Frame } from "../../../core/Frame.js"
import { type CompositeField, type Holds, holdsOf, plainFieldsOf, postgresValue } from "./postgresValue.js"
import { isJson } from "../../../core/Template.js"
import { type Fields, fail, getField, shown, textOrBytes, toJson, toText, unwrapped, wellFormed } from "../../../core/Values.js"

export interface TableColumn {
  readonly name: string
  /** Name and type as SQL, quoted by the server. */
  readonly sqlName: string
  readonly sqlType: string
  /** The name in `pg_type` of its type, or of its domain's base type. */
  readonly baseType: string
  readonly hasDefault: boolean
  readonly fields?: ReadonlyArray<CompositeField> | null
}

export interface Row {
  /** The positions of the columns that it leaves out, as text, or `deletion`. Rows that have the same text can share a statement. */
  readonly omitted: string
  /** For each other column, an element of an array literal. */
  readonly cells: ReadonlyArray<string>
}

/** How a column's values are sent: as the text of its own type, or as JSON from which the server builds arrays, composites and other types. */
interface SentColumn extends TableColumn {
  readonly isDirect: boolean
  readonly holds: Holds
  readonly plainFields: ReadonlyMap<string, Holds>
}

/** In place of the omitted columns of a row that has only its keys, and deletes the row with those keys. */
const deletion = "deletion"

export const isDeletion = ({ omitted }: Row): boolean => omitted === deletion

/** `convert` only converts the values to the types of the columns. `find` selects a row that has the keys of one of the deletions. */
type Purpose = "write" | "convert" | "find"

const among = (names: string): ReadonlySet<string> => new Set(names.split(" "))
/** These types have no modifier, such as a scale, that could make two different keys equal. */
const directKeyTypes = among("bool int2 int4 int8 text uuid")
const directTypes = among(
  "bool int2 int4 int8 text uuid float4 float8 numeric varchar date timestamp timestamptz json jsonb bytea"
)

const needsCare = /["\\\ud800-\udfff]/

const quoted = (text: string): string => `"${needsCare.test(text) ? wellFormed(text).replace(/["\\]/g, "\\$&") : text}"`

const cellOf = ({ baseType, holds, isDirect, name, plainFields }: SentColumn, given: unknown, frame: Frame): string => {
  if ((unwrapped(given) ?? null) === null) return isDirect ? "NULL" : '"{}"'
  const value = postgresValue(holds, baseType[0] === "_", given, frame, plainFields)
  if (Buffer.isBuffer(value) && textOrBytes(value) === value) fail(`the column ${name} cannot hold binary data`)
  // In a column of text, `2.0` and `2` would be different keys.
  const spelling = holds === "number" || holds === "json" ? "verbatim" : "shortest"
  // PostgreSQL also reads the names of NaN and the infinities, which Avro and Protobuf have.
  if (isDirect && holds !== "json") return typeof value === "number" ? String(value) : quoted(toText(value, frame, spelling))
  // The message's `payload` is text, and is meant as the JSON that it holds. Any other text stays a string.
  const isPayload = holds === "json" && typeof value === "string" && value === frame.input.field("payload") && isJson(value)
  const json = isPayload ? (value as string) : toJson(value, frame, spelling)
  return quoted(isDirect ? json : `{"value":${json}}`)
}

export class PostgresTable {
  private readonly sentColumns: ReadonlyArray<SentColumn>
  private readonly names: ReadonlySet<string>

  /** `sqlName` is the table's, quoted by the server. Throws `RuleError`. */
  constructor(
    private readonly sqlName: string,
    private readonly columns: ReadonlyArray<TableColumn>,
    private readonly upsertKeys: ReadonlyArray<string>
  ) {
    this.names = new Set(columns.map(({ name }) => name))
    this.sentColumns = columns.map((column) => ({
      ...column,
      isDirect: (upsertKeys.includes(column.name) ? directKeyTypes : directTypes).has(column.baseType),
      holds: holdsOf(column.baseType),
      plainFields: plainFieldsOf(column.fields ?? [])
    }))
    this.check(upsertKeys)
  }

  /** Returns this table if it has these columns, and otherwise a new one. Throws `RuleError`. */
  withColumns(columns: ReadonlyArray<TableColumn>): PostgresTable {
    return JSON.stringify(columns) === JSON.stringify(this.columns)
      ? this
      : new PostgresTable(this.sqlName, columns, this.upsertKeys)
  }

  has(column: string): boolean {
    return this.names.has(column)
  }

  /** Throws `RuleError` unless the table has these columns. */
  check(names: ReadonlyArray<string>): void {
    for (const name of names) if (!this.names.has(name)) fail(`the table ${this.sqlName} has no writable column ${shown(name)}`)
  }

  /** A missing value leaves the column's default, and in an upsert its present value. Throws `RuleError`. */
  rowOf(values: Fields, frame: Frame): Row {
    const { sentColumns, upsertKeys } = this
    const cells: Array<string> = []
    let omitted = ""
    let givenCount = 0
    for (let at = 0; at < sentColumns.length; at++) {
      const column = sentColumns[at]
      const value = Object.hasOwn(values, column.name) ? values[column.name] : undefined
      if (value !== undefined) givenCount++
      if (value === undefined && (upsertKeys.length > 0 || column.hasDefault)) omitted += `${at},`
      else cells.push(cellOf(column, value, frame))
    }
    const names = Object.keys(values)
    if (names.length > givenCount) this.check(names)
    for (const key of upsertKeys) if ((unwrapped(getField(values, key)) ?? null) === null) fail(`the key ${key} has no value`)
    return givenCount === 0 ? fail("the record has a value for no column") : { omitted, cells }
  }

  /** Throws `RuleError`. */
  deletionOf(keys: Fields, frame: Frame): Row {
    return { omitted: deletion, cells: this.rowOf(keys, frame).cells }
  }

  /** The query for rows that can share a statement. */
  queryOf(rows: ReadonlyArray<Row>, purpose: Purpose = "write"): { readonly text: string; readonly values: Array<string> } {
    const values = rows[0].cells.map((_, at) => `{${rows.map(({ cells }) => cells[at]).join()}}`)
    return { text: this.statementOf(rows[0].omitted, purpose), values }
  }

  private statementOf(omitted: string, purpose: Purpose): string {
    const omittedPositions = new Set(omitted.split(","))
    const used = this.sentColumns
      .filter(({ name }, at) => (omitted === deletion ? this.upsertKeys.includes(name) : !omittedPositions.has(String(at))))
      .map((column, at) => ({ ...column, at, source: column.isDirect ? `given.c${at}` : `r${at}.value` }))
    const list = (text: (column: (typeof used)[number]) => string, of = used) => of.map(text).join(", ")
    const insert = `INSERT INTO ${this.sqlName} (${list(({ sqlName }) => sqlName)})`
    const sources = list(({ source }) => source)
    // A cast to the column's own type would cut a text that is too long. Assigning the base type refuses it.
    const arrays = list(({ at, baseType, isDirect }) => `$${at + 1}::pg_catalog.${isDirect ? baseType : "json"}[]`)
    const records = used.flatMap(({ at, isDirect, sqlType }) =>
      isDirect ? [] : [`, json_to_record(given.c${at}) AS r${at} (value ${sqlType})`]
    )
    const rows = `unnest(${arrays}) WITH ORDINALITY AS given (${list(({ at }) => `c${at}`)}, ordinality)${records.join("")}`
    if (purpose === "convert") return `SELECT count(*) FROM ${rows}`
    if (omitted === deletion) {
      const matches = used.map(({ source, sqlName }) => `target.${sqlName} = ${source}`)
      if (purpose === "find") return `SELECT FROM ${this.sqlName} AS target, ${rows} WHERE ${matches.join(" AND ")} LIMIT 1`
      return `DELETE FROM ${this.sqlName} AS target USING ${rows} WHERE ${matches.join(" AND ")}`
    }
    if (this.upsertKeys.length === 0) return `${insert} SELECT ${sources} FROM ${rows} ORDER BY ordinality`
    const keys = used.filter(({ name }) => this.upsertKeys.includes(name))
    const others = used.filter((column) => !keys.includes(column))
    const keySources = list(({ source }) => source, keys)
    const change =
      others.length === 0 ? "NOTHING" : `UPDATE SET ${list(({ sqlName }) => `${sqlName} = excluded.${sqlName}`, others)}`
    // A statement may change a row only once, so only the last record of each key is used.
    return `${insert} SELECT DISTINCT ON (${keySources}) ${sources} FROM ${rows} ORDER BY ${keySources}, ordinality DESC
      ON CONFLICT (${list(({ sqlName }) => sqlName, keys)}) DO ${change}`
  }
}
