/**
 * Writes the rows of a batch to a PostgreSQL table, in one transaction with the partition's position.
 *
 * Invariants
 * - A batch's rows and its partition's position in `effectmq_positions` are committed in one transaction.
 * - The transaction locks the position first, and skips the records before it. So a retry, or a deposed owner, writes nothing twice.
 * - A batch is committed only if the table still has the columns that it was converted for. An older type could round or refuse values.
 * - Dead letters are stored before the commit, because the records are skipped after it.
 * - A slow server gets fewer rows in each statement and in each transaction, so that every transaction can finish.
 */
import type { OptionsOf } from "@effectmq/schemas/metadata/Connector"
import pg from "pg"
import { Frame } from "../../core/Frame.js"
import { StoredInput } from "../../core/Inputs.js"
import { isDeletion, PostgresTable, type Row, type TableColumn } from "./core/PostgresTable.js"
import { compileColumns } from "../../core/Query.js"
import { type Fields, fail, isMap } from "../../core/Values.js"
import {
  type Batch,
  convertAll,
  fieldsOf,
  type LogRecord,
  type Objection,
  type Outcomes,
  Refusal,
  type Rejection,
  refusedAtOtherSite
} from "../../Connector.js"
import type { Job } from "../../jobs/Job.js"
import type { PositionsConnection, PostgresPositions } from "./PostgresPositions.js"
import { accessOf } from "./postgresAccess.js"
import { keptByPolicy, outageOfError, refusalOfError, refusalToDelete, StatementTimeout } from "./postgresErrors.js"

export interface Connection extends PositionsConnection {
  table: PostgresTable
}

interface Transaction extends Pick<Connection, "client" | "table"> {
  readonly options: OptionsOf<"postgres">
  /** Whether the batch has a tombstone that deletes its row. The next two members are read only then. */
  readonly hasDeletions: boolean
  readonly hasRowSecurity: boolean
  readonly deletionRefusal: Refusal | undefined
}

interface RecordRow extends Row {
  readonly record: LogRecord
}

/** The records that a transaction has dealt with, from the first on. */
interface Written {
  readonly count: number
  readonly rejections: ReadonlyArray<Rejection>
}

/** Once the server has refused up to this many rows, they are written one by one, each with a savepoint. */
export const singleRowsMax = 32
const partRecordsMax = 500
const slowPartMs = 15_000
const smallPartsMs = 60_000
/** A transaction begins no further part after this time. */
const transactionMsMax = 10_000

/**
 * The server stops a statement of a connector that has given up or vanished only at these limits. They are below the time that `Link` waits
 * for an answer, so abandoned sessions do not accumulate. Lower limits of the database or of the user are kept.
 */
const begin = `BEGIN ISOLATION LEVEL READ COMMITTED; SET CONSTRAINTS ALL IMMEDIATE;
  SET LOCAL idle_in_transaction_session_timeout = '30s';
  SELECT set_config(name, most, true) FROM (VALUES ('lock_timeout', '10s'), ('statement_timeout', '30s')) AS limits (name, most)
  WHERE current_setting(name)::interval NOT BETWEEN '1ms' AND most::interval`

/** The fields in the composite types of the column `pg_attribute`, found through arrays and domains. */
const fieldsQuery = `
  WITH RECURSIVE parts (path, type) AS (
    SELECT '[]'::jsonb, pg_attribute.atttypid
    UNION ALL
    SELECT path || coalesce(to_jsonb(field.attname), '[]'), coalesce(field.atttypid, nullif(typbasetype, 0), typelem)
    FROM parts JOIN pg_type ON pg_type.oid = type
      LEFT JOIN pg_attribute field ON field.attrelid = typrelid AND field.attnum > 0 AND NOT field.attisdropped
    WHERE field.attname IS NOT NULL OR typbasetype <> 0 OR typcategory = 'A')
  SELECT json_agg(json_build_object('path', path, 'baseType', typname) ORDER BY path, typname)
  FROM (SELECT * FROM parts LIMIT 100000) AS found JOIN pg_type ON pg_type.oid = type WHERE path <> '[]' AND typtype = 'b'`

const columnsQuery = `
  SELECT attname AS name, quote_ident(attname) AS "sqlName", format_type(atttypid, atttypmod) AS "sqlType",
    coalesce(base.typname, own.typname) AS "baseType", atthasdef OR attidentity <> '' OR own.typdefault IS NOT NULL AS "hasDefault",
    (${fieldsQuery}) AS fields
  FROM pg_attribute JOIN pg_type own ON own.oid = atttypid LEFT JOIN pg_type base ON base.oid = own.typbasetype
  WHERE attrelid = $1::regclass AND attnum > 0 AND NOT attisdropped AND attgenerated = '' AND attidentity <> 'a' ORDER BY attnum`

