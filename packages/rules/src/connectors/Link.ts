/**
 * A connection to another system that is opened when it is needed, and anew once it has broken.
 */
import * as Effect from "effect/Effect"
import type { Scope } from "effect/Scope"
import { Outage, outageOf } from "../Connector.js"

export interface Dialing<A> {
  readonly ready: Promise<A>
  close(): void
}

/** `broken` may be called at any time, and more than once. */
export type Dial<A> = (broken: (error: unknown) => void) => Dialing<A>

interface Session<A> extends Dialing<A> {
  /** Those who use it now. */
  readonly failers: Set<(outage: Outage) => void>
}

const answerMsMax = 60_000

export class Link<A> {
  private session: Session<A> | undefined = undefined
  private isClosed = false

  private constructor(private readonly dial: Dial<A>) {}

  static make<A>(dial: Dial<A>): Effect.Effect<Link<A>, never, Scope> {
    return Effect.acquireRelease(
      Effect.sync(() => new Link(dial)),
      (link) =>
        Effect.sync(() => {
          link.isClosed = true
          link.drop()
        })
    )
  }

  /** Rejects with an `Outage` when the connection breaks. Where `act` fails or takes too long, the connection is dropped. */
  use<B>(act: (connection: A) => Promise<B>, msMax = answerMsMax): Promise<B> {
    if (this.isClosed) return Promise.reject(new Outage("the connector has stopped"))
    const session = this.session ?? this.open()
    return new Promise((resolve, reject) => {
      const timer = msMax === 0 ? undefined : setTimeout(() => this.end(session, "the other side does not answer"), msMax)
      const failer = (outage: Outage) => {
        clearTimeout(timer)
        reject(outage)
      }
      session.failers.add(failer)
      session.ready.then(act).then(
        (value) => {
          clearTimeout(timer)
          session.failers.delete(failer)
          resolve(value)
        },
        (error) => this.end(session, error)
      )
    })
  }

  drop(): void {
    if (this.session !== undefined) this.end(this.session, "the connection was closed")
  }

  private open(): Session<A> {
    const session: Session<A> = { ...this.dial((error) => this.end(session, error)), failers: new Set() }
    this.session = session
    return session
  }

  private end(session: Session<A>, error: unknown): void {
    if (this.session !== session) return
    this.session = undefined
    for (const failer of session.failers) failer(outageOf(error))
    session.close()
  }
}
