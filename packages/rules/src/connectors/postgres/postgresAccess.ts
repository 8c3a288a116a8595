/** Reads from PostgreSQL's catalog what the connector's login may do with its table. */
import type pg from "pg"

export interface TableAccess {
  readonly mayInsert: boolean
  readonly mayDelete: boolean
  readonly hasRowSecurity: boolean
  /** The commands for which row-level security lets this login use at least some rows. */
  readonly permitted: ReadonlyArray<"SELECT" | "INSERT" | "UPDATE" | "DELETE">
  /** Whether a trigger can change the values of a row. */
  readonly hasTriggers: boolean
}

/** A command needs a permissive policy. A policy without a condition has no effect, and the condition `false` allows no row. */
const accessQuery = `
  SELECT has_any_column_privilege(target, 'INSERT') AS "mayInsert", has_table_privilege(target, 'DELETE') AS "mayDelete",
    row_security_active(target) AS "hasRowSecurity",
    EXISTS (SELECT FROM pg_trigger WHERE tgrelid = target AND NOT tgisinternal) AS "hasTriggers",
    ARRAY(
      SELECT command FROM (VALUES ('r', 'SELECT'), ('a', 'INSERT'), ('w', 'UPDATE'), ('d', 'DELETE')) AS commands (letter, command)
      JOIN pg_policy ON polrelid = target AND polcmd::text IN ('*', letter),
      pg_get_expr(CASE letter WHEN 'a' THEN coalesce(polwithcheck, polqual) ELSE polqual END, polrelid) AS condition
      WHERE EXISTS (SELECT FROM unnest(polroles) AS id WHERE CASE id WHEN 0 THEN true ELSE pg_has_role(id, 'USAGE') END)
      GROUP BY command HAVING bool_or(polpermissive AND condition <> 'false') AND NOT bool_or(NOT polpermissive AND condition = 'false')
    ) AS permitted
  FROM (SELECT $1::regclass::oid) AS given (target)`

export const accessOf = async (client: pg.Client, table: string): Promise<TableAccess> =>
  (await client.query<TableAccess>(accessQuery, [table])).rows[0]
