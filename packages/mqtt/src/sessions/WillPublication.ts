/**
 * A will on its way [MQTT5 3.1.2.5]. It is stored until the broker has taken it over, so that a crash can neither lose it nor, at QoS 2,
 * publish it twice: in the log its origin says that it was published; who gets it without the log gets it when it is no longer stored.
 * At QoS 0 that of a persistent session is not stored any more, and any is taken over at once.
 */
import { Message } from "@effectmq/messaging/messages/Message"
import { decideWill, passWill } from "@effectmq/messaging/pipeline/passWill"
import type { Pipeline } from "@effectmq/messaging/pipeline/Pipeline"
import type { Acknowledger, PublishedWill } from "@effectmq/messaging/routing/Publish"
import type { KeptWill } from "@effectmq/messaging/SpacePeers"
import type { StorageError } from "@effectmq/storage/StorageError"
import type { Will } from "../codec/Packets.js"
import type { Session } from "./core/Session.js"
import type { SessionContext, SessionPublisher } from "./core/SessionPorts.js"
import type { StoredWill } from "./core/SessionRecords.js"

const retryMs = 1000

export const willMessage = (clientId: string, will: Will, nowMs: number, origin: string | undefined): Message => {
  const { topic, payload, qos, retain, properties, messageExpirySeconds } = will
  const expiresAtMs = messageExpirySeconds === undefined ? 0 : nowMs + messageExpirySeconds * 1000
  return new Message(topic, payload, 0, payload.length, qos, retain, properties, nowMs, expiresAtMs, clientId, origin)
}

export class WillPublication implements Acknowledger, PublishedWill {
  readonly publishedWill: PublishedWill = this
  private deliver: (() => void) | undefined
  private isOver = false

  constructor(
    private readonly context: SessionContext<Session>,
    private readonly owner: SessionPublisher,
    private readonly will: Will,
    /** undefined where it is not stored. */
    private readonly origin: string | undefined,
    /** The broker has taken it over. */
    private readonly done: () => void = () => {},
    readonly willConnection: number | undefined = undefined,
    readonly waitedMs: () => number = () => 0,
    /** Called when no later message can overtake it, or when it is given up. */
    private readonly arrived: () => void = () => {}
  ) {}

  publish(pipeline = this.context.pipeline): void {
    const { context, owner, will } = this
    const { space } = context
    const given = willMessage(owner.clientId, will, context.nowMs(), will.qos === 0 ? undefined : this.origin)
    const mayPublish = (topic: string, retain: boolean) => context.mayPublish(owner, { topic, retain })
    const from = { tenant: space.tenant, user: owner.user, rules: space.rules, mayPublish }
    const decided = pipeline?.mayWait === true ? decideWill(pipeline, given, from) : pipeline
    if (decided instanceof Promise) return this.publishWhenDecided(decided)
    const passed = passWill(decided, given, from)
    this.deliver = undefined
    if (passed === undefined) return this.over(undefined)
    const { message, trace } = passed
    if (trace === undefined) space.publish(message, this)
    else trace.around(message, this, (acknowledger) => space.publish(message, acknowledger))
    if (will.qos === 0) this.over(undefined)
  }

  /** If the broker stops first, a stored will is published after the next start. */
  private publishWhenDecided(decision: Promise<Pipeline>): void {
    const listeners = this.context.space.interruptionListeners
    const cancel = (): void => {
      listeners.delete(cancel)
      this.arrived()
    }
    listeners.add(cancel)
    void decision.then((decided) => {
      if (listeners.delete(cancel)) this.publish(decided)
    })
  }

  private over(deliver: (() => void) | undefined): void {
    if (this.isOver) return
    this.isOver = true
    const delivered = (): void => {
      deliver?.()
      this.whenForwarded()
    }
    if (this.origin !== undefined)
      this.context.journal.willChanged(this.owner.clientId, this.origin, undefined, deliver && delivered)
    this.done()
    if (deliver === undefined) this.whenForwarded()
  }

  /** Nothing else waits for the other shard groups at QoS 0. */
  private whenForwarded(): void {
    const { peers } = this.context.space
    if (this.will.qos === 0 && peers?.whenForwarded !== undefined) peers.whenForwarded(this.arrived)
    else this.arrived()
  }

  deliverLater(_token: number, deliver: () => void): void {
    this.deliver = deliver
  }

  acknowledged(_token: number, error: StorageError | undefined, _matched: number, source: number): void {
    const { context, origin, deliver, will } = this
    if (will.qos === 0) return
    if (origin === undefined) {
      this.done()
      return this.arrived()
    }
    // In the log it has reached whoever must get it once: what else failed is not worth doing that again.
    const isLogged = source >= 0 && will.qos === 2
    if (error !== undefined && !isLogged) {
      context.space.time.after(retryMs, () => this.publish())
      return
    }
    if (isLogged) deliver?.()
    this.over(isLogged ? undefined : deliver)
  }
}

/** The session's will as another shard group keeps it. */
export const keptWillOf = ({ clientId, connection, expirySeconds, external, user, will }: Session): KeptWill | undefined =>
  will && {
    message: willMessage(clientId, will, connection, undefined),
    delaySeconds: Math.min(will.delaySeconds, expirySeconds),
    user,
    external
  }

/** The will as it is stored apart from its session. */
export const ownedBy = ({ external, user }: Pick<SessionPublisher, "external" | "user">, will: Will): StoredWill => ({
  ...will,
  owner: { user, external }
})
