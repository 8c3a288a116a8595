/**
 * Renews a user's secrets in the background after a login with the password, if they have become cheap to guess.
 */
import { sameUser } from "@effectmq/metadata/core/deciders/preconditions"
import { Controller, stamp } from "@effectmq/metadata/Controller"
import type { MetadataService } from "@effectmq/metadata/Metadata"
import { userOf } from "@effectmq/metadata/core/image/Image"
import { defaultTenant } from "@effectmq/schemas/Ids"
import type { User } from "@effectmq/schemas/metadata/User"
import * as Effect from "effect/Effect"
import type { Scope } from "effect/Scope"
import type { PasswordHashService } from "../PasswordHash.js"
import { passwordsOf } from "./TenantPasswords.js"

export type RenewSecrets = (user: User, password: Uint8Array) => Effect.Effect<void>

/** Without a `Controller`, the secrets stay as they are. */
export const renewsSecrets = (
  passwords: PasswordHashService,
  metadata: MetadataService
): Effect.Effect<RenewSecrets, never, Scope> =>
  Effect.gen(function* () {
    const controller = yield* Effect.serviceOption(Controller)
    const scope = yield* Effect.scope
    const nothing: RenewSecrets = () => Effect.void
    if (controller._tag === "None") return nothing
    const { submit } = controller.value
    const renewed: RenewSecrets = (known, password) =>
      Effect.gen(function* () {
        const { passwordHash, scram, scram512, updatedAtMs: _, ...user } = known
        // Without a hash there is nothing by which to see that somebody has changed the user meanwhile.
        if (passwordHash === undefined) return
        const image = metadata.image()
        const hasHash = (tenant: string) => userOf(image, tenant, user.name)?.passwordHash === passwordHash
        // The admin API takes accounts with the hash of the account in `default` for one user, so they are renewed together, at that tenant's cost.
        const withCopies = hasHash(defaultTenant)
        const { renew } = passwordsOf(passwords, image, withCopies ? defaultTenant : user.tenant)
        const before = {
          passwordHash,
          ...(scram === undefined ? {} : { scram }),
          ...(scram512 === undefined ? {} : { scram512 })
        }
        const secrets = yield* renew(password, before)
        if (secrets === undefined) return
        // The command replaces the whole user, so it must not bring back a role that was revoked during the hashing.
        const guards = { replacing: passwordHash, preconditions: [sameUser(user.tenant, user.name, known)] }
        yield* submit({ _tag: "PutUser", ...(yield* stamp), ...user, ...secrets, ...guards, withCopies })
      }).pipe(
        Effect.catch((error) => Effect.logDebug("a password was not rehashed", error)),
        Effect.forkIn(scope),
        Effect.asVoid
      )
    return renewed
  })
