/**
 * A detached virtual host knows only the durable queues and exchanges. An import through it asks the home for the others, so that it refuses
 * a durable object with one of their names, as the home would.
 */
import { ClusterLook, type Look } from "@effectmq/admin/watches/Watches"
import type { AmqpExchangeSummary, AmqpQueueSummary } from "@effectmq/schemas/admin/Amqp"
import { sortInSteps } from "@effectmq/runtime/scheduler/sortInSteps"
import { inSteps, visitInSteps } from "@effectmq/runtime/scheduler/inSteps"
import { nextTurnOf } from "@effectmq/runtime/scheduler/turns"
import * as Effect from "effect/Effect"
import { attempt, isDetached } from "../AmqpHost.js"
import { AmqpServer } from "../../AmqpServer.js"
import { emptyTable } from "../../codec/FieldTable.js"
import { checkSameExchange, checkSameQueue } from "../../topology/Equivalence.js"
import type { VirtualHost } from "../../hosts/VirtualHost.js"
import { queueLocked } from "../../queue/queueLocked.js"

interface Listed {
  readonly name: string
  readonly durable: boolean
  readonly exclusive?: boolean
}

/** A page is parsed in one turn of the event loop. */
const pageSize = 5000

/** The most characters that a name can have. */
const nameLengthMax = 255

/** A text that sorts shortly before the name. */
const textBefore = (name: string): string => [...name.slice(0, nameLengthMax)].slice(0, -1).join("")

/**
 * Reads the pages that can have one of the names. It stops without an answer: transient objects do not outlive a lost home, and a home that
 * is only slow resolves the conflict.
 */
const readTransient = <A extends Listed>(look: Look, path: string, tenant: string, names: ReadonlyArray<string>) =>
  Effect.gen(function* () {
    const transientByName = new Map<string, A>()
    let after = ""
    for (const name of yield* inSteps("amqp.transient-names", () =>
      sortInSteps(names, (left, right) => (left < right ? -1 : left > right ? 1 : 0))
    )) {
      while (after < name) {
        if (after < textBefore(name)) after = textBefore(name)
        const { status, text } = yield* look(
          `${path}?${new URLSearchParams({ tenant, after, limit: String(pageSize) })}`,
          "viewer"
        )
        const page: ReadonlyArray<A> = status === 200 ? JSON.parse(text) : []
        for (const one of page) if (!one.durable || one.exclusive === true) transientByName.set(one.name, one)
        const last = page[pageSize - 1]
        if (last === undefined) return transientByName
        after = last.name
        yield* nextTurnOf("amqp.transient-names")
      }
    }
    return transientByName
  })

/** Makes a check for the objects of one import, which asks each home once. `refuse` throws what the home would answer. */
const makeCheck =
  <A extends Listed, Asked extends Listed>(path: string, refuse: (hostName: string, known: A, asked: Asked) => void) =>
  <Entry extends Listed>(entries: ReadonlyArray<Entry>, tenantOf: (entry: Entry) => string) =>
    Effect.gen(function* () {
      // `ResourceNeeds` does not include it, so a program that serves these routes itself may lack it.
      const look = yield* Effect.serviceOption(ClusterLook)
      const server = yield* AmqpServer
      const namesByTenant = new Map<string, Array<string>>()
      yield* visitInSteps("amqp.transient-names", entries, (entry) => {
        const tenant = tenantOf(entry)
        if (entry.durable && namesByTenant.get(tenant)?.push(entry.name) === undefined) namesByTenant.set(tenant, [entry.name])
      })
      const read = (tenant: string) =>
        // While the virtual host has no home, this node would answer itself, and restore the virtual host for each page.
        look._tag === "Some" && server.home(tenant).is === "there"
          ? readTransient<A>(look.value, path, tenant, namesByTenant.get(tenant) ?? [])
          : Effect.succeed(new Map<string, A>())
      // A failure is kept too, so a home that does not answer is asked only once.
      const readsByTenant = new Map<string, ReturnType<typeof read>>()
      const transientOf = Effect.fnUntraced(function* (tenant: string) {
        const once = readsByTenant.get(tenant) ?? (yield* Effect.cached(read(tenant)))
        readsByTenant.set(tenant, once)
        return yield* once
      })
      return (host: VirtualHost, tenant: string, asked: Asked) =>
        Effect.gen(function* () {
          const known = isDetached(host) && asked.durable ? (yield* transientOf(tenant)).get(asked.name) : undefined
          if (known !== undefined) yield* attempt(() => refuse(host.name, known, asked))
        })
    })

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
