// The first version of the order service. It stores an order and then publishes it, so a crash between the two steps loses the event.
import Fastify from "fastify"
import { Kafka, Partitioners } from "kafkajs"
import pg from "pg"
import pino from "pino"

export const startService = async () => {
  const log = pino()
  const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL })
  pool.on("error", (error) => log.warn(error.message))
  const kafka = new Kafka({ brokers: process.env.KAFKA_BROKERS.split(",") })
  const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner })
  await producer.connect()

  const app = Fastify({ loggerInstance: log })
  app.put("/orders/:id", async ({ body, params: { id } }) => {
    const { rowCount } = await pool.query("insert into orders values ($1, $2) on conflict do nothing", [id, body.item])
    if (rowCount === 1) await producer.send({ topic: "orders", messages: [{ key: id, value: JSON.stringify({ id, ...body }) }] })
    return { id }
  })
  await app.listen({ port: 3000 })
}
