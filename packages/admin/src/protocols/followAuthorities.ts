/**
 * Disconnects the clients whose certificate authority is withdrawn, or is given to another tenant than the one that they have entered.
 */
import { Metadata } from "@effectmq/metadata/Metadata"
import type { BoundListener } from "@effectmq/network/listeners/Listener"
import { defaultTenant } from "@effectmq/schemas/Ids"
import { tenantAuthorities } from "@effectmq/schemas/metadata/TenantAuthority"
import { ownerChangeOf } from "@effectmq/security/authentication/certificateTenant"
import * as Effect from "effect/Effect"

/** A revocation also drops the client's will. A client that has only moved connects again. */
const reasonByChange = { withdrawn: "certificate-revoked", moved: "closed-by-broker" } as const

export const followAuthorities = Effect.fnUntraced(function* (
  listeners: ReadonlyArray<Pick<BoundListener, "reviewCertificates">>
) {
  const reviews = listeners.flatMap(({ reviewCertificates }) => reviewCertificates ?? [])
  if (reviews.length === 0) return
  const metadata = yield* Metadata
  const { kind } = tenantAuthorities
  const stop = metadata.onChange(({ after, before }) => {
    if (after.definitions.setOf(kind, defaultTenant) === before.definitions.setOf(kind, defaultTenant)) return
    for (const review of reviews) {
      review((certificate) => {
        const change = ownerChangeOf(before, after, certificate)
        return change && reasonByChange[change]
      })
    }
  })
  yield* Effect.addFinalizer(() => Effect.sync(stop))
})
