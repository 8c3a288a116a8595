/**
 * On whose behalf a fiber changes the metadata. A protocol sets it around a request, and the audit trail reads it.
 */
import type { Image } from "@effectmq/metadata/core/image/Image"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"

export interface AuditActor {
  /** The way in and the user, as in `Kafka, user alice`. */
  readonly by: string
  readonly address?: string | undefined
  readonly clientId?: string | undefined
  /** Set once the request has recorded its change in words of its own. */
  isRecorded?: boolean
  /** The metadata from which the request computes its change, and so the source of the old values. */
  imageBefore?: Image
}

export const currentActor = Context.Reference<AuditActor | undefined>("@effectmq/security/currentActor", {
  defaultValue: () => undefined
})

export const actorOf = (way: string, user: string | undefined, address?: string, clientId?: string): AuditActor => ({
  by: user === undefined ? way : `${way}, user ${user}`,
  address,
  clientId
})

export const actingAs = <A, E, R>(actor: AuditActor | undefined, effect: Effect.Effect<A, E, R>): Effect.Effect<A, E, R> =>
  actor === undefined ? effect : Effect.provideService(effect, currentActor, actor)

let calling: AuditActor | undefined

/** For code without fibers: `callingActor` is this one until `run` returns. */
export const whileActing = (actor: AuditActor, run: () => void): void => {
  const before = calling
  calling = actor
  try {
    run()
  } finally {
    calling = before
  }
}

export const callingActor = (): AuditActor | undefined => calling
