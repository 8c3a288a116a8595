/**
 * Refuses a request that nodes of the previous release would not honour, until the operator has finished the upgrade.
 */
import { isFinalized } from "@effectmq/metadata/core/cluster/compatibility"
import { Metadata } from "@effectmq/metadata/Metadata"
import * as Effect from "effect/Effect"
import { AdminError } from "./AdminRequest.js"

/** `feature` begins the sentence of the refusal, such as "an API key". */
export const checkFinalized = (feature: string): Effect.Effect<void, AdminError, Metadata> =>
  Effect.flatMap(Metadata, (metadata) => {
    const message = `${feature} needs the upgrade to be finished: see effectmq cluster compatibility`
    return isFinalized(metadata.image()) ? Effect.void : new AdminError({ status: 409, error: "UpgradeNeeded", message })
  })
