/**
 * What a member does before it gives up a damaged Raft store: it waits until a majority of the other voters confirms a leader.
 * Until then the damaged files may be the best copy of the metadata that is left.
 */
import type { Member } from "@effectmq/schemas/raft/Membership"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import { ClusterPeers } from "../ClusterPeers.js"
import { withoutMajority } from "../membership/Introduction.js"

const askMsMax = 1_000
const againMs = 250
const attemptsPerWarning = 30

/** Returns whether the cluster will take the node back with an empty store. The node must take no part in Raft meanwhile. */
export const awaitMajority = (
  nodeId: number,
  others: ReadonlyArray<Member>,
  waitsFor: (what: string | undefined) => void
): Effect.Effect<boolean, never, ClusterPeers> =>
  Effect.gen(function* () {
    const peers = yield* ClusterPeers
    const ask = (other: Member) => Effect.option(Effect.timeout(peers.at(other).identify({ nodeId }), askMsMax))
    const what = `a majority of the other voters, because the Raft store of this node is damaged: ${withoutMajority}`
    waitsFor(what)
    for (let attempt = 1; ; attempt++) {
      const answers = yield* Effect.forEach(others, ask, { concurrency: "unbounded" })
      const confirmed = answers.flatMap(Option.toArray).find(({ isConfirmed }) => isConfirmed === true)
      if (confirmed !== undefined) {
        waitsFor(undefined)
        return confirmed.rebuildsFrom !== undefined
      }
      if (attempt % attemptsPerWarning === 5) yield* Effect.logWarning(`waiting for ${what}`)
      yield* Effect.sleep(againMs)
    }
  })
