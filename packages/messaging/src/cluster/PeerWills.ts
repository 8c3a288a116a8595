/**
 * The wills of one tenant's clients on this node, as other nodes are told of them, and those of clients on the others.
 *
 * Where a node is lost, the lowest of those that are there publishes them, each after its delay unless its client has come back.
 */
import type { ExternalIdentity } from "@effectmq/schemas/metadata/ExternalIdentity"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { Message } from "../Message.js"
import { appendMessage, readMessages } from "../MessageRecord.js"
import { passWill } from "../pipeline/passWill.js"
import type { KeptWill } from "../SpacePeers.js"
import type { TenantSpace } from "../TenantSpace.js"

export type WillChange = readonly [
  clientId: string,
  batch: string | null,
  delaySeconds: number,
  user?: string,
  external?: ExternalIdentity
]

const changeOf = (clientId: string, will: KeptWill | undefined): WillChange => {
  if (will === undefined) return [clientId, null, 0]
  const builder = new RecordBatchBuilder()
  appendMessage(builder, will.message)
  const change = [clientId, builder.finish().toString("base64"), will.delaySeconds] as const
  if (will.user === undefined) return change
  return will.external === undefined ? [...change, will.user] : [...change, will.user, will.external]
}

/** Of a lost node's client, waiting for its delay to pass. */
interface Due {
  readonly stop: () => void
  readonly publish: () => void
}

/** Timers take no longer ones. */
const delayMsMax = 2 ** 31 - 1

/** As published now: its expiry interval begins here too [MQTT5 3.1.3.2.4]. */
const renewed = (message: Message, nowMs: number, topic = message.topic): Message => {
  const { payload, qos, retain, properties, publisher, origin } = message
  const expiresAtMs = message.expiresAtMs === 0 ? 0 : nowMs + message.expiresAtMs - message.publishedAtMs
  return new Message(topic, payload, 0, payload.length, qos, retain, properties, nowMs, expiresAtMs, publisher, origin)
}

export class PeerWills {
  private readonly own = new Map<string, KeptWill>()
  private changed = new Set<string>()
  private readonly willsByNode = new Map<number, Map<string, KeptWill>>()
  private readonly dueByClientId = new Map<string, Due>()

  constructor(private readonly space: TenantSpace) {}

  /** Of a client of this node; answers whether the others are to hear of it. */
  set(clientId: string, will: KeptWill | undefined): boolean {
    if (will !== undefined) this.own.set(clientId, will)
    else if (!this.own.delete(clientId)) return false
    this.changed.add(clientId)
    return true
  }

  take(): ReadonlyArray<WillChange> {
    const changes = [...this.changed].map((clientId) => changeOf(clientId, this.own.get(clientId)))
    this.changed.clear()
    return changes
  }

  *whole(): Generator<WillChange> {
    for (const [clientId, will] of this.own) yield changeOf(clientId, will)
  }

  learn(nodeId: number, changes: ReadonlyArray<WillChange>): void {
    const wills = this.willsByNode.get(nodeId) ?? new Map<string, KeptWill>()
    this.willsByNode.set(nodeId, wills)
    for (const [clientId, batch, delaySeconds, user, external] of changes) {
      if (batch === null) wills.delete(clientId)
      else
        readMessages(Buffer.from(batch, "base64"), undefined, (message) =>
          wills.set(clientId, { message, delaySeconds, user, external })
        )
    }
  }

  /** It tells all anew, or has left. */
  forget(nodeId: number): void {
    this.willsByNode.delete(nodeId)
  }

  /** The node is lost. */
  publish(nodeId: number): void {
    const { space } = this
    const wills = this.willsByNode.get(nodeId) ?? []
    this.willsByNode.delete(nodeId)
    for (const [clientId, { message, delaySeconds, user, external }] of wills) {
      const publish = () => {
        this.dueByClientId.delete(clientId)
        this.publishOne(renewed(message, space.time.nowMs()), user, external)
      }
      if (delaySeconds === 0) publish()
      else {
        const stop = space.time.after(Math.min(delaySeconds * 1000, delayMsMax), publish)
        this.dueByClientId.set(clientId, { stop, publish })
      }
    }
  }

  private publishOne(will: Message, user: string | undefined, external: ExternalIdentity | undefined): void {
    const { space } = this
    const { delayed, pipeline, rules, tenant } = space
    // Where MQTT has not opened the tenant, nobody can say.
    const mayPublish = (topic: string) =>
      delayed.mayPublish?.(renewed(will, will.publishedAtMs, topic), { user, external, receivedAtMs: will.publishedAtMs }) ===
      true
    const passed = passWill(pipeline, will, { tenant, user, rules, mayPublish })
    if (passed === undefined) return
    const { message, trace } = passed
    if (trace === undefined) space.publish(message)
    else trace.around(message, undefined, (acknowledger) => space.publish(message, acknowledger))
  }

  /** A client has come to this node or another. Its delayed will is not published any more, unless it wants nothing of what was. */
  clientCame(clientId: string, startsNew: boolean): void {
    const due = this.dueByClientId.get(clientId)
    if (due === undefined) return
    due.stop()
    this.dueByClientId.delete(clientId)
    if (startsNew) due.publish()
  }
}
