/**
 * Refuses a request whose result the previous release could not read, until the operator has finished the upgrade.
 */
import { isFinalized } from "@effectmq/metadata/core/cluster/compatibility"
import { Metadata } from "@effectmq/metadata/Metadata"
import * as Effect from "effect/Effect"
import { AdminError } from "../http/AdminRequest.js"

export const checkFinalized = (feature: string): Effect.Effect<void, AdminError, Metadata> =>
  Effect.flatMap(Metadata, (metadata) => {
    if (isFinalized(metadata.image())) return Effect.void
    const message = `${feature} needs a finished upgrade: see effectmq cluster compatibility`
    return Effect.fail(new AdminError({ status: 409, error: "UpgradeNeeded", message }))
  })
