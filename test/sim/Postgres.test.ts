/**
 * Unchanged `pg` code against the PostgreSQL of a simulation.
 */
import { setTimeout as sleep } from "node:timers/promises"
import * as Presets from "@effectmq/server/Presets"
import type { ApplicationParts, Postgres } from "@effectmq/testing/Application"
import { simulateCluster } from "@effectmq/testing/ClusterSimulation"
import type { ProcessFault } from "@effectmq/testing/ProcessFault"
import { PGlite } from "@electric-sql/pglite"
import mqtt from "mqtt"
import pg from "pg"
import { expect, it } from "vitest"

type Connect = (options?: string) => Promise<pg.Client>

const simulate = async (
  partsOf: (connect: Connect, database: Postgres) => Partial<ApplicationParts>,
  ...processFaults: ReadonlyArray<ProcessFault>
) => {
  let database: Postgres | undefined
  const outcome = await simulateCluster(
    Presets.simulated(),
    { seed: 1, nodes: [["meta", "journal", "broker"]], faults: [], processFaults },
    {
      application: ({ mqttUrl, postgres }) => {
        const { url } = (database = postgres(PGlite))
        const connect: Connect = async (options = "") => {
          const client = new pg.Client({ connectionString: url, options }).on("error", () => {})
          await client.connect()
          return client
        }
        const processes = { bystander: () => mqtt.connectAsync(mqttUrl) }
        return { processes, goals: { always: () => true }, goalTimeoutMs: 3000, ...partsOf(connect, database) }
      }
    }
  )
  return { ...outcome, database: database as Postgres }
}

it("sessions are separate, time is simulated, and a seed runs the same way twice", async () => {
  const job = (connect: Connect) => async () => {
    const [one, other] = [await connect(), await connect("-c application_name=other")]
    const first = async (client: pg.Client, query: string | pg.QueryConfig) => (await client.query(query)).rows[0]
    await one.query("create table t (id uuid primary key default gen_random_uuid(), n int unique, r float8 default random())")
    console.log(await first(one, { text: "insert into t (n) values ($1) returning *", values: [1] }))
    await expect(one.query("insert into t (n) values ($1)", [1])).rejects.toMatchObject({ code: "23505" })

    expect(await first(one, { name: "same", text: "select 1 as n" })).toEqual({ n: 1 })
    expect(await first(other, { name: "same", text: "select 2 as n" })).toEqual({ n: 2 })
    expect(await first(one, { name: "same", text: "select 1 as n" })).toEqual({ n: 1 })

    await one.query("set application_name = 'one'")
    for (const [client, name] of [[other, "other"] as const, [one, "one"] as const])
      expect(await first(client, "show application_name")).toEqual({ application_name: name })

    const heard: Array<string> = []
    for (const [name, client] of Object.entries({ one, other })) {
      client.on("notification", ({ payload }) => heard.push(`${name} ${payload}`))
      await client.query("listen news")
    }
    await one.query("unlisten news")
    await one.query("notify news, 'hello'")

    await one.query("begin")
    await one.query("insert into t (n) values (2)")
    const counted = first(other, "select count(*)::int from t")
    await sleep(1500)
    await one.query("rollback")
    expect([await counted, heard]).toEqual([{ count: 1 }, ["other hello"]])
    expect(Math.abs((await first(one, "select now()")).now - Date.now())).toBeLessThan(50)
  }
  const run = () => simulate((connect) => ({ workload: { job: job(connect) } }))
  const [first, second] = [await run(), await run()]
  expect(first.violations).toEqual([])
  expect([second.trace, second.traceHash]).toEqual([first.trace, first.traceHash])
  expect(first.trace.join("\n")).toContain("job db insert into t (n) values ($1) with 1 => ERROR 23505 duplicate key")
})

