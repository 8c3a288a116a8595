/**
 * Copies the source's ACLs as rules, whose ids name the mirror. Only those rules are ever removed.
 */
import { Controller, stamp } from "@effectmq/metadata/Controller"
import { positionIn } from "@effectmq/metadata/core/decideAccess"
import { aclOf, aclRulesOf } from "@effectmq/metadata/core/Image"
import * as Effect from "effect/Effect"
import { table as describeAcls } from "../../apis/DescribeAcls.js"
import { ErrorCode } from "../../codec/ErrorCode.js"
import { resource } from "../../topics/describeConfigs.js"
import { clusterTarget } from "../../topics/rights.js"
import { ruleOf } from "../admin/aclBindings.js"
import { choosesTopic } from "./core/patterns.js"
import { inChunks, type MirrorContext } from "./MirrorContext.js"
import { sourceError } from "./source/SourceConnection.js"
import type { Findings } from "./syncTopics.js"

const any = 1
const literal = 3
const deny = 2
const changesAtOnceMax = 100

const everything = {
  resourceTypeFilter: any,
  resourceNameFilter: null,
  patternTypeFilter: any,
  principalFilter: null,
  hostFilter: null,
  operation: any,
  permissionType: any
}

export const copyAcls = async (context: MirrorContext): Promise<Findings> => {
  const { host, identity, options } = context
  const { tenant } = identity
  const refusal = context.refusalTo("change ACLs", (permissions) => permissions.operation?.("alter", clusterTarget) === true)
  if (refusal !== undefined) throw new Error(refusal)
  const { errorCode, resources } = await (await context.source.anyConnection()).call(describeAcls, [1, 3], everything)
  if (errorCode !== ErrorCode.none) throw sourceError(describeAcls.name, errorCode)

  const prefix = `mirror.${identity.name}.`
  const [problems, warnings]: Array<Array<string>> = [[], []]
  const grantedPrefixes = resources
    .filter(({ acls, resourceType }) => resourceType === resource.topic && acls.some((acl) => acl.permissionType !== deny))
    .flatMap(({ patternType, resourceName }) => (patternType !== literal ? [resourceName] : resourceName === "*" ? [""] : []))
  const rules = resources.flatMap(({ acls, ...named }) => {
    const { patternType, resourceName, resourceType } = named
    const isOneTopic = resourceType === resource.topic && patternType === literal && resourceName !== "*"
    const isLeftOut = isOneTopic && !choosesTopic(options, resourceName)
    // A copied grant with a wildcard or a prefix also reaches a topic that is left out, so its denials are still needed.
    if (isLeftOut && !grantedPrefixes.some((granted) => resourceName.startsWith(granted))) return []
    return acls.flatMap((acl) => {
      if (isLeftOut && acl.permissionType !== deny) return []
      const rule = ruleOf({ ...named, ...acl })
      if (typeof rule !== "string")
        return [{ ...rule, id: prefix + rule.id }]
        // Without a denial, the copied grants would allow more than the source does.
      ;(acl.permissionType === deny ? problems : warnings).push(
        `the ACL of ${acl.principal} on ${resourceName} was not copied: ${rule}`
      )
      return []
    })
  })

  const image = host.metadata.image()
  const ids = new Set(rules.map(({ id }) => id))
  const acl = aclOf(image, tenant)
  const missing = rules.filter(({ id }) => acl.get(id) === undefined)
  const removed = aclRulesOf(image, tenant).filter(({ id }) => id.startsWith(prefix) && !ids.has(id))
  const puts = (effect: "allow" | "deny", placement: "first" | "last") =>
    missing
      .filter((rule) => rule.effect === effect)
      .map((rule) => ({ _tag: "PutAcl", tenant, position: positionIn(acl, rule.id, placement), placement, ...rule }) as const)
  const deletes = (effect: "allow" | "deny") =>
    removed.filter((rule) => rule.effect === effect).map(({ id }) => ({ _tag: "DeleteAcl", tenant, id }) as const)
  // In this order, no step allows more than the source did before or does now.
  const steps = [puts("deny", "first"), deletes("allow"), problems.length === 0 ? puts("allow", "last") : [], deletes("deny")]
  for (const commands of steps) {
    for (const chunk of inChunks<(typeof commands)[number]>(commands, changesAtOnceMax)) {
      if (!context.isCopying) break
      const submit = (command: (typeof chunk)[number]) =>
        Effect.flatMap(Effect.all([Controller, stamp]), ([controller, stamped]) => controller.submit({ ...command, ...stamped }))
      await host.run(Effect.forEach(chunk, submit, { concurrency: "unbounded", discard: true }))
    }
  }
  const changeCount = steps.flat().length
  if (changeCount > 0) context.log("info", "a mirror has changed ACL rules", { count: changeCount })
  return { problems, warnings }
}
