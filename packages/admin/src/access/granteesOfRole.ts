/**
 * Finds the users and groups that have a grant of a role, without reading all grants in one turn of the event loop.
 */
import * as Definitions from "@effectmq/metadata/Definitions"
import { Metadata } from "@effectmq/metadata/Metadata"
import { type RoleGrant, roleGrants } from "@effectmq/schemas/metadata/Role"
import { visitInSteps } from "@effectmq/runtime/scheduler/inSteps"
import * as Effect from "effect/Effect"
import type { Scope } from "effect/Scope"

/**
 * Returns the stored names of the grantees. Until the scope closes, every new grantee is added as soon as the image shows its grant.
 * The caller removes the names whose grants are gone.
 */
export const granteesOfRole = (tenant: string, role: string): Effect.Effect<Set<string>, never, Metadata | Scope> =>
  Effect.gen(function* () {
    const metadata = yield* Metadata
    const grantees = new Set<string>()
    const note = (grants: Definitions.Defined<ReadonlyArray<RoleGrant>> | undefined): void => {
      if (grants?.tenant === tenant && grants.value.some((grant) => grant.role === role)) grantees.add(grants.name)
    }
    yield* Effect.acquireRelease(
      Effect.sync(() =>
        metadata.onChange((delta) => {
          for (const { after } of Definitions.changesOf(delta, roleGrants)) note(after)
        })
      ),
      (stop) => Effect.sync(stop)
    )
    yield* visitInSteps("admin.grantees-of-role", Definitions.each(metadata.image(), roleGrants, tenant), note)
    return grantees
  })
