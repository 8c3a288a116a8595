/**
 * The offsets of the records that PostgreSQL has refused. They are committed with the position that passes them, so a second site can store
 * the dead letters that were not mirrored. Writing the records again would not tell, because the table has changed since.
 *
 * They form a ring of rows in `effectmq_positions`, whose `connector` begins with `refused:`. That needs no privilege that a position does not need.
 *
 * | `log`         | `next_offset`                       |
 * | ------------- | ----------------------------------- |
 * | `count`       | the number of all refusals so far   |
 * | `0` to `9999` | the offset of one of the latest     |
 */
import type pg from "pg"

const refusalsMax = 10_000

export interface RefusalRing {
  readonly client: pg.Client
  /** The table of positions, as SQL. */
  readonly positions: string
  /** The primary key of the partition's position. */
  readonly key: ReadonlyArray<string | number>
}

const nameOf = ({ key }: RefusalRing): string => `refused:${key.join("/")}`

/** The open transaction must have locked the position. The offsets are in ascending order. */
export const storeRefusals = async (ring: RefusalRing, offsets: ReadonlyArray<number>): Promise<void> => {
  if (offsets.length === 0) return
  const { client, positions } = ring
  await client.query(
    `WITH total AS (
      INSERT INTO ${positions} AS own VALUES ($1::text, 'count', 0, $2::bigint)
      ON CONFLICT (connector, log, partition) DO UPDATE SET next_offset = own.next_offset + $2 RETURNING next_offset)
    INSERT INTO ${positions} SELECT $1, ((total.next_offset - cardinality($3::bigint[]) + place) % ${refusalsMax})::text, 0, refused
    FROM total, unnest($3::bigint[]) WITH ORDINALITY AS given (refused, place)
    ON CONFLICT (connector, log, partition) DO UPDATE SET next_offset = excluded.next_offset`,
    [nameOf(ring), offsets.length, offsets.slice(-refusalsMax)]
  )
}

/** Returns the offsets in ascending order. Those before `knownFrom` have been overwritten. */
export const readRefusals = async (ring: RefusalRing) => {
  const { rows } = await ring.client.query<{ log: string; next_offset: string }>(
    `SELECT log, next_offset FROM ${ring.positions} WHERE connector = $1 ORDER BY next_offset`,
    [nameOf(ring)]
  )
  const offsets = rows.flatMap((row) => (row.log === "count" ? [] : [Number(row.next_offset)]))
  const count = Number(rows.find(({ log }) => log === "count")?.next_offset ?? 0)
  return { offsets, knownFrom: count > refusalsMax ? offsets[0] : 0 }
}
