/**
 * Asks the producers of this node about their open transactions. One whose producer is not connected anywhere waits.
 */
import { repeatEvery } from "@effectmq/runtime/clock/Ticks"
import * as Effect from "effect/Effect"
import type { Broker } from "./Broker.js"
import type { Client } from "./Clients.js"
import { mayWrite } from "./Topics.js"

const intervalMs = 1000

const askAll = ({ clients, consumers, topics }: Broker) =>
  Effect.gen(function* () {
    const producersByTenant = new Map<string, Map<string, Array<Client>>>()
    for (const client of clients.all) {
      for (const producer of client.ask === undefined ? [] : client.producers) {
        const producers = producersByTenant.get(client.tenant) ?? new Map<string, Array<Client>>()
        const others = producers.get(producer) ?? []
        others.push(client)
        producersByTenant.set(client.tenant, producers.set(producer, others))
      }
    }
    for (const [tenant, producers] of producersByTenant) {
      for (const transaction of yield* consumers.unresolved(tenant, [...producers.keys()])) {
        const topic = topics.find(tenant, transaction.topic)
        const able = producers.get(transaction.producer)?.filter((client) => topic !== undefined && mayWrite(client, topic)) ?? []
        able[Math.floor(Math.random() * able.length)]?.ask?.(transaction)
      }
    }
  })

/** Runs until it is interrupted. */
export const checkBack = (broker: Broker) =>
  askAll(broker).pipe(
    Effect.catchDefect((defect) => Effect.logError("producers cannot be asked about their transactions", defect)),
    repeatEvery(intervalMs)
  )
