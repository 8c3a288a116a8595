/**
 * Copies the source's ACLs as rules, whose ids name the mirror. Only those rules are ever removed.
 */
import { choosesTopic } from "@effectmq/schemas/metadata/MirrorPatterns"
import { Controller, stamp } from "@effectmq/metadata/Controller"
import { positionIn } from "@effectmq/metadata/core/deciders/decideAccess"
import { aclOf } from "@effectmq/metadata/core/image/Image"
import type { AclRule } from "@effectmq/schemas/metadata/AclRule"
import type { CommandOf } from "@effectmq/schemas/metadata/MetadataCommand"
import { Steps } from "@effectmq/runtime/scheduler/Steps"
import { aclNotInForce } from "@effectmq/schemas/admin/aclTarget"
import * as Effect from "effect/Effect"
import { table as describeAcls } from "../apis/DescribeAcls.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { resource } from "../configs/describeConfigs.js"
import { clusterTarget } from "../access/rights.js"
import { ruleOf } from "../admin/aclBindings.js"
import { inChunks, type MirrorContext } from "./MirrorContext.js"
import { sourceError } from "./source/SourceError.js"
import type { Findings } from "./syncTopics.js"

const any = 1
const literal = 3
const deny = 2
const changesAtOnceMax = 100

type Unstamped<Tag extends "PutAcl" | "DeleteAcl"> = Omit<CommandOf<Tag>, "commandId" | "atMs">
type ChangesByEffect = Record<AclRule["effect"], Array<Unstamped<"PutAcl"> | Unstamped<"DeleteAcl">>>

export const allAcls = {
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
  if (host.rights.authorizer.usesAcl !== true) throw new Error(aclNotInForce)
  const refusal = context.refusalTo("change ACLs", (permissions) => permissions.operation?.("alter", clusterTarget) === true)
  if (refusal !== undefined) throw new Error(refusal)
  const connection = await context.source.anyConnection()
  const { errorCode, resources } = await connection.call(describeAcls, [1, 3], allAcls, { inSteps: true })
  if (errorCode !== ErrorCode.none) throw sourceError(describeAcls.name, errorCode)

  const prefix = `mirror.${identity.name}.`
  const [problems, warnings]: Array<Array<string>> = [[], []]
  const pace = new Steps("kafka.mirror-copy-acls")
  const grantedPrefixes: Array<string> = []
  for (const { acls, patternType, resourceName, resourceType } of resources) {
    if (pace.isDue()) await pace.pause()
    if (resourceType !== resource.topic || acls.every((acl) => acl.permissionType === deny)) continue
    if (patternType !== literal || resourceName === "*") grantedPrefixes.push(patternType === literal ? "" : resourceName)
  }
  const rulesById = new Map<string, Omit<AclRule, "tenant" | "position">>()
  for (const { acls, ...named } of resources) {
    if (pace.isDue()) await pace.pause()
    const { patternType, resourceName, resourceType } = named
    const isOneTopic = resourceType === resource.topic && patternType === literal && resourceName !== "*"
    const isLeftOut = isOneTopic && !choosesTopic(options, resourceName)
    // A copied grant with a wildcard or a prefix also reaches a topic that is left out, so its denials are still needed.
    if (isLeftOut && !grantedPrefixes.some((granted) => resourceName.startsWith(granted))) continue
    for (const acl of acls) {
      if (pace.isDue()) await pace.pause()
      if (isLeftOut && acl.permissionType !== deny) continue
      const rule = ruleOf({ ...named, ...acl })
      // Without a denial, the copied grants would allow more than the source does.
      const findings = acl.permissionType === deny ? problems : warnings
      if (typeof rule === "string") findings.push(`the ACL of ${acl.principal} on ${resourceName} was not copied: ${rule}`)
      else rulesById.set(prefix + rule.id, rule)
    }
  }

  const acl = aclOf(host.metadata.image(), tenant)
  const puts: ChangesByEffect = { allow: [], deny: [] }
  for (const [id, rule] of rulesById) {
    if (pace.isDue()) await pace.pause()
    if (acl.get(id) !== undefined) continue
    const placement = rule.effect === "deny" ? "first" : "last"
    puts[rule.effect].push({ _tag: "PutAcl", tenant, position: positionIn(acl, id, placement), placement, ...rule, id })
  }
  const deletes: ChangesByEffect = { allow: [], deny: [] }
  for (const { effect, id } of acl.rules.toArray()) {
    if (pace.isDue()) await pace.pause()
    if (id.startsWith(prefix) && !rulesById.has(id)) deletes[effect].push({ _tag: "DeleteAcl", tenant, id })
  }
  // In this order, no step allows more than the source did before or does now.
  const steps = [puts.deny, deletes.allow, problems.length === 0 ? puts.allow : [], deletes.deny]
  for (const commands of steps) {
    for (const chunk of inChunks(commands, changesAtOnceMax)) {
      if (!context.isCopying) break
      const submit = (command: (typeof chunk)[number]) =>
        Effect.flatMap(Effect.all([Controller, stamp]), ([controller, stamped]) => controller.submit({ ...command, ...stamped }))
      await host.run(Effect.forEach(chunk, submit, { concurrency: "unbounded", discard: true }))
    }
  }
  const changeCount = steps.reduce((count, { length }) => count + length, 0)
  if (changeCount > 0) context.log("info", "a mirror has changed ACL rules", { count: changeCount })
  return { problems, warnings }
}
