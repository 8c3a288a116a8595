/**
 * Libraries that are built on `pg`, against the PostgreSQL of a simulation. Each migrates the database, and then moves money between two
 * accounts in transactions while its process is killed and disconnected.
 */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { createRequire } from "node:module"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import * as Presets from "@effectmq/server/Presets"
import type { Application } from "@effectmq/testing/Application"
import { simulateCluster } from "@effectmq/testing/ClusterSimulation"
import { PGlite } from "@electric-sql/pglite"
import mqtt from "mqtt"
import { afterAll, expect, it } from "vitest"
import { installed } from "../installs.mjs"

const require = createRequire(join(installed("sql-libraries"), "package.json"))
const { Pool } = require("pg")
const [{ drizzle }, { migrate }, { integer, pgTable }, { eq, sql }] = [
  "/node-postgres",
  "/node-postgres/migrator",
  "/pg-core",
  ""
].map((path) => require(`drizzle-orm${path}`))
const { Kysely, PostgresDialect, sql: kyselySql } = require("kysely")
const { Migrator } = require("kysely/migration")
const { Effect, ManagedRuntime, Redacted, Stream } = require("effect")
const [PgClient, SqlMigrator] = ["@effect/sql-pg/PgClient", "effect/sql/Migrator"].map((name) => require(name))

const schema = "create table accounts (id int primary key, cents int not null); insert into accounts values (1, 0), (2, 0)"

interface Bank {
  migrate(): Promise<unknown>
  /** Takes a cent from the first account, calls `between`, and gives the cent to the second account. */
  transfer(between: () => void): Promise<unknown>
  balances(): Promise<ReadonlyArray<{ readonly cents: number }>>
}

const poolOf = (connectionString: string) => new Pool({ connectionString }).on("error", () => {})

const migrationsFolder = mkdtempSync(join(tmpdir(), "effectmq-drizzle-"))
mkdirSync(join(migrationsFolder, "meta"))
writeFileSync(join(migrationsFolder, "meta", "_journal.json"), JSON.stringify({ entries: [{ tag: "first", when: 1 }] }))
writeFileSync(join(migrationsFolder, "first.sql"), schema)
afterAll(() => rmSync(migrationsFolder, { recursive: true }))

const withDrizzle = (url: string): Bank => {
  const database = drizzle(poolOf(url))
  const accounts = pgTable("accounts", { id: integer(), cents: integer() })
  const add = (on: typeof database, id: number, cents: number) =>
    on
      .update(accounts)
      .set({ cents: sql`cents + ${cents}` })
      .where(eq(accounts.id, id))
  const balances = database.select().from(accounts).prepare("balances")
  return {
    migrate: () => migrate(database, { migrationsFolder }),
    transfer: (between) =>
      database.transaction(async (transaction: typeof database) => {
        await add(transaction, 1, -1)
        between()
        await transaction.transaction((savepoint: typeof database) => add(savepoint, 2, 1))
      }),
    balances: () => balances.execute()
  }
}

const withKysely = (url: string): Bank => {
  const db = new Kysely({ dialect: new PostgresDialect({ pool: poolOf(url) }) })
  const add = (on: typeof db, id: number, cents: number) =>
    on
      .updateTable("accounts")
      .set({ cents: kyselySql`cents + ${cents}` })
      .where("id", "=", id)
      .execute()
  const provider = { getMigrations: async () => ({ first: { up: (on: typeof db) => kyselySql.raw(schema).execute(on) } }) }
  return {
    migrate: async () => expect((await new Migrator({ db, provider }).migrateToLatest()).error).toBeUndefined(),
    transfer: (between) =>
      db
        .transaction()
        .setIsolationLevel("serializable")
        .execute(async (transaction: typeof db) => {
          await add(transaction, 1, -1)
          between()
          await add(transaction, 2, 1)
        }),
    balances: () => db.selectFrom("accounts").selectAll().execute()
  }
}

const withEffect = (url: string): Bank => {
  const runtime = ManagedRuntime.make(PgClient.layer({ url: Redacted.make(url) }))
  const run = (use: (client: typeof PgClient) => unknown) => runtime.runPromise(Effect.flatMap(PgClient.PgClient, use))
  const add = (client: typeof PgClient, id: number, cents: number) =>
    client`update accounts set cents = cents + ${cents} where id = ${id}`
  return {
    migrate: () =>
      run((client) =>
        SqlMigrator.make({})({
          loader: SqlMigrator.fromRecord({
            "1_first": Effect.forEach(schema.split("; "), (statement: string) => client.unsafe(statement))
          })
        })
      ),
    transfer: (between) =>
      run((client) => client.withTransaction(Effect.all([add(client, 1, -1), Effect.sync(between), add(client, 2, 1)]))),
    // A stream reads through a cursor.
    balances: async () => [...(await run((client) => Stream.runCollect(client`select * from accounts`.stream)))]
  }
}

const bank =
  (open: (url: string) => Bank): Application =>
  ({ faultsHaveEnded, mqttUrl, postgres }) => {
    const { query, url } = postgres(PGlite)
    const cents = () => query<{ cents: number }>("select cents from accounts order by id").map((row) => row.cents)
    let confirmed = 0
    const teller = async () => {
      const own = open(url)
      await own.migrate()
      for (; !faultsHaveEnded(); await sleep(100)) {
        await own.transfer(() => JSON.parse("{")).catch(() => {})
        await own.transfer(() => {})
        confirmed++
        const [first, second] = await own.balances()
        expect(first.cents + second.cents).toBe(0)
      }
    }
    return {
      processes: { bystander: () => mqtt.connectAsync(mqttUrl) },
      workload: { teller },
      invariants: { balanced: () => cents()[0] === 0 - cents()[1], durable: () => cents()[1] >= confirmed },
      goals: { "transfers are made": () => confirmed > 10 }
    }
  }

it.each([
  ["Drizzle", withDrizzle],
  ["Kysely", withKysely],
  ["@effect/sql-pg", withEffect]
])("%s keeps the accounts balanced, and runs the same way twice", async (_, open) => {
  const fault = { process: "teller", afterMs: 1000, durationMs: 100 }
  const processFaults = [
    { ...fault, kind: "kill", at: "writing" },
    { ...fault, kind: "disconnect", at: "written" },
    { ...fault, kind: "powerLoss", at: "writing" }
  ] as const
  const scenario = { seed: 1, nodes: [["meta", "journal", "broker"]], faults: [], processFaults } as const
  const run = () => simulateCluster(Presets.simulated(), scenario, { application: bank(open) })
  const [first, second] = [await run(), await run()]
  expect(first.violations).toEqual([])
  expect(first.counts).toMatchObject({ "at writing": 2, "at written": 1 })
  expect(second.traceHash).toBe(first.traceHash)
})
