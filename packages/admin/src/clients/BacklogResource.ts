/**
 * `/backlog`: where most messages wait, in all protocols.
 */
import type { BacklogEntry } from "@effectmq/schemas/admin/Backlog"
import { coreRoutes } from "@effectmq/schemas/admin/routes/coreRoutes"
import * as Effect from "effect/Effect"
import { knownTenant, ok } from "../http/AdminRequest.js"
import { ServedProtocols } from "../Protocol.js"
import { handle } from "../http/handle.js"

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

export const handlers = [
  handle(coreRoutes, "GET /backlog", function* (request) {
    const { limit, tenant } = yield* request.query()
    yield* knownTenant(tenant)
    const largest = new Largest(limit)
    for (const protocol of (yield* ServedProtocols).values()) {
      yield* protocol.backlog?.(tenant, (kind, name, messages) => largest.add(kind, name, messages)) ?? Effect.void
    }
    return ok(largest.inOrder())
  })
]
