// The surroundings of the order service in a simulation: its database, a customer, and a warehouse that reads its events.
import assert from "node:assert/strict"
import { setTimeout as sleep } from "node:timers/promises"
import { PGlite } from "@electric-sql/pglite"
import { Kafka, logLevel } from "kafkajs"
import pg from "pg"

export const shop =
  (startService) =>
  ({ faultsHaveEnded, kafkaBrokers, postgres }) => {
    const database = postgres(PGlite)
    const kafka = () => new Kafka({ brokers: kafkaBrokers, logLevel: logLevel.NOTHING })
    const stored = () => database.query("select id from orders").map(({ id }) => id)
    const shipped = new Set()
    let confirmed = 0

    const setup = async () => {
      const client = new pg.Client(database.url)
      await client.connect()
      await client.query(`create table orders (id text primary key, item text not null);
        create table outbox (id serial primary key, key text not null, value text not null)`)
      await client.end()
      const admin = kafka().admin()
      await admin.createTopics({ topics: [{ topic: "orders" }] })
      await admin.disconnect()
    }

    // The customer repeats an order until the service has confirmed it.
    const customer = async () => {
      while (confirmed === 0 || !faultsHaveEnded()) {
        const response = await fetch(`http://orders:3000/orders/order-${confirmed + 1}`, {
          method: "PUT",
          headers: { "content-type": "application/json" },
          body: JSON.stringify({ item: "tea" }),
          signal: AbortSignal.timeout(5000)
        }).catch(() => undefined)
        if (response?.ok) confirmed++
        await sleep(400)
      }
    }

    const warehouse = async () => {
      const consumer = kafka().consumer({ groupId: "warehouse", sessionTimeout: 6000, heartbeatInterval: 2000 })
      await consumer.subscribe({ topic: "orders", fromBeginning: true })
      await consumer.run({ eachMessage: async ({ message }) => void shipped.add(String(message.key)) })
    }

    return {
      env: { DATABASE_URL: database.url, KAFKA_BROKERS: kafkaBrokers.join(",") },
      setup,
      processes: { orders: startService, warehouse },
      workload: { customer },
      invariants: { "every confirmed order is stored": () => stored().length >= confirmed },
      goals: {
        "every stored order is shipped": () => {
          const lost = stored().filter((id) => !shipped.has(id))
          assert.ok(lost.length === 0, `the warehouse never received ${lost}`)
        }
      }
    }
  }
