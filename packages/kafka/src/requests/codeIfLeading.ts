/**
 * The error code of an answer that makes a consumer skip or repeat records, and that only the current leader may therefore give.
 */
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import * as Effect from "effect/Effect"
import type { Call } from "./Api.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import type { Partition } from "../topics/Partition.js"

/** Returns `errorCode` once this node is confirmed as the leader, and otherwise the code on which a consumer looks for the leader again. */
export const codeIfLeading = (partition: Partition, errorCode: number, call: Call): Effect.Effect<number> =>
  awaitCallback((resume) =>
    partition.confirmLeader((error) => {
      if (error !== undefined)
        call.log("info", "a consumer is ahead of a partition whose leader cannot be confirmed", {
          ...partition.shard.id,
          error: error.message
        })
      resume(Effect.succeed(error === undefined ? errorCode : ErrorCode.notLeaderOrFollower))
    })
  )
