/**
 * Gives rules the logins, CONNACKs and checks of rights on this node. Each tenant's events wait in a queue of their own.
 */
import type { AccessEventFields, AccessEvents } from "@effectmq/messaging/pipeline/AccessEvents"
import { agreedNowMs } from "@effectmq/runtime/clock/NodeClock"
import { eventInput } from "../core/Inputs.js"
import { accessEventNames } from "../core/Source.js"
import { type Event, EventQueue } from "../evaluation/EventQueue.js"
import type { WorkList } from "./serveGroup.js"

const eventOf = (name: string, given: AccessEventFields): Event => {
  const timestamp = agreedNowMs()
  // As text, it keeps nothing of the client's packets in memory.
  const text = JSON.stringify(given)
  return {
    name,
    sizeBytes: text.length,
    input: () => eventInput(name, JSON.parse(text), timestamp),
    originFor: ({ job }) => ({
      letter: { key: undefined, value: Buffer.from(text), headers: [] },
      source: name,
      chain: [],
      isAccepted: false,
      isAbandoned: () => job.isStopped
    })
  }
}

/** Returns a function that stops it. */
export const readAccessEvents = (events: AccessEvents, works: WorkList): (() => void) => {
  const queuesByTenant = new Map<string, EventQueue>()
  const connect = (tenant: string, queue: EventQueue | undefined) => {
    for (const name of accessEventNames) {
      events.setReader(
        tenant,
        name,
        queue?.hasReader(name) === true ? (fields) => queue.add(name, () => eventOf(name, fields)) : undefined
      )
    }
  }
  const follow: Parameters<WorkList["onChange"]>[0] = (key, before) => {
    const work = works.byKey.get(key)
    const tenant = (work ?? before)?.job.tenant
    if (tenant === undefined) return
    const queue = queuesByTenant.get(tenant) ?? new EventQueue("access", "the events of clients")
    queue.set(key, work?.job.settings.isPaused === true ? undefined : work?.rule)
    if (queue.isRead) queuesByTenant.set(tenant, queue)
    else queuesByTenant.delete(tenant)
    connect(tenant, queue)
  }
  for (const key of works.byKey.keys()) follow(key, undefined)
  const stop = works.onChange(follow)
  return () => {
    stop()
    for (const tenant of queuesByTenant.keys()) connect(tenant, undefined)
  }
}
