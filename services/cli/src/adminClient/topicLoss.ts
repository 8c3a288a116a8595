/**
 * What the deletion of a topic loses, as a sentence for the confirmation.
 */
import * as Effect from "effect/Effect"
import { type AdminTarget, call } from "./AdminClient.js"

/** A topic must also be deletable while its partitions are offline, so their size is optional. */
export const lossByDeletion = (target: AdminTarget & { readonly name: string }) =>
  Effect.gen(function* () {
    const { name } = yield* call(target, "GET /topics/:name", { params: { name: target.name } })
    const size = yield* Effect.match(call(target, "GET /topics/:name/partitions", { params: { name }, answerMsMax: 3_000 }), {
      onSuccess: (partitions) => ` (${partitions.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)} bytes)`,
      onFailure: () => ""
    })
    return `This deletes the topic ${name} with all its records${size}.`
  })
