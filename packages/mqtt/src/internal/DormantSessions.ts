/**
 * The stored sessions that a restart has read and not yet rebuilt. A session is rebuilt when it is looked up, and the others follow in the
 * background. A stand-in keeps their messages in the log meanwhile.
 */
import { addStandIn } from "@effectmq/messaging/StandIn"
import { Steps } from "@effectmq/schemas/Ticks"
import type { Session } from "../core/Session.js"
import type { SessionContext } from "../core/SessionPorts.js"
import type { LoadedSession } from "../SessionStore.js"
import type { Dormant, SessionOwner } from "./SessionTable.js"

/**
 * A session may stay dormant if nothing but its own client depends on it. That excludes a will, unfinished exchanges, and filters that
 * begin with `$`: shared and exclusive subscriptions concern other clients, and the stand-in does not match such topics.
 */
export const mayStayDormant = ({ header, progress, subscriptionsByFilter }: LoadedSession): boolean => {
  if (header?.will !== undefined || (progress !== undefined && progress.inflight.length + progress.uses.length > 0)) return false
  for (const [text, { filter, replay }] of subscriptionsByFilter)
    if (replay || text[0] === "$" || filter?.[0] === "$") return false
  return true
}

/** The background work waits this long, so that it does not slow the opening of the listeners. */
const beginningMs = 500

export class DormantSessions implements Dormant<Session> {
  size: number
  private readonly releaseStandIn: () => void
  private isStopped = false

  constructor(
    private readonly context: SessionContext<Session>,
    /** A session that has been rebuilt stays in this map, without its header. */
    private readonly loadedByClientId: ReadonlyMap<string, LoadedSession>,
    private readonly rebuild: (clientId: string, loaded: LoadedSession) => Session
  ) {
    this.size = loadedByClientId.size
    this.releaseStandIn = addStandIn(context.space)
  }

  clientIds(): IterableIterator<string> {
    return this.loadedByClientId.keys()
  }

  wasStored(clientId: string): boolean {
    return this.loadedByClientId.has(clientId)
  }

  ownerOf(clientId: string): SessionOwner | undefined {
    const header = this.loadedByClientId.get(clientId)?.header
    return header && { clientId, user: header.user, external: header.external }
  }

  wake(clientId: string, loaded = this.loadedByClientId.get(clientId)): Session | undefined {
    if (loaded?.header === undefined) return undefined
    const records = { ...loaded }
    loaded.header = loaded.progress = undefined
    this.size--
    return this.rebuild(clientId, records)
  }

  wakeAll(done: () => void): void {
    const { log, time } = this.context.space
    const entries = this.loadedByClientId.entries()
    const steps = new Steps()
    const wakeSome = (): void => {
      if (this.isStopped) return
      for (let next = entries.next(); next.done !== true; next = entries.next()) {
        this.wake(...next.value)
        if (steps.isDue()) return pause()
      }
      this.releaseStandIn()
      done()
    }
    // Node accepts one connection in a turn, so a fleet that connects needs many short turns.
    const resume = () => steps.resume(wakeSome)
    const pause = () => (log.arrivals.isFleet ? log.arrivals.rest(resume) : resume())
    time.after(beginningMs, resume)
  }

  stop(): void {
    this.isStopped = true
  }
}
