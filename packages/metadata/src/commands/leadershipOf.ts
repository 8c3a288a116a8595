/**
 * Commands that only the leader gives, bound to the term in which it decided them.
 */
import { awaitCallback } from "@effectmq/runtime/scheduler/awaitCallback"
import { type MetadataError, MetadataUnavailable } from "@effectmq/schemas/metadata/MetadataError"
import type { Member } from "@effectmq/schemas/raft/Membership"
import * as Effect from "effect/Effect"
import type { Leadership } from "../Controller.js"
import type { MetadataMachine } from "../replication/MetadataMachine.js"
import { tracedCommand } from "./tracedCommand.js"
import { uptimeMs } from "../time/uptime.js"

const submitMsMax = 5_000
const termOver = new MetadataUnavailable({ reason: "unknown", message: "this node is no longer the leader" })

export const leadershipOf = (machine: MetadataMachine, members: ReadonlyArray<Member>): Leadership | undefined => {
  const term = machine.leadsInTerm
  if (term === 0) return undefined
  return {
    term,
    memberIds: members.map(({ nodeId }) => nodeId),
    submit: (command) =>
      Effect.flatMap(uptimeMs, (nowMs) =>
        awaitCallback<void, MetadataError>((resume) => {
          const takeBack = machine.offer(term, {
            command,
            basisVersion: machine.view.image().version,
            attempt: 1,
            deadlineMs: nowMs + submitMsMax,
            answer: (outcome) =>
              resume(outcome._tag === "Done" ? Effect.void : Effect.fail("error" in outcome ? outcome.error : termOver))
          })
          return Effect.sync(takeBack)
        })
      ).pipe((submit) => tracedCommand(command, submit))
  }
}
