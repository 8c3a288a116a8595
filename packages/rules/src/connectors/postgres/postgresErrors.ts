/**
 * Decides whether an error of PostgreSQL concerns a row. The server's message can quote the row, so a summary has only the SQLSTATE.
 */
import type { OptionsOf } from "@effectmq/schemas/metadata/Connector"
import type pg from "pg"
import type { PostgresTable } from "./core/PostgresTable.js"
import { Outage, Refusal } from "../../Connector.js"
import type { TableAccess } from "./postgresAccess.js"

/** Case not found, cardinality, data, constraints, triggered changes, check options, size limits, and the errors of PL/pgSQL. */
const aboutRow = /^(20|21|22|23|27|44|54|P0)/
/** The connection, the transaction's state, conflicts, resources, locks, cancellation, the system, and corruption. */
const aboutServer = /^(08|25|40|53|55|57|58|XX00[12])/
/** Unsupported features, roles and logins, missing databases and schemas, and access rules. */
const aboutSetup = /^(0A|0L|0P|28|3D|3F|42)/
/** These functions of the server report with a row's SQLSTATE that a sequence, the transaction ids or the table's blocks are used up. */
const exhaustedRoutines = /^(nextval_internal|GetNew(Transaction|MultiXact)Id|md(zero)?extend)$/

export const keptByPolicy = new Refusal("a tombstone cannot delete its row: no row-level security policy allows it")

const causeByCode: Readonly<Record<string, string>> = {
  "2200H": "a sequence is used up",
  "23502": "a NOT NULL column is not among the connector's columns",
  "25006": "the server is read-only",
  "40P01": "a deadlock",
  "42501": "the user lacks a privilege or a row-level security policy",
  "42703": "a column is missing",
  "42883": "a function or operator is missing",
  "42P01": "a table is missing",
  "42P10": "no unique index matches the upsert keys",
  "53100": "the disk is full",
  "55P03": "another session holds a lock",
  "57014": "a statement timed out or was cancelled",
  "57P01": "the server shuts down or has ended the session"
}

export class StatementTimeout extends Outage {}

export const outageOfError = ({ code = "", message }: pg.DatabaseError): Outage => {
  const summary = `PostgreSQL answered ${code}`
  const Kind = code === "57014" ? StatementTimeout : Outage
  return new Kind(code in causeByCode ? `${summary}: ${causeByCode[code]}` : summary, 0, `${summary}: ${message}`)
}

export interface Inquiry {
  readonly options: OptionsOf<"postgres">
  readonly table: Pick<PostgresTable, "has">
  access(): Promise<TableAccess>
  /** Lets the server convert the same values without writing them, and returns its error. */
  convert(): Promise<pg.DatabaseError | undefined>
}

/** Without a policy for one of the statement's commands, row-level security refuses every row. */
const isByPolicy = async ({ routine, where }: pg.DatabaseError, { access, options }: Inquiry): Promise<boolean> => {
  // An error with a context comes from a function, which writes to another table.
  if (routine !== "ExecWithCheckOptions" || where !== undefined) return false
  const { hasRowSecurity, permitted } = await access()
  const commands = options.upsertKeys === undefined ? (["INSERT"] as const) : (["INSERT", "SELECT", "UPDATE"] as const)
  return hasRowSecurity && commands.every((command) => permitted.includes(command))
}

/** No record can fill a `NOT NULL` column that the connector's columns leave out. */
const isUnmapped = async ({ column = "", where }: pg.DatabaseError, { access, options, table }: Inquiry): Promise<boolean> =>
  options.columns !== undefined &&
  where === undefined &&
  !Object.hasOwn(options.columns, column) &&
  table.has(column) &&
  !(await access()).hasTriggers

const isAboutRow = async (error: pg.DatabaseError, inquiry: Inquiry): Promise<boolean> => {
  const { code = "", position, routine = "" } = error
  if (aboutServer.test(code) || exhaustedRoutines.test(routine)) return false
  if (code === "42501") return isByPolicy(error, inquiry)
  if (code === "23502") return !(await isUnmapped(error, inquiry))
  if (aboutRow.test(code)) return true
  // A trigger can raise an SQLSTATE of its own choice.
  if (routine === "exec_stmt_raise") return !aboutSetup.test(code)
  // The input function of a type can report a bad value with any SQLSTATE, such as a syntax error. An error that has a position refers to
  // the text of the statement, which contains no values.
  return position === undefined && (await inquiry.convert())?.code === code
}

/** Returns undefined if the error does not concern a row. */
export const refusalOfError = async (error: pg.DatabaseError, inquiry: Inquiry): Promise<Refusal | undefined> => {
  const summary = `PostgreSQL refused it (${error.code})`
  return (await isAboutRow(error, inquiry)) ? new Refusal(summary, `${summary}: ${error.message}`) : undefined
}

/**
 * Returns why this login can delete no row, although it can write rows. Throws an `Outage` if row-level security hides all rows, because a
 * deletion would then do nothing without an error.
 */
export const refusalToDelete = ({ hasRowSecurity, mayDelete, mayInsert, permitted }: TableAccess): Refusal | undefined => {
  if (hasRowSecurity && !permitted.includes("SELECT")) throw new Outage("no row-level security policy lets the user see a row")
  if (!mayInsert) return undefined
  if (!mayDelete) return new Refusal("a tombstone cannot delete its row: the user lacks the DELETE privilege")
  return hasRowSecurity && !permitted.includes("DELETE") ? keptByPolicy : undefined
}
