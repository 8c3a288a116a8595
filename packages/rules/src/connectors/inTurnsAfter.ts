/** A limit on the requests of a connector that an upgraded cluster gets only with a compatibility level. */
import { hasChange } from "@effectmq/metadata/core/cluster/compatibility"
import type { ChangeName } from "@effectmq/schemas/config/Compatibility"
import { type InTurn, inTurns } from "@effectmq/runtime/scheduler/FairQueue"
import * as Effect from "effect/Effect"
import type { Job } from "../jobs/Job.js"

export const inTurnsAfter = (job: Job, change: ChangeName, requestsMax: number): InTurn => {
  const limited = inTurns(requestsMax)
  return (request) => Effect.suspend(() => (hasChange(job.host.metadata.image(), change) ? limited(request) : request))
}