it("a kill rolls back, the answer to a commit can be lost, and conditions see only committed rows", async () => {
  const results: Array<string> = []
  const fault = { process: "job", afterMs: 500, durationMs: 100 }
  const { database, trace, violations } = await simulate(
    (connect, { query }) => ({
      workload: {
        job: async () => {
          const client = await connect()
          await client.query("create table if not exists entries (cents int)")
          for (; !results.includes("unknown"); await sleep(100)) {
            await client.query("begin")
            await client.query("insert into entries values (5)")
            await client.query("insert into entries values (-5)")
            results.push(
              await client.query("commit").then(
                ({ command }) => command,
                () => "unknown"
              )
            )
          }
        }
      },
      invariants: { balanced: () => query("select coalesce(sum(cents), 0) as sum from entries")[0]?.["sum"] === 0 }
    }),
    { ...fault, kind: "kill", at: "writing" },
    { ...fault, kind: "disconnect", at: "written" }
  )
  expect(violations).toEqual([])
  expect(trace.filter((line) => line.endsWith("the connection is closed => ROLLBACK"))).toHaveLength(1)
  expect(results.at(-1)).toBe("unknown")
  expect(database.query("select count(*) from entries")).toEqual([{ count: 2 * results.length }])
})

it("settings stay in their session, however they are made, and timeouts never fire", async () => {
  const job = (connect: Connect) => async () => {
    const [one, other] = [await connect(), await connect()]
    const names = ["app.tenant", "search_path", "work_mem", "role"]
    const settings = async (client: pg.Client) =>
      (await client.query("select current_setting(unnest($1::text[]), true) as value", [names])).rows.map(({ value }) => value)
    const defaults = await settings(other)
    await one.query("create role clerk; create table t (n int); insert into t values (1)")
    await one.query("select set_config($1, $2, false)", ["app.tenant", "o'hara"])
    await one.query("-- as in a dump\nset search_path = ''; set idle_in_transaction_session_timeout = 10; set role clerk")
    for (const sql of ["begin", "set work_mem = '9MB'", "rollback"]) await one.query(sql).then(() => sleep(100))
    expect(await settings(other)).toEqual(["", ...defaults.slice(1)])
    expect(await settings(one)).toEqual(["o'hara", '""', defaults[2], "clerk"])

    await other.query("create function set_memory() returns void language plpgsql as $$ begin set work_mem = '7MB'; end $$")
    await other.query("select set_memory()")
    expect((await settings(one))[2]).toBe(defaults[2])
    await other.query(
      "create function set_tenant(t text) returns text language sql as $$ select set_config('app.tenant', t, false) $$"
    )
    await other.query("select set_tenant('b')")
    const third = await connect()
    expect(await settings(third)).toEqual(["", ...defaults.slice(1)])
    await third.query("select set_tenant('c')")
    expect(await settings(other)).toEqual(["b", defaults[1], "7MB", defaults[3]])
  }
  expect((await simulate((connect) => ({ workload: { job: job(connect) } }))).violations).toEqual([])
})

it("a function's write is a moment, and an invariant waits for the migration of its column", async () => {
  const job = (connect: Connect) => async () => {
    const client = await connect()
    await client.query("create table if not exists t (n int)")
    await client.query("alter table t add if not exists result text")
    await client.query("create or replace function add() returns void language sql as $$ insert into t values (1, 'ok') $$")
    await sleep(1000)
    await client.query("select 1")
    await client.query("select add()")
  }
  const { database, violations } = await simulate(
    (connect, { query }) => ({
      workload: { job: job(connect) },
      invariants: { ok: () => query("select n, result from t").every((row) => row["result"] === "ok") }
    }),
    { kind: "kill", at: "written", afterMs: 500, durationMs: 100 }
  )
  expect(violations).toEqual([])
  expect(database.query("select n from t")).toEqual([{ n: 1 }, { n: 1 }])
})

it("a run fails with an explanation if it waits for a second transaction", async () => {
  const job = (connect: Connect) => async () => {
    await (await connect()).query("begin")
    await (await connect()).query("select 1")
  }
  const { violations } = await simulate((connect) => ({ workload: { job: job(connect) } }))
  expect(violations.join()).toContain("Note: job waits for a transaction of job that has been open for")
})

it("an invariant that never finds its table fails the run", async () => {
  const { violations } = await simulate((connect, { query }) => ({
    workload: { job: async () => (await connect()).query("create table t (n int); insert into t values (1)") },
    invariants: { typo: () => query("select * from u").length === 0 }
  }))
  expect(violations.join()).toContain('the invariant "typo" cannot be checked: Error: relation "u" does not exist')
})
