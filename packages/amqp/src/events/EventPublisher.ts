/**
 * Publishes this node's events to `amq.rabbitmq.event` in the virtual host `/`, in their order and at most once.
 *
 * Events wait for a later turn, because they arise in the middle of changes to connections and virtual hosts.
 */
import { connectionIdOf } from "../connections/connectionIdOf.js"
import { Fifo } from "@effectmq/runtime/collections/Fifo"
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import { stringifyWithBigInts } from "@effectmq/schemas/json/ExactJson"
import { nextTurnOf } from "@effectmq/runtime/scheduler/turns"
import { agreedNowMs } from "@effectmq/runtime/clock/NodeClock"
import * as Effect from "effect/Effect"
import { type AmqpMessage, framedMessage } from "../messages/AmqpMessage.js"
import { writeProperties } from "../codec/ContentHeader.js"
import { tableFromJson } from "../codec/JsonTable.js"
import type { VirtualHost } from "../hosts/VirtualHost.js"
import { eventExchange, type EventSink } from "../hosts/EventSink.js"

export interface EventPorts {
  readonly nodeId: number
  readonly nodeName: string
  /** The limit on the events that wait. Default 20,000. */
  readonly waitingMax?: number | undefined
  /** The virtual host `/` or its mirror; undefined while this node cannot reach it. */
  readonly host: Effect.Effect<VirtualHost | undefined>
  /** Why publishers have to wait. */
  readonly blockedBy: () => string | undefined
  readonly run: (effect: Effect.Effect<void>) => void
}

interface Event {
  readonly routingKey: string
  readonly headers: Readonly<Record<string, unknown>>
  readonly atMs: number
}

const publishedPerTurn = 500
const warningIntervalMs = 60_000
const noBody = Buffer.alloc(0)

/** Clients choose names and arguments, and all headers must fit into one frame of every consumer. */
const textLengthMax = 255
const tableBytesMax = 255

const shortened = (value: unknown): unknown => {
  if (typeof value === "string") return value.slice(0, textLengthMax)
  return typeof value === "object" && Buffer.byteLength(stringifyWithBigInts(value)) > tableBytesMax ? undefined : value
}

const messageOf = ({ atMs, headers, routingKey }: Event, node: string) => {
  const given = Object.entries({ ...headers, node, timestamp_in_ms: atMs }).filter(([, value]) => value !== undefined)
  const properties = { headers: tableFromJson(Object.fromEntries(given)), deliveryMode: 2, timestamp: Math.floor(atMs / 1000) }
  const facts = { persistent: true, priority: -1, expirationMs: -1, publishedAtMs: atMs }
  return framedMessage(eventExchange.name, routingKey, writeProperties(properties), noBody, facts)
}

export class EventPublisher implements EventSink {
  private readonly waiting = new Fifo<Event>()
  private isDraining = false
  private warnedAtMs = Number.NEGATIVE_INFINITY

  constructor(private readonly ports: EventPorts) {}

  connectionName(connection: Parameters<EventSink["connectionName"]>[0], formerId?: string): string {
    return `${connection.remoteAddress}:${connection.remotePort} -> ${connectionIdOf(this.ports.nodeId, connection, formerId)}`
  }

  publish(routingKey: string, headers: Event["headers"]): void {
    const { waitingMax = 20_000 } = this.ports
    if (this.waiting.length >= waitingMax) return this.warn(`more than ${waitingMax} are waiting: see amqp.events.waitingMax`)
    const kept = Object.fromEntries(Object.entries(headers).map(([name, value]) => [name, shortened(value)]))
    this.waiting.push({ routingKey, headers: kept, atMs: agreedNowMs() })
    if (this.isDraining) return
    this.isDraining = true
    this.ports.run(Effect.catchDefect(this.drain(), (defect) => Effect.logError("an event could not be published", defect)))
  }

  private drain(): Effect.Effect<void> {
    return Effect.gen({ self: this }, function* () {
      while (this.waiting.length > 0) {
        yield* nextTurnOf("amqp.event-publisher")
        const host = yield* this.ports.host
        yield* awaitCallback<void>((resume) => this.routeBatch(host, () => resume(Effect.void)))
      }
    }).pipe(Effect.ensuring(Effect.sync(() => Object.assign(this, { isDraining: false }))))
  }

  /** The router's backlog has no limit, so events stay under their own limit until the router takes them. */
  private routeBatch(host: VirtualHost | undefined, done: () => void): void {
    const drop = (why?: string): void => {
      for (let left = Math.min(this.waiting.length, publishedPerTurn); left > 0; left--) this.waiting.shift()
      if (why !== undefined) this.warn(why)
      done()
    }
    const exchange = host?.topology.exchange(eventExchange.name)
    if (host === undefined || exchange === undefined) return drop("this node cannot reach the virtual host /")
    if (exchange.bindingsByKey.size === 0) return drop()
    const blocked = this.ports.blockedBy()
    if (blocked !== undefined) return drop(`the node is ${blocked}`)
    // An event has no publisher, so it reaches topics by the rights of dead letters.
    host.router.publishOwn(exchange, this.takeBatch(), done)
  }

  private *takeBatch(): Generator<AmqpMessage> {
    for (let left = Math.min(this.waiting.length, publishedPerTurn); left > 0; left--) {
      // An alarm may have begun while the last event waited.
      if (this.ports.blockedBy() !== undefined) return
      const event = this.waiting.shift() as Event
      try {
        yield messageOf(event, this.ports.nodeName)
      } catch (defect) {
        // The router may ask in a later turn, where an exception would stop the node.
        this.ports.run(Effect.logError("an event could not be published", defect))
      }
    }
  }

  private warn(why: string): void {
    if (performance.now() - this.warnedAtMs < warningIntervalMs) return
    this.warnedAtMs = performance.now()
    this.ports.run(Effect.logWarning(`events of ${eventExchange.name} are dropped: ${why}`))
  }
}
