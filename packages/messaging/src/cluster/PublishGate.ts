/**
 * Holds a group's publishes while it is not certain that the group is online and has the routes of the others.
 *
 * Invariant: the gate is open only for a short lease that each tick renews, so a process that stood still finds it closed.
 */
import type { Ownership, OwnershipWaiter } from "@effectmq/cluster/ownership/Ownership"
import { Steps } from "@effectmq/runtime/scheduler/Steps"
import { definiteError } from "@effectmq/storage/WriteOutcome"
import { LargeMap } from "@effectmq/runtime/collections/LargeMap"
import { type Budget, noBudget } from "@effectmq/runtime/memory/MemoryBudget"
import type { Message } from "../messages/Message.js"
import { type Acknowledger, outOfOrder } from "../routing/Publish.js"
import type { TenantSpace } from "../space/TenantSpace.js"
import type { Time } from "@effectmq/runtime/clock/Time"
import { defaultForwardingLimits, type ForwardingLimits } from "../limits/BufferLimits.js"
import type { OwnOutage } from "./OwnOutage.js"
import { tickMs } from "./routes/Router.js"

export interface GateParts {
  readonly budget?: Budget
  readonly time: Time
  readonly ownership: Pick<Ownership, "hasCaughtUp">
  /** A cause that keeps it cut off until an operator acts, such as a full disk. Publishers do not wait for that. */
  readonly fault?: () => string | undefined
  readonly limits?: () => ForwardingLimits
}

interface Held {
  readonly space: TenantSpace
  readonly message: Message
  readonly acknowledger: Acknowledger | undefined
  readonly token: number
}

/** The gate closes by itself if the next tick is much too late. */
const leaseMs = tickMs + 500

const tooMuch = definiteError({
  reason: "full",
  message: "this node is cut off from its cluster, and its buffer is full: see mqtt.forwarding.heldBytesMax"
})
const withdrawn = definiteError({ reason: "io", message: "the shard group of the client publishes the will itself" })

export class PublishGate implements OwnershipWaiter {
  openUntilMs = 0
  private held: Array<Held> = []
  private heldBytes = 0
  /** A release has paused, or was interrupted because the gate closed. New messages must be held meanwhile, so that they overtake none. */
  isBetweenSteps = false
  private isStepScheduled = false
  /** The messages that come before `held`, oldest last. */
  private releasing: Array<Held> = []
  private isWillHandled: ReturnType<OwnOutage["handledWills"]> = () => false
  /** The clients whose handled will was skipped. Another will of such a client belongs to a connection after the outage. */
  private readonly skippedClients = new LargeMap<string, true>()
  /** The next step releases as many additional messages as have arrived since the last one, so that a release ends under any load. */
  private arrivedCount = 0

  constructor(
    private readonly parts: GateParts,
    private readonly outage: OwnOutage,
    private readonly caughtUp: () => void
  ) {}

  get heldCount(): number {
    return this.held.length + this.releasing.length
  }

  wake(): void {
    this.caughtUp()
  }

  /** Returns whether the gate is open. Hearing of a leader again is not enough, since the news that this node was fenced comes after that. */
  renew(hasRoutes: boolean): boolean {
    const isOpen = this.parts.ownership.hasCaughtUp(this) && hasRoutes
    this.openUntilMs = isOpen ? this.parts.time.nowMs() + leaseMs : 0
    return isOpen
  }

  /** Returns false if the message is refused. */
  hold(space: TenantSpace, message: Message, acknowledger: Acknowledger | undefined, token: number): boolean {
    const will = acknowledger?.publishedWill
    const fault = acknowledger === undefined || will !== undefined ? undefined : this.parts.fault?.()
    const isOwnWill = will !== undefined && will.isOfOtherGroup !== true
    const { heldBytesMax, heldWillBytesMax } = this.parts.limits?.() ?? defaultForwardingLimits
    // A refused will of QoS 1 or 2 would stay in memory too, and its retry could come after the keeper's report is forgotten.
    const bytesMax = !isOwnWill
      ? (this.parts.budget ?? noBudget).of.heldPublishes.capped(heldBytesMax)
      : message.qos === 0
        ? heldWillBytesMax
        : Number.POSITIVE_INFINITY
    if (fault !== undefined || this.heldBytes > bytesMax) {
      const setting = isOwnWill ? "mqtt.forwarding.heldWillBytesMax" : "mqtt.forwarding.heldBytesMax"
      if (fault === undefined) space.counters.reachedLimits.note(setting)
      const error = fault === undefined ? tooMuch : definiteError({ reason: "full", message: `this node ${fault}` })
      acknowledger?.acknowledged(token, error, 0, -1, -1)
      return false
    }
    const kept = message.compact()
    this.heldBytes += kept.sizeBytes
    if (this.isStepScheduled) this.arrivedCount++
    this.held.push({ space, message: kept, acknowledger, token })
    return true
  }

  /** Publishes the held messages in steps, apart from wills that another group has published, and messages that would overtake a retry. */
  release(): void {
    if (!this.isStepScheduled) this.releaseSome(new Steps("messaging.publish-gate"))
  }

  private releaseSome(steps: Steps): void {
    this.isBetweenSteps = false
    for (let next = this.takeOldest(); next !== undefined; next = this.takeOldest()) {
      this.pass(next)
      if (this.arrivedCount > 0) this.arrivedCount--
      else if (steps.isDue()) return this.pause(steps)
    }
  }

  private pause(steps: Steps): void {
    this.isBetweenSteps = true
    this.isStepScheduled = true
    steps.resume(() => {
      this.isStepScheduled = false
      if (this.parts.time.nowMs() <= this.openUntilMs) this.releaseSome(steps)
    })
  }

  private takeOldest(): Held | undefined {
    if (this.releasing.length === 0) {
      this.releasing = this.held.reverse()
      this.held = []
      // A will that is held after this belongs to a later connection than the outage.
      this.isWillHandled = this.outage.handledWills()
      this.outage.clear()
      if (this.skippedClients.size > 0) this.skippedClients.clear()
    }
    return this.releasing.pop()
  }

  private pass({ space, message, acknowledger, token }: Held): void {
    this.heldBytes -= message.sizeBytes
    const will = acknowledger?.publishedWill
    const isHandled =
      will !== undefined && will.isOfOtherGroup !== true && this.skipWill(space.tenant, message.publisher, will.willConnection)
    if (isHandled) acknowledger?.acknowledged(token, undefined, 0, -1, -1)
    else if (will?.isWithdrawn?.() === true) acknowledger?.acknowledged(token, withdrawn, 0, -1, -1)
    else if (acknowledger?.wouldOvertake?.(token) === true) this.askForRetry(acknowledger, token)
    else space.publish(message, acknowledger, token)
  }

  /** Returns true if another group has handled the will of this connection. At most one will of a client is skipped. */
  private skipWill(tenant: string, clientId: string, connection: number | undefined): boolean {
    const key = `${tenant}\0${clientId}`
    if (!this.isWillHandled(tenant, clientId, connection) || this.skippedClients.has(key)) return false
    this.skippedClients.set(key, true)
    return true
  }

  /** This ends the publisher's connection. The gate is closed meanwhile, so that its will is held behind its other messages. */
  private askForRetry(acknowledger: Acknowledger, token: number): void {
    const { openUntilMs } = this
    this.openUntilMs = 0
    acknowledger.acknowledged(token, outOfOrder, 0, -1, -1)
    this.openUntilMs = openUntilMs
  }
}
