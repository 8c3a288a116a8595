/** Writes a topic to a PostgreSQL table, each record exactly once. */
import * as Latch from "effect/Latch"
import { inTurns } from "@effectmq/runtime/scheduler/FairQueue"
import type { OptionsOf } from "@effectmq/schemas/metadata/Connector"
import * as Effect from "effect/Effect"
import type pg from "pg"
import { attempt, type Connector, type Partition } from "../../Connector.js"
import type { Job } from "../../jobs/Job.js"
import { Link } from "../Link.js"
import { addEvidenceSql, PostgresPositions, prepareEvidence, preparePositions, targetIdOf } from "./PostgresPositions.js"
import { dialPostgres } from "./postgresClient.js"
import { type Connection, postgresRows, singleRowsMax, tableOf, withTimeouts } from "./postgresRows.js"

const batchBytesMax = 1024 * 1024

const prepare = async (job: Job, client: pg.Client, options: OptionsOf<"postgres">): Promise<Connection> => {
  const table = await tableOf(client, options)
  const positions = await preparePositions(client, options.table)
  const evidenceIn = await prepareEvidence(client, positions)
  if (evidenceIn === "nowhere") {
    job.note(`a rollback of the data directory can go unnoticed until the table's owner runs: ${addEvidenceSql(positions)}`)
  }
  return { client, table, positions, evidenceIn }
}

export const postgres = (job: Job, options: OptionsOf<"postgres">) =>
  Effect.gen(function* () {
    const positions = new PostgresPositions(job)
    const write = postgresRows(job, options, positions)
    let ended = Latch.makeUnsafe(true)
    const link = yield* Link.make<Connection>((broken) => {
      const dialing = dialPostgres(options.url, job.name, broken)
      const isEnded = (ended = Latch.makeUnsafe(false))
      const close = () => {
        dialing.close()
        // The readers ask for their positions at once, so the link must have dropped this connection first.
        queueMicrotask(() => isEnded.openUnsafe())
      }
      return { ready: dialing.ready.then((client) => prepare(job, client, options)), close }
    })

    // The partitions of a shard group share the connection.
    const inTurn = inTurns(1)
    const use = <A>(act: (connection: Connection) => Promise<A>) =>
      Effect.onInterrupt(
        attempt(() => link.use(act)),
        () => Effect.sync(() => link.drop())
      )
    const storedPosition = (partition: Partition) =>
      inTurn(use((connection) => withTimeouts(connection, () => positions.read(connection, partition))))
    const connector: Connector = {
      sink: {
        recordsMax: options.batchSize ?? 5000,
        bytesMax: batchBytesMax,
        readsAhead: true,
        targetId: targetIdOf(options),
        disconnection: () => ended.await,
        classifiedTogether: singleRowsMax,
        inTurn,
        position: (partition) => Effect.map(storedPosition(partition), (stored) => stored?.until),
        storedPosition,
        refusedOffsets: (...range) =>
          inTurn(use((connection) => withTimeouts(connection, () => positions.readRefused(connection, ...range)))),
        send: (batch, outcomes) => use((connection) => write(connection, batch, outcomes))
      }
    }
    return connector
  })
