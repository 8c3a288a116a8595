import { expect, it } from "@effect/vitest"
import { type Ownership, soleOwnership } from "@effectmq/cluster/ownership/Ownership"
import { StorageError } from "@effectmq/storage/StorageError"
import * as Effect from "effect/Effect"
import { admitCall } from "../src/consumers/admitCall.js"

const cutOff = new StorageError({ reason: "not-owner", message: "no majority confirms the owner" })

it.effect.each([
  ["Position", "proven", false, "admitted"],
  ["Position", "unproven", false, "unavailable"],
  ["Describe", "unproven", false, "unavailable"],
  ["Resolve", "unproven", false, "unavailable"],
  ["Receive", "unproven", false, "admitted"],
  ["Receive", "unproven", true, "unavailable"],
  ["Commit", "unproven", true, "unavailable"],
  ["Commit", "proven", true, "admitted"]
] as const)("in a cluster, a call is answered only with the proof that it needs: %s", ([call, proof, isInDoubt, outcome]) =>
  Effect.gen(function* () {
    const ownership: Ownership = {
      ...soleOwnership,
      isInDoubt: () => isInDoubt,
      confirm: (done) => done(proof === "proven" ? undefined : cutOff)
    }
    const found = yield* Effect.match(admitCall(ownership, call), {
      onSuccess: () => "admitted",
      onFailure: ({ reason }) => reason
    })
    expect(found).toBe(outcome)
  })
)
