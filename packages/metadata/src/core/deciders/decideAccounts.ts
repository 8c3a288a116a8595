/**
 * The command that changes users together with their ACL rules. Each step is decided on the image that the steps before it leave.
 */
import type { MetadataEvent } from "@effectmq/schemas/metadata/MetadataEvent"
import type { AccountStep } from "@effectmq/schemas/metadata/MetadataCommand"
import * as Result from "effect/Result"
import { apply } from "../image/apply.js"
import { deleteAcl, deleteUser, putAcl, putUser } from "./decideAccess.js"
import type { ConfiguredLimits } from "../ConfiguredLimits.js"
import { aclOf, type Image } from "../image/Image.js"
import { type DecideOne, done, refuse } from "./Outcome.js"

const decideStep = (
  image: Image,
  step: AccountStep & { readonly commandId: string; readonly atMs: number },
  configured: ConfiguredLimits | undefined
) => {
  switch (step._tag) {
    case "PutUser":
      return putUser(image, step, undefined, configured)
    case "DeleteUser":
      return deleteUser(image, step, undefined)
    case "PutAcl":
      return putAcl(image, step, undefined, configured)
    case "DeleteAcl":
      return deleteAcl(image, step, undefined)
  }
}

export const changeAccounts: DecideOne<"ChangeAccounts"> = (before, { atMs, commandId, steps }, _passedMs, configured) => {
  const events: Array<MetadataEvent> = []
  let image = before
  for (const step of steps) {
    // Deleting a user has deleted its rules, which a node of the previous release lists as further steps.
    const hasRule = (of: Image) => step._tag === "DeleteAcl" && aclOf(of, step.tenant).get(step.id) !== undefined
    if (hasRule(before) && !hasRule(image)) continue
    const outcome: ReturnType<DecideOne<"ChangeAccounts">> = decideStep(image, { ...step, commandId, atMs }, configured)
    if (Result.isFailure(outcome)) return refuse(outcome.failure)
    for (const event of outcome.success.events) {
      image = apply(image, event, image.version + 1)
      events.push(event)
    }
  }
  return done(...events)
}
