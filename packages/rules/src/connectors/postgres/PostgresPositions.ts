/**
 * The positions of a PostgreSQL connector, which the table `effectmq_positions` stores beside the connector's rows.
 *
 * Invariant: a transaction locks its partition's position before it writes a row, and moves the position before it commits.
 *
 * A table that release 0.7.0 has created lacks the column `evidence`. That release has also moved positions without changing their evidence.
 *
 * Only the table's owner can add that column. Any other user stores the evidence in further rows, whose `connector` begins with `evidence:`.
 * Their `log` holds a letter that gives the order, and a part of the text. This needs no privilege that a position does not need.
 */
import { crc32c } from "@effectmq/bytes/Crc32c"
import type { OptionsOf } from "@effectmq/schemas/metadata/Connector"
import pg from "pg"
import { type Batch, type Partition, PositionLost, type StoredPosition } from "../../Connector.js"
import type { Job } from "../../jobs/Job.js"
import { readRefusals, storeRefusals } from "./postgresRefusals.js"

export type EvidencePlace = "column" | "rows" | "nowhere"

export interface PositionsConnection {
  readonly client: pg.Client
  /** The table of positions, as SQL. */
  readonly positions: string
  readonly evidenceIn: EvidencePlace
}

const where = "WHERE connector = $1 AND log = $2 AND partition = $3"

const positionsQuery = `
  SELECT relnamespace::regnamespace::text || '.effectmq_positions' AS positions FROM pg_class WHERE oid = $1::regclass`

/** Creates the table of positions in the schema of `table` if it is missing, and returns its name as SQL. */
export const preparePositions = async (client: pg.Client, table: string): Promise<string> => {
  const [{ positions }] = (await client.query<{ positions: string }>(positionsQuery, [table])).rows
  const isMissing = async () => (await client.query("SELECT 1 WHERE to_regclass($1) IS NULL", [positions])).rowCount === 1
  // Asked first, because even CREATE TABLE IF NOT EXISTS needs the right to create.
  if (!(await isMissing())) return positions
  try {
    await client.query(`CREATE TABLE IF NOT EXISTS ${positions} (
      connector text, log text, partition integer, next_offset bigint NOT NULL, evidence text,
      PRIMARY KEY (connector, log, partition))`)
  } catch (error) {
    // The statement fails with a duplicate key if another session creates the table at the same time.
    if (await isMissing().catch(() => true)) throw error
  }
  return positions
}

export const addEvidenceSql = (positions: string): string => `ALTER TABLE ${positions} ADD COLUMN IF NOT EXISTS evidence text`

const insufficientPrivilege = "42501"

/** Adds the column `evidence` if it is missing and the user may. */
export const prepareEvidence = async (client: pg.Client, positions: string): Promise<EvidencePlace> => {
  const found = await client.query("SELECT FROM pg_attribute WHERE attrelid = $1::regclass AND attname = 'evidence'", [positions])
  if (found.rowCount === 1) return "column"
  try {
    // The two statements of one query share a transaction. Other connectors wait behind this lock, so its timeout is short.
    await client.query(`SET LOCAL lock_timeout = '5s'; ${addEvidenceSql(positions)}`)
    return "column"
  } catch (error) {
    if (!(error instanceof pg.DatabaseError && error.code === insufficientPrivilege)) throw error
  }
  const updatable = await client.query("SELECT WHERE has_column_privilege($1::regclass, 'log', 'UPDATE')", [positions])
  return updatable.rowCount === 1 ? "rows" : "nowhere"
}

/** An entry of the primary key's index has at most 2,704 bytes. */
const partsOf = (evidence: string): ReadonlyArray<string> =>
  (evidence.match(/.{1,1500}/g) ?? []).map((part, at) => String.fromCharCode(65 + at) + part)

/** A row that is no longer needed keeps only its letter, because the user may lack the privilege to delete it. */
const storePartsSql = (positions: string): string => `
  WITH updated AS (
    UPDATE ${positions} SET log = coalesce(($3::text[])[ascii(log) - 64], left(log, 1))
    WHERE connector = $1::text AND partition = $2::integer RETURNING log)
  INSERT INTO ${positions} SELECT $1, part, $2, 0 FROM unnest($3::text[]) AS part WHERE part NOT IN (SELECT log FROM updated)`

const evidenceKeyOf = ([connector, log]: ReadonlyArray<string | number>): string => `evidence:${connector}/${log}`