/** Runs the queries in a transaction, because the limits apply only there. */
export const withTimeouts = async <A>({ client }: Connection, queries: () => Promise<A>): Promise<A> => {
  await client.query(begin)
  const result = await queries()
  await client.query("COMMIT")
  return result
}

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

/** Returns the server's error. Any other failure is thrown. */
const errorOf = (query: Promise<unknown>): Promise<pg.DatabaseError | undefined> =>
  query.then(
    () => undefined,
    (error) => (error instanceof pg.DatabaseError ? error : Promise.reject(error))
  )

/**
 * Sends the statements for the rows without waiting between them. If the server refuses a row, this rolls back with `rollback` and returns
 * the refusal. Any other error is thrown.
 */
const writeRows = async (transaction: Transaction, rows: ReadonlyArray<RecordRow>, rollback: string) => {
  const { client, hasRowSecurity, options, table } = transaction
  const runs = runsOf(rows)
  let isRowKept = false
  const writeRun = (run: ReadonlyArray<RecordRow>) => {
    const written = client.query(table.queryOf(run))
    if (!hasRowSecurity || !isDeletion(run[0])) return written
    // A deletion skips the rows that its policies exclude, without an error.
    const found = client.query(table.queryOf(run, "find")).then(({ rowCount }) => (isRowKept ||= rowCount !== 0))
    return Promise.all([written, found])
  }
  const errors = await Promise.all(runs.map((run) => errorOf(writeRun(run))))
  const failedAt = errors.findIndex((error) => error !== undefined)
  const error = errors[failedAt]
  if (error === undefined) return isRowKept ? client.query(rollback).then(() => keptByPolicy) : undefined
  // After a fatal error the connection is closed, and the error says more than the failed rollback.
  await client.query(rollback).catch(() => Promise.reject(outageOfError(error)))
  const convert = async () => {
    const converting = await errorOf(client.query(table.queryOf(runs[failedAt], "convert")))
    if (converting !== undefined && rollback !== "ROLLBACK") await client.query(rollback)
    return converting
  }
  const refusal = await refusalOfError(error, { options, table, convert, access: () => accessOf(client, options.table) })
  return refusal ?? Promise.reject(outageOfError(error))
}

const propertiesOf = ({ input }: Frame): Fields => {
  const value = input.json()
  return isMap(value) ? value : fail("the payload is not a JSON object")
}

const keysOfTombstone = ({ columns, upsertKeys = [] }: OptionsOf<"postgres">): ((frame: Frame) => Fields) =>
  columns === undefined
    ? () => fail("a tombstone has no payload, so it deletes a row only if the columns take the upsert keys from the record's key")
    : compileColumns(Object.fromEntries(upsertKeys.map((key) => [key, columns[key]])))

