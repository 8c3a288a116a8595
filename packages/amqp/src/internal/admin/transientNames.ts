/**
 * A detached virtual host knows only the durable queues and exchanges. An import through it asks the home for the others, so that it refuses
 * a durable object with one of their names, as the home would.
 */
import { ClusterLook } from "@effectmq/admin/Watches"
import type { AmqpExchangeSummary, AmqpQueueSummary } from "@effectmq/schemas/admin/Amqp"
import { nextTurn } from "@effectmq/schemas/Ticks"
import * as Effect from "effect/Effect"
import { attempt, isDetached } from "../../admin/AmqpHost.js"
import { emptyTable } from "../../codec/FieldTable.js"
import { checkSameExchange, checkSameQueue } from "../../exchanges/Equivalence.js"
import type { VirtualHost } from "../../exchanges/VirtualHost.js"
import { queueLocked } from "../queueLocked.js"

interface Listed {
  readonly name: string
  readonly durable: boolean
  readonly exclusive?: boolean
}

/** A page is parsed in one turn of the event loop. */
const pageSize = 5000

/** Without an answer the result is empty: transient objects do not outlive a lost home, and a home that is only slow resolves the conflict. */
const readTransient = <A extends Listed>(path: string, tenant: string) =>
  Effect.gen(function* () {
    const look = yield* ClusterLook
    const transientByName = new Map<string, A>()
    const query = new URLSearchParams({ tenant, limit: String(pageSize) })
    for (;;) {
      const { status, text } = yield* look(`${path}?${query}`, "viewer")
      const page: ReadonlyArray<A> = status === 200 ? JSON.parse(text) : []
      for (const one of page) if (!one.durable || one.exclusive === true) transientByName.set(one.name, one)
      const last = page[pageSize - 1]
      if (last === undefined) return transientByName
      query.set("after", last.name)
      yield* nextTurn
    }
  })

/** Makes a check that reads each tenant's list once. `refuse` throws what the home would answer. */
const makeCheck = <A extends Listed, Asked extends Listed>(
  path: string,
  refuse: (hostName: string, known: A, asked: Asked) => void
) =>
  Effect.map(
    Effect.cachedFunction((tenant: string) => readTransient<A>(path, tenant)),
    (transientOf) => (host: VirtualHost, tenant: string, asked: Asked) =>
      Effect.gen(function* () {
        const known = isDetached(host) && asked.durable ? (yield* transientOf(tenant)).get(asked.name) : undefined
        if (known !== undefined) yield* attempt(() => refuse(host.name, known, asked))
      })
  )

export const makeQueueNameCheck = makeCheck("/amqp/queues", (hostName, known: AmqpQueueSummary, _: Listed) => {
  if (known.exclusive) throw queueLocked(hostName, known.name)
  const queue = { ...known, arguments: emptyTable }
  checkSameQueue(hostName, queue, { ...queue, durable: true })
})

export const makeExchangeNameCheck = makeCheck(
  "/amqp/exchanges",
  (hostName, known: AmqpExchangeSummary, { type }: Listed & { readonly type: string }) => {
    const exchange = { ...known, arguments: emptyTable }
    checkSameExchange(hostName, exchange, { ...exchange, durable: true, type })
  }
)
