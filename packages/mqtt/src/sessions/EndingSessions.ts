/**
 * The persistent sessions that have ended, but whose end is not durable yet. A crash would restore them, so a clean start under the same
 * client id waits for the write [MQTT-3.1.2-4].
 */
import type { Time } from "@effectmq/runtime/clock/Time"
import type { Session } from "./core/Session.js"

/** Shorter than the owner of a client id waits for an answer, so that it does not take a group that cannot write for a silent one. */
export const endingMsMax = 2_000

type Waiter = (isDurable: boolean) => void

export class EndingSessions {
  private readonly waitersByClientId = new Map<string, Array<Waiter>>()

  constructor(
    private readonly time: Pick<Time, "after">,
    private readonly onDurable: (clientId: string) => void
  ) {}

  has(clientId: string): boolean {
    return this.waitersByClientId.has(clientId)
  }

  /** To be called directly after `Session.end`. */
  add(session: Session): void {
    const { clientId } = session
    const waiters: Array<Waiter> = []
    this.waitersByClientId.set(clientId, waiters)
    session.afterWrite(() => {
      // A later session of the client may have ended meanwhile.
      if (this.waitersByClientId.get(clientId) === waiters) this.waitersByClientId.delete(clientId)
      this.onDurable(clientId)
      for (const waiter of waiters.splice(0)) waiter(true)
    })
  }

  /** Calls back once the end of the client's session is durable, and at once if none is pending. Passes false after `endingMsMax`. */
  whenDurable(clientId: string, done: Waiter): void {
    const waiters = this.waitersByClientId.get(clientId)
    if (waiters === undefined) return done(true)
    // All waiters have the same time limit, so the oldest expires first.
    const stop = this.time.after(endingMsMax, () => waiters.shift()?.(false))
    waiters.push((isDurable) => {
      stop()
      done(isDurable)
    })
  }
}