export const postgresRows = (job: Job, options: OptionsOf<"postgres">, positions: PostgresPositions) => {
  const valuesOf = options.columns === undefined ? propertiesOf : compileColumns(options.columns)
  const keysOf = options.upsertKeys === undefined ? undefined : keysOfTombstone(options)
  let partRecords = partRecordsMax
  /** The parts grow again only after this time, so that they do not run into the same timeout in every transaction. */
  let growsFromMs = 0

  const transactionOf = async ({ client, table }: Connection, records: ReadonlyArray<LogRecord>): Promise<Transaction> => {
    const hasDeletions = keysOf !== undefined && records.some(({ value }) => value === undefined)
    const access = hasDeletions ? await accessOf(client, options.table) : undefined
    const deletionRefusal = access && refusalToDelete(access)
    return { client, table, options, hasDeletions, hasRowSecurity: access?.hasRowSecurity === true, deletionRefusal }
  }

  const rowsOf = ({ deletionRefusal, hasDeletions, table }: Transaction, records: ReadonlyArray<LogRecord>) =>
    convertAll(records, (record): RecordRow => {
      const frame = new Frame(new StoredInput(record.value, record.headers, fieldsOf(record)), job.environment)
      const deletes = hasDeletions && record.value === undefined && keysOf !== undefined
      if (deletes && deletionRefusal !== undefined) throw deletionRefusal
      const { cells, omitted } = deletes ? table.deletionOf(keysOf(frame), frame) : table.rowOf(valuesOf(frame), frame)
      return { record, omitted, cells }
    })

  const writePart = async (transaction: Transaction, rows: ReadonlyArray<RecordRow>): Promise<Refusal | undefined> => {
    const startMs = performance.now()
    const shrink = () => {
      partRecords = Math.ceil(rows.length / 8)
      growsFromMs = performance.now() + smallPartsMs
    }
    const refusal = await writeRows(transaction, rows, "ROLLBACK").catch((error) => {
      if (error instanceof StatementTimeout || performance.now() - startMs > slowPartMs) shrink()
      throw error
    })
    const tookMs = performance.now() - startMs
    if (tookMs > slowPartMs) shrink()
    else if (tookMs < slowPartMs / 4 && startMs > growsFromMs) partRecords = Math.min(partRecordsMax, 2 * partRecords)
    return refusal
  }

  /** Converts each part of the records while the server writes the part before it. A refusal ends the transaction. */
  const writeInParts = async (transaction: Transaction, records: ReadonlyArray<LogRecord>): Promise<Written | Refusal> => {
    const endMs = performance.now() + transactionMsMax
    const rejections: Array<Rejection> = []
    let writing: Promise<Refusal | undefined> = Promise.resolve(undefined)
    let count = 0
    while (count < records.length) {
      const part = records.slice(count, count + partRecords)
      const [rows, refusal] = await Promise.all([rowsOf(transaction, part), writing])
      if (refusal !== undefined) return refusal
      if (count > 0 && performance.now() > endMs) break
      if (part.length > partRecords) continue
      count += part.length
      rejections.push(...rows.rejections)
      if (rows.converted.length > 0) writing = writePart(transaction, rows.converted)
    }
    return (await writing) ?? { count, rejections }
  }

  const writeSingly = async (transaction: Transaction, records: ReadonlyArray<LogRecord>): Promise<Written> => {
    const { client } = transaction
    const endMs = performance.now() + transactionMsMax
    const rejections: Array<Rejection> = []
    let count = 0
    await client.query("SAVEPOINT one")
    for (; count < records.length && (count === 0 || performance.now() < endMs); count++) {
      const rows = await rowsOf(transaction, [records[count]])
      const refusal = rows.rejections.at(0)?.[1] ?? (await writeRows(transaction, rows.converted, "ROLLBACK TO one"))
      if (refusal === undefined) await client.query("RELEASE one; SAVEPOINT one")
      else rejections.push([records[count], refusal])
    }
    return { count, rejections }
  }

  /** The other site may have passed records of an inherited batch, and its dead letters may not have been mirrored. */
  const skip = async (connection: Connection, batch: Batch, records: ReadonlyArray<LogRecord>, outcomes: Outcomes) => {
    if (batch.run !== undefined && records.length > 0) {
      const until = records[records.length - 1].offset + 1
      const offsets = new Set(await positions.readRefused(connection, batch, records[0].offset, until))
      const refused = records.filter(({ offset }) => offsets.has(offset))
      await Promise.all(refused.map((record) => outcomes.storeDeadLetter(record, refusedAtOtherSite)))
    }
    outcomes.skipped(records)
  }

  const write = async (connection: Connection, batch: Batch, outcomes: Outcomes, isSingly = false): Promise<Objection> => {
    const { client } = connection
    await client.query(begin)
    const from = await positions.lock(connection, batch)
    const skipped = batch.records.filter(({ offset }) => offset < from)
    const records = batch.records.slice(skipped.length)
    await skip(connection, batch, skipped, outcomes)
    const written = await (isSingly ? writeSingly : writeInParts)(await transactionOf(connection, records), records)
    if (written instanceof Refusal) return records.length > singleRowsMax ? written : write(connection, batch, outcomes, true)
    // The columns are read after the rows are written, whose lock keeps the table from being altered until the commit.
    const table = connection.table.withColumns((await client.query<TableColumn>(columnsQuery, [options.table])).rows)
    if (table !== connection.table) {
      table.check(Object.keys(options.columns ?? {}))
      connection.table = table
      await client.query("ROLLBACK")
      return write(connection, batch, outcomes)
    }
    const done = records.slice(0, written.count)
    await Promise.all(written.rejections.map(([record, refusal]) => outcomes.storeDeadLetter(record, refusal)))
    await positions.storeRefused(
      connection,
      batch,
      written.rejections.map(([{ offset }]) => offset)
    )
    await positions.commit(connection, batch, from, Math.max(from, (done.at(-1)?.offset ?? -1) + 1))
    for (const [record, refusal] of written.rejections) outcomes.refused(record, refusal)
    const refused = new Set(written.rejections.map(([record]) => record))
    outcomes.stored(done.filter((record) => !refused.has(record)))
    return undefined
  }

  return write
}
