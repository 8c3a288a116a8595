/**
 * The stored sessions that a restart has read and not yet rebuilt. A session is rebuilt when it is looked up, and the others follow in the
 * background. A stand-in keeps their messages in the log meanwhile.
 */
import { addStandIn } from "@effectmq/messaging/space/StandIn"
import { Steps } from "@effectmq/runtime/scheduler/Steps"
import type { Session } from "../sessions/core/Session.js"
import type { SessionContext } from "../sessions/core/SessionPorts.js"
import type { LoadedSession } from "./LoadedSession.js"
import type { SessionIndex } from "./SessionIndex.js"
import type { Dormant, SessionOwner } from "../sessions/SessionTable.js"

/** The background work waits this long, so that it does not slow the opening of the listeners. */
const beginningMs = 500
const slotsPerLook = 1024

export class DormantSessions implements Dormant<Session> {
  private readonly releaseStandIn: () => void
  private isStopped = false

  constructor(
    private readonly context: SessionContext<Session>,
    private readonly index: SessionIndex,
    private readonly rebuild: (clientId: string, loaded: LoadedSession) => Session
  ) {
    this.releaseStandIn = addStandIn(context.space, index.size)
  }

  get size(): number {
    return this.index.size
  }

  *clientIds(): Generator<string> {
    for (let slot = 0; slot < this.index.slotCount; slot++) yield this.index.clientIdOf(slot)
  }

  wasStored(clientId: string): boolean {
    return this.index.slotOf(clientId) >= 0
  }

  ownerOf(clientId: string): SessionOwner | undefined {
    const header = this.index.headerOf(this.index.slotOf(clientId))
    return header && { clientId, user: header.user, external: header.external }
  }

  wake(clientId: string): Session | undefined {
    return this.wakeSlot(this.index.slotOf(clientId))
  }

  private wakeSlot(slot: number): Session | undefined {
    const loaded = this.index.take(slot)
    return loaded && this.rebuild(this.index.clientIdOf(slot), loaded)
  }

  /** Rebuilds the sessions that others depend on. */
  *wakeUrgent(): Generator<undefined, void> {
    for (let slot = 0; slot < this.index.slotCount; slot++) {
      const woken = this.index.isUrgent(slot) ? this.wakeSlot(slot) : undefined
      if (woken !== undefined || slot % slotsPerLook === 0) yield
    }
  }

  wakeAll(done: () => void): void {
    const { log, time } = this.context.space
    let slot = 0
    const steps = new Steps("mqtt.dormant-sessions")
    const wakeSome = (): void => {
      if (this.isStopped) return
      while (slot < this.index.slotCount) {
        this.wakeSlot(slot++)
        if (steps.isDue()) return pause()
      }
      this.releaseStandIn()
      done()
    }
    // Node accepts one connection in a turn, so a fleet that connects needs many short turns.
    const resume = () => steps.resume(wakeSome)
    const pause = () => {
      if (log.arrivals.isFleet && !log.isCountAwaited) log.arrivals.rest(resume)
      else log.arrivals.restBriefly(resume)
    }
    time.after(beginningMs, resume)
  }

  stop(): void {
    this.isStopped = true
  }
}