/** Identifies the server, the database and the table. The only URL parameter that counts is `options`, because it can set `search_path`. */
export const targetIdOf = ({ table, url }: OptionsOf<"postgres">): number => {
  const database = url.replace(/\?.*/s, "").replace(/^.*(@|\/\/)/s, "")
  const options = new URLSearchParams(url.replace(/^[^?]*/, "")).get("options")
  return crc32c(Buffer.from(options ? `${database} ${table} ${options}` : `${database} ${table}`))
}

export class PostgresPositions {
  /** The positions that the server was last seen to have. */
  private readonly seenByPartition = new Map<string, number>()

  constructor(private readonly job: Job) {}

  async read({ client, evidenceIn, positions }: PositionsConnection, partition: Partition): Promise<StoredPosition | undefined> {
    const key = this.keyOf(partition)
    // The rows still count after the owner has added the column, until the next batch fills it.
    const query = `SELECT next_offset, coalesce(${evidenceIn === "column" ? "evidence, " : ""}(
      SELECT string_agg(substr(log, 2), '' ORDER BY ascii(log)) FROM ${positions} WHERE connector = $4 AND partition = $3)) AS evidence
      FROM ${positions} ${where}`
    const row = (
      await client.query<{ next_offset: string; evidence: string | null }>(query, [...key, evidenceKeyOf(key)])
    ).rows.at(0)
    const stored = row && { until: Number(row.next_offset), evidence: row.evidence ?? undefined }
    this.seenByPartition.set(key.join(), stored?.until ?? 0)
    return stored
  }

  /** Returns the partition's position, which is locked until the open transaction ends. */
  async lock({ client, positions }: PositionsConnection, batch: Batch): Promise<number> {
    const key = this.keyOf(batch)
    const seen = this.seenByPartition.get(key.join()) ?? 0
    const locked = await client.query<{ next_offset: string }>(
      `INSERT INTO ${positions} AS own VALUES ($1, $2, $3, $4)
        ON CONFLICT (connector, log, partition) DO UPDATE SET next_offset = own.next_offset RETURNING next_offset`,
      // A row that was seen and is missing now counts as a position that has gone back.
      [...key, seen > 0 ? 0 : batch.from]
    )
    const from = Number(locked.rows[0].next_offset)
    if (from >= seen) return from
    throw new PositionLost("PostgreSQL has lost committed rows: they are written again if the topic still has them")
  }

  /** Moves the locked position from `from` to `until`, and commits the transaction. */
  async commit({ client, evidenceIn, positions }: PositionsConnection, batch: Batch, from: number, until: number): Promise<void> {
    const key = this.keyOf(batch)
    const evidence = until > from ? batch.evidenceAt?.(until) : undefined
    if (evidence !== undefined && evidenceIn === "column")
      await client.query(`UPDATE ${positions} SET next_offset = $4, evidence = $5 ${where}`, [...key, until, evidence])
    else await client.query(`UPDATE ${positions} SET next_offset = $4 ${where}`, [...key, until])
    if (evidence !== undefined && evidenceIn === "rows")
      await client.query(storePartsSql(positions), [evidenceKeyOf(key), batch.partition, partsOf(evidence)])
    await client.query("COMMIT")
    this.seenByPartition.set(key.join(), until)
  }

  /** Must be called between `lock` and `commit`. */
  storeRefused(connection: PositionsConnection, batch: Batch, offsets: ReadonlyArray<number>): Promise<void> {
    return storeRefusals({ ...connection, key: this.keyOf(batch) }, offsets)
  }

  /** As `Sink.refusedOffsets`. */
  async readRefused(
    connection: PositionsConnection,
    partition: Partition,
    from: number,
    until: number
  ): Promise<ReadonlyArray<number>> {
    const { knownFrom, offsets } = await readRefusals({ ...connection, key: this.keyOf(partition) })
    if (from < knownFrom) {
      const range = `offsets ${from} to ${Math.min(until, knownFrom) - 1} of partition ${partition.partition} of ${partition.name}`
      this.job.note(`dead letters may be missing for ${range}: the other site has had too many since`)
    }
    return offsets.filter((offset) => offset >= from && offset < until)
  }

  private keyOf({ logId, name, partition, run = this.job.settings.run }: Partition) {
    return [`${this.job.tenant}/${this.job.name}/${run}`, `${name}/${logId}`, partition]
  }
}
