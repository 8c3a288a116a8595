/**
 * `/backlog`: where most messages wait: MQTT sessions, queues of AMQP and consumer groups of Kafka clients.
 */
import { AmqpServer } from "@effectmq/amqp/AmqpServer"
import type { BacklogEntry } from "@effectmq/schemas/admin/Backlog"
import * as HttpRouter from "@effect/platform/HttpRouter"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import { knownTenant, ok, query } from "./AdminRequest.js"
import { ConsumerGroups } from "./ConsumerGroups.js"
import { lookThrough } from "./NamePages.js"
import { BacklogQuery } from "./Queries.js"
import { Sessions } from "./Sessions.js"

/** Looked at in one turn. */
const turnMax = 10_000

/** Of all that it is given it keeps those with most messages. */
class Largest {
  private kept: Array<BacklogEntry> = []
  /** What there is less of is passed over. */
  private least = 0

  constructor(private readonly countMax: number) {}

  add(kind: BacklogEntry["kind"], name: string, messages: number): void {
    if (messages <= this.least) return
    this.kept.push({ kind, name, messages })
    if (this.kept.length >= 2 * this.countMax) this.inOrder()
  }

  inOrder(): ReadonlyArray<BacklogEntry> {
    this.kept.sort((left, right) => right.messages - left.messages)
    if (this.kept.length >= this.countMax) {
      this.kept.length = this.countMax
      this.least = this.kept.at(-1)?.messages ?? 0
    }
    return this.kept
  }
}

export const router = HttpRouter.empty.pipe(
  HttpRouter.get(
    "/backlog",
    Effect.gen(function* () {
      const { limit, tenant } = yield* query(BacklogQuery)
      yield* knownTenant(tenant)
      const largest = new Largest(limit)
      yield* lookThrough((yield* Sessions).ofTenant(tenant)?.values() ?? [], turnMax, ({ clientId, outbound }) => {
        largest.add("session", clientId, outbound.queuedCount)
        return true
      })
      const amqp = Option.getOrUndefined(yield* Effect.serviceOption(AmqpServer))
      for (const [owner, { topology }] of amqp?.hosts.all() ?? []) {
        if (owner !== tenant) continue
        yield* lookThrough(topology.queuesByName.values(), turnMax, ({ definition, queue }) => {
          largest.add("queue", definition.name, queue.counts().ready)
          return true
        })
      }
      const kafka = Option.getOrUndefined(yield* Effect.serviceOption(ConsumerGroups))
      // What cannot be read now is told of by the page of the groups.
      const operations = kafka && Option.getOrUndefined(yield* Effect.option(kafka.groups(tenant)))
      if (operations !== undefined) {
        for (const group of [...operations.coordinator.groups()]) {
          const { lag } = yield* operations.reachableProgress(group)
          largest.add("group", group.classic.groupId, lag)
        }
      }
      return ok(largest.inOrder())
    })
  )
)
