/**
 * Decides whether an error of PostgreSQL concerns a row. The server's message can quote the row, so a summary has only the SQLSTATE.
 */
import type pg from "pg"
import { Outage, Refusal } from "../Connector.js"

/** Case not found, cardinality, data, constraints, triggered changes, check options, size limits, and the errors of PL/pgSQL. */
const aboutRow = /^(20|21|22|23|27|44|54|P0)/
/** The connection, the transaction's state, conflicts, resources, locks, cancellation, the system, and corruption. */
const aboutServer = /^(08|25|40|53|55|57|58|XX00[12])/
/** The server's functions that report a violated row-level security policy, and a trigger's RAISE with an SQLSTATE of its own choice. */
const refusingRoutines: ReadonlySet<unknown> = new Set(["ExecWithCheckOptions", "exec_stmt_raise"])

const causeByCode: Readonly<Record<string, string>> = {
  "25006": "the server is read-only",
  "40P01": "a deadlock",
  "42501": "the user lacks a privilege",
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

/**
 * Returns undefined if the error does not concern a row. The input function of a type can report a bad value with any SQLSTATE, such as a
 * syntax error. For those errors, `convert` lets the server convert the same values without writing them, and returns its error.
 */
export const refusalOfError = async (
  { code = "", message, position, routine }: pg.DatabaseError,
  convert: () => Promise<pg.DatabaseError | undefined>
): Promise<Refusal | undefined> => {
  if (aboutServer.test(code)) return undefined
  // An error that has a position refers to the text of the statement, which contains no values.
  const isAboutRow =
    aboutRow.test(code) || refusingRoutines.has(routine) || (position === undefined && (await convert())?.code === code)
  const summary = `PostgreSQL refused it (${code})`
  return isAboutRow ? new Refusal(summary, `${summary}: ${message}`) : undefined
}
