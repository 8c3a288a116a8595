/**
 * Writes the rows of a batch to a PostgreSQL table, in one transaction with the partition's position.
 *
 * Invariants
 * - A batch's rows and its partition's position in `effectmq_positions` are committed in one transaction.
 * - The transaction locks the position first, and skips the records before it. So a retry, or a deposed owner, writes nothing twice.
 * - A batch is committed only if the table still has the columns that it was converted for. An older type could round or refuse values.
 * - Dead letters are stored before the commit, because the records are skipped after it.
 */
import type { OptionsOf } from "@effectmq/schemas/metadata/Connector"
import pg from "pg"
import { Frame } from "../../core/Frame.js"
import { StoredInput } from "../../core/Inputs.js"
import { PostgresTable, type Row, type TableColumn } from "../../core/PostgresTable.js"
import { compileColumns } from "../../core/Query.js"
import { type Fields, fail, isMap } from "../../core/Values.js"
import { type Batch, convertAll, fieldsOf, type LogRecord, offerInHalves, type Rejection } from "../Connector.js"
import type { Job } from "../Job.js"
import type { PositionsConnection, PostgresPositions } from "./PostgresPositions.js"

export interface Connection extends PositionsConnection {
  table: PostgresTable
  /** The last batch had a row that the server refused, so the next is written with savepoints. */
  expectsBadRows: boolean
}

interface RecordRow extends Row {
  readonly record: LogRecord
}

const partRecordsMax = 500
/** A node that has vanished within a transaction holds its locks for this long. */
const idleInTransactionMsMax = 30_000

/** The SQLSTATE classes that object to a row: its data, a constraint, its size, or an exception that a trigger has raised. */
const rejecting = /^(22|23|54|P0001)/

const columnsQuery = `
  SELECT attname AS name, quote_ident(attname) AS "sqlName", format_type(atttypid, atttypmod) AS "sqlType",
    coalesce(base.typname, own.typname) AS "baseType", atthasdef OR attidentity <> '' OR own.typdefault IS NOT NULL AS "hasDefault"
  FROM pg_attribute JOIN pg_type own ON own.oid = atttypid LEFT JOIN pg_type base ON base.oid = own.typbasetype
  WHERE attrelid = $1::regclass AND attnum > 0 AND NOT attisdropped AND attgenerated = '' AND attidentity <> 'a' ORDER BY attnum`

export const tableOf = async (
  client: pg.Client,
  { columns = {}, table: name, upsertKeys = [] }: OptionsOf<"postgres">
): Promise<PostgresTable> => {
  const [names] = (await client.query<{ name: string }>("SELECT $1::regclass::text AS name", [name])).rows
  const table = new PostgresTable(names.name, (await client.query<TableColumn>(columnsQuery, [name])).rows, upsertKeys)
  table.check(Object.keys(columns))
  return table
}

/** Consecutive rows that can share a statement. */
const runsOf = (rows: ReadonlyArray<RecordRow>): ReadonlyArray<ReadonlyArray<RecordRow>> => {
  const runs: Array<Array<RecordRow>> = []
  for (const row of rows) {
    if (runs.at(-1)?.[0].omitted === row.omitted) runs[runs.length - 1].push(row)
    else runs.push([row])
  }
  return runs
}

const isRejecting = (error: unknown): error is pg.DatabaseError =>
  error instanceof pg.DatabaseError && rejecting.test(error.code ?? "")

/** Returns the server's objection to one of the rows, after which none of them is written. */
const offer = async ({ client, table }: Connection, rows: ReadonlyArray<RecordRow>): Promise<string | undefined> => {
  await client.query("RELEASE part; SAVEPOINT part")
  try {
    await client.query(table.queryOf(rows))
    return undefined
  } catch (error) {
    if (!isRejecting(error)) throw error
    await client.query("ROLLBACK TO part")
    return `PostgreSQL refused it (${error.code}): ${error.message}`
  }
}

/** If bad rows are expected, it adds them to `rejected` and returns their number. Otherwise a bad row ends the transaction. */
const insertPart = async (
  connection: Connection,
  rows: ReadonlyArray<RecordRow>,
  rejected: Array<Rejection>
): Promise<number> => {
  const { client, expectsBadRows, table } = connection
  let refusedCount = 0
  const reject = ({ record }: RecordRow, reason: string) => {
    rejected.push([record, reason])
    refusedCount++
  }
  if (expectsBadRows) await client.query("SAVEPOINT part")
  for (const run of runsOf(rows)) {
    if (expectsBadRows) await offerInHalves(run, (some) => offer(connection, some), reject)
    else await client.query(table.queryOf(run))
  }
  return refusedCount
}

const propertiesOf = ({ input }: Frame): Fields => {
  const value = input.json()
  return isMap(value) ? value : fail("the payload is not a JSON object")
}

export const postgresRows = (job: Job, options: OptionsOf<"postgres">, positions: PostgresPositions) => {
  const valuesOf = options.columns === undefined ? propertiesOf : compileColumns(options.columns)

  const rowsOf = (table: PostgresTable, records: ReadonlyArray<LogRecord>) =>
    convertAll(records, (record): RecordRow => {
      const frame = new Frame(new StoredInput(record.value, record.headers, fieldsOf(record)), job.environment)
      const { cells, omitted } = table.rowOf(valuesOf(frame), frame)
      return { record, omitted, cells }
    })

  /** Converts each part of the records while the server inserts the part before it. Returns the records that are not written. */
  const insertAll = async (connection: Connection, records: ReadonlyArray<LogRecord>): Promise<ReadonlyArray<Rejection>> => {
    const rejected: Array<Rejection> = []
    let inserting = Promise.resolve(0)
    let refusedCount = 0
    for (let start = 0; start < records.length; start += partRecordsMax) {
      const [{ converted, rejections }, refused] = await Promise.all([
        rowsOf(connection.table, records.slice(start, start + partRecordsMax)),
        inserting
      ])
      refusedCount += refused
      rejected.push(...rejections)
      inserting = insertPart(connection, converted, rejected)
    }
    connection.expectsBadRows = refusedCount + (await inserting) > 0
    return rejected.sort(([one], [other]) => one.offset - other.offset)
  }

  const write = async (connection: Connection, batch: Batch): Promise<ReadonlyArray<never>> => {
    const { client } = connection
    const again = () => client.query("ROLLBACK").then(() => write(connection, batch))
    await client.query(`BEGIN ISOLATION LEVEL READ COMMITTED; SET CONSTRAINTS ALL IMMEDIATE;
      SET LOCAL idle_in_transaction_session_timeout = ${idleInTransactionMsMax}`)
    const from = await positions.lock(connection, batch)
    const records = batch.records.filter(({ offset }) => offset >= from)
    const rejected = await insertAll(connection, records).catch((error) => {
      if (connection.expectsBadRows || !isRejecting(error)) throw error
    })
    if (rejected === undefined) {
      connection.expectsBadRows = true
      return again()
    }
    const until = Math.max(from, batch.records[batch.records.length - 1].offset + 1)
    // The columns are read after the inserts, whose lock keeps the table from being altered until the commit.
    const { rows: columns } = await client.query<TableColumn>(columnsQuery, [options.table])
    const table = connection.table.withColumns(columns)
    if (table !== connection.table) {
      table.check(Object.keys(options.columns ?? {}))
      connection.table = table
      return again()
    }
    await Promise.all(
      rejected.map(([record, reason]) => job.reject(record, `${batch.name}/${batch.partition}/${record.offset}`, reason))
    )
    await positions.commit(connection, batch, until)
    job.tally.sent += records.length - rejected.length
    return []
  }

  return write
}
