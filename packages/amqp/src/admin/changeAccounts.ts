/**
 * Stores a user's account together with its ACL rules, so that simultaneous changes on several nodes cannot leave a mixture of both.
 */
import { Controller, stamp } from "@effectmq/metadata/Controller"
import { aclOf, type Image } from "@effectmq/metadata/core/image/Image"
import type { AclRule } from "@effectmq/schemas/metadata/AclRule"
import type { AccountStep, Precondition } from "@effectmq/schemas/metadata/MetadataCommand"
import * as Effect from "effect/Effect"
import { isImportedRule } from "./import/permissionRules.js"

/** One change of the metadata has a limited size. */
const stepsAtOnceMax = 500

export const changeAccounts = (steps: ReadonlyArray<AccountStep>, preconditions: ReadonlyArray<Precondition>) =>
  Effect.gen(function* () {
    const controller = yield* Controller
    for (let at = 0; at < steps.length; at += stepsAtOnceMax) {
      // The first part changes the state that the preconditions describe.
      const part = { steps: steps.slice(at, at + stepsAtOnceMax), preconditions: at === 0 ? preconditions : [] }
      yield* controller.submit({ _tag: "ChangeAccounts", ...(yield* stamp), ...part })
    }
  })

/** The steps that replace the rules which were made from the user's permissions. Earlier rules with an id in `keptIds` stay. */
export const ruleSteps = (
  image: Image,
  tenant: string,
  user: string,
  rules: ReadonlyArray<Omit<AclRule, "tenant">>,
  keptIds: ReadonlyArray<string> = []
): ReadonlyArray<AccountStep> => {
  const ids = new Set([...rules.map(({ id }) => id), ...keptIds])
  const stale = aclOf(image, tenant)
    .ofUser(user)
    .filter((rule) => isImportedRule(rule, user) && !ids.has(rule.id))
  return [
    ...rules.map((rule): AccountStep => ({ _tag: "PutAcl", tenant, ...rule })),
    ...stale.map(({ id }): AccountStep => ({ _tag: "DeleteAcl", tenant, id }))
  ]
}
