// The order service with a transactional outbox. An order and its event are stored together, and a relay publishes the events.
import { setTimeout as sleep } from "node:timers/promises"
import Fastify from "fastify"
import { Kafka, Partitioners } from "kafkajs"
import pg from "pg"
import pino from "pino"

export const startService = async () => {
  const log = pino()
  const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL })
  pool.on("error", (error) => log.warn(error.message))
  pool.on("connect", (client) => client.on("error", (error) => log.warn(error.message)))
  const kafka = new Kafka({ brokers: process.env.KAFKA_BROKERS.split(",") })
  const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner })
  await producer.connect()

  const app = Fastify({ loggerInstance: log })
  app.put("/orders/:id", async ({ body, params: { id } }) => {
    const client = await pool.connect()
    try {
      await client.query("begin")
      const { rowCount } = await client.query("insert into orders values ($1, $2) on conflict do nothing", [id, body.item])
      if (rowCount === 1) await client.query("insert into outbox (key, value) values ($1, $2)", [id, { id, ...body }])
      await client.query("commit")
      client.release()
    } catch (error) {
      // Closing the connection rolls the transaction back.
      client.release(true)
      throw error
    }
    return { id }
  })
  await app.listen({ port: 3000 })

  const relay = async () => {
    const { rows } = await pool.query("select id, key, value from outbox order by id limit 100")
    if (rows.length === 0) return
    await producer.send({ topic: "orders", messages: rows.map(({ key, value }) => ({ key, value })) })
    await pool.query("delete from outbox where id = any($1)", [rows.map(({ id }) => id)])
  }

  let isStopping = false
  process.once("SIGTERM", () => {
    isStopping = true
  })
  while (!isStopping) {
    await relay().catch((error) => log.warn(error.message))
    await sleep(500)
  }
  await app.close()
  await Promise.all([producer.disconnect(), pool.end()])
}
