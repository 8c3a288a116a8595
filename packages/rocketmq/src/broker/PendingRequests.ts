/**
 * The requests of this node's clients that wait for a reply. A reply names its request by the correlation id, which the requester has chosen
 * at random, and goes to that requester alone. Replies are not stored.
 */
import type { CallOf } from "@effectmq/schemas/rpc/RocketMqNodeRpcs"
import type { Capacities } from "./Capacities.js"
import type { Client } from "./Clients.js"
import type { Properties } from "../core/Message.js"
import { brokerName } from "../core/names.js"
import { refuse } from "../core/Refusal.js"

interface Pending {
  readonly client: Client
  /** The stored topic that the request was sent to. */
  readonly topic: string
  readonly untilMs: number
}

const pushReplyCode = 326
const discarded = "the oldest request that waits for a reply is discarded"
const waitMsMax = 3_600_000
export const correlationIdLengthMax = 128

export class PendingRequests {
  private readonly byTenant = new Map<string, Map<string, Pending>>()

  constructor(private readonly capacities: Capacities) {}

  /** If these are the properties of a request, waits for its reply and adds the name from which responders derive the reply topic. */
  note(client: Client, topic: string, properties: Properties): void {
    const correlationId = properties.has("REPLY_TO_CLIENT") ? properties.get("CORRELATION_ID") : undefined
    if (correlationId === undefined) return
    if (correlationId.length > correlationIdLengthMax) refuse("message", "the correlation id of a request is too long")
    properties.set("CLUSTER", brokerName)
    const pending = this.byTenant.get(client.tenant) ?? new Map<string, Pending>()
    this.byTenant.set(client.tenant, pending)
    // A consumer that passes a request on must not take the reply away from its requester.
    if (this.find(client.tenant, correlationId) !== undefined) return
    if (this.capacities.isExceeded("rocketmq.pendingRequestsMax", pending.size + 1, client.tenant, discarded))
      pending.delete(pending.keys().next().value as string)
    const waitMs = Math.min(waitMsMax, Number(properties.get("TTL")) || waitMsMax)
    // A copy, because a part of a string keeps the whole string in memory.
    pending.set(Buffer.from(correlationId).toString(), { client, topic, untilMs: performance.now() + waitMs })
  }

  topicOf(tenant: string, correlationId: string): string | undefined {
    return this.find(tenant, correlationId)?.topic
  }

  deliver({ body, correlationId, fields, tenant }: CallOf<"DeliverReply">): boolean {
    const client = this.find(tenant, correlationId)?.client.current()
    if (client?.tell === undefined || client.connection.saturated) return false
    this.byTenant.get(tenant)?.delete(correlationId)
    client.tell({ code: pushReplyCode, fields, body: Buffer.from(body.buffer, body.byteOffset, body.length) })
    return true
  }

  sweep(): void {
    for (const [tenant, pending] of this.byTenant) {
      for (const id of pending.keys()) if (this.find(tenant, id) === undefined) pending.delete(id)
      if (pending.size === 0) this.byTenant.delete(tenant)
    }
  }

  private find(tenant: string, correlationId: string): Pending | undefined {
    const found = this.byTenant.get(tenant)?.get(correlationId)
    return found !== undefined && found.untilMs > performance.now() && !found.client.current().isClosed ? found : undefined
  }
}
