/**
 * A user on whose behalf the broker acts without a connection: a rule, a connector or a mirror.
 *
 * An actor passes the check that a connected client passes (`Rights.lossOf`), and has the permissions of its user. Both follow later changes,
 * so callers ask again before each piece of work and keep no answer. An actor has no address.
 */
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import { Authenticator } from "../Authenticator.js"
import { Authorizer, type Permissions, type Subject } from "../Authorizer.js"
import { Bans, type BansService } from "../Bans.js"
import { withGuardedParts } from "./guardedParts.js"
import { type Rights, type RightsLoss, type RightsPorts, rightsOf } from "./Rights.js"

export class Actor {
  readonly permissions: Permissions
  private readonly rights: Rights

  constructor(
    ports: RightsPorts,
    private readonly subject: Subject
  ) {
    this.permissions = ports.authorizer.permissions(subject)
    this.rights = rightsOf(ports)
  }

  /** Undefined if the actor may act now. What an anonymous client has set up outlasts the time in which such clients could log in. */
  loss(nowMs: number): RightsLoss | undefined {
    const loss = this.rights.lossOf(this.subject, nowMs)
    return loss?.reason === "login-ended" && this.subject.principal.user === undefined ? undefined : loss
  }

  /** The same as a sentence. */
  refusal(nowMs: number): string | undefined {
    const loss = this.loss(nowMs)
    if (loss === undefined) return undefined
    const { user } = this.subject.principal
    return loss.reason === "banned" ? `user ${user} is banned` : `there is no user ${user}`
  }
}

const noBans: BansService = { banned: () => undefined, banHere: () => {} }

/** For Layers that were released without a need for `Bans`: a composition without that port has no bans. */
export const actorPorts: Effect.Effect<RightsPorts, never, Authenticator | Authorizer> = withGuardedParts(
  Effect.all({
    authenticator: Authenticator,
    authorizer: Authorizer,
    bans: Effect.map(
      Effect.serviceOption(Bans),
      Option.getOrElse(() => noBans)
    )
  })
)
