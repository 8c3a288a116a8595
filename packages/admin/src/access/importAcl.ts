/**
 * `POST /acl/import`: replaces the rules of an earlier import with those of Mosquitto's ACL file, and denies the rest, as Mosquitto does.
 *
 * A file with an invalid line changes nothing, because a missing denial would expose topics.
 */
import { Controller, stamp } from "@effectmq/metadata/Controller"
import { ruleError } from "@effectmq/metadata/core/deciders/decideAccess"
import { aclOf } from "@effectmq/metadata/core/image/Image"
import { Metadata } from "@effectmq/metadata/Metadata"
import { visitInSteps } from "@effectmq/runtime/scheduler/inSteps"
import { aclNotInForce } from "@effectmq/schemas/admin/aclTarget"
import { coreRoutes } from "@effectmq/schemas/admin/routes/coreRoutes"
import type { AclRule } from "@effectmq/schemas/metadata/AclRule"
import type { AccountStep } from "@effectmq/schemas/metadata/MetadataCommand"
import { mosquittoIdPrefix, readMosquittoAcl } from "@effectmq/security/acl/core/mosquittoAcl"
import { Authorizer } from "@effectmq/security/Authorizer"
import * as Arr from "effect/Array"
import * as Effect from "effect/Effect"
import { audited, badRequest, ofMetadata, ok, tenant } from "../http/AdminRequest.js"
import { handle } from "../http/handle.js"
import { ServerSettings } from "../ServerSettings.js"

const problemsShownMax = 10
/** One change of the metadata has a limited size. */
const stepsAtOnceMax = 500

const rulesOfFile = Effect.fnUntraced(function* (tenantId: string, file: string) {
  const image = (yield* Metadata).image()
  const rulesById = new Map<string, AclRule>()
  const problems: Array<string> = []
  yield* visitInSteps("admin.acl-import", readMosquittoAcl(file), (line) => {
    const rule = "rule" in line ? { tenant: tenantId, ...line.rule } : undefined
    const problem = "problem" in line ? line.problem : rule && ruleError(image, rule)?.message
    if (problem !== undefined && problems.length < problemsShownMax) problems.push(`line ${line.number}: ${problem}`)
    if (rule !== undefined) rulesById.set(rule.id, rule)
  })
  if (problems.length > 0) return yield* badRequest(`nothing was imported: ${problems.join("; ")}`)
  return rulesById.size > 0 ? rulesById : yield* badRequest("nothing was imported: the file has no line with topic or pattern")
})

export const importAcl = handle(coreRoutes, "POST /acl/import", function* (request) {
  const tenantId = yield* tenant
  const settings = (yield* ServerSettings).live.current
  const setting = "admin.importBytesMax"
  const { mosquitto } = yield* request.body({ bytesMax: Math.floor(settings[setting] / 2), setting })
  if ((yield* Authorizer).usesAcl !== true) return yield* badRequest(`nothing was imported: ${aclNotInForce}`)
  const rulesById = yield* rulesOfFile(tenantId, mosquitto)
  const acl = aclOf((yield* Metadata).image(), tenantId)
  const [puts, deletes] = [0, 1].map((): Record<AclRule["effect"], Array<AccountStep>> => ({ allow: [], deny: [] }))
  yield* visitInSteps("admin.acl-import", rulesById.values(), (rule) => {
    if (acl.get(rule.id) === undefined) puts[rule.effect].push({ _tag: "PutAcl", ...rule })
  })
  yield* visitInSteps("admin.acl-import", acl.rules.toArray(), ({ effect, id }) => {
    if (id.startsWith(mosquittoIdPrefix) && !rulesById.has(id)) deletes[effect].push({ _tag: "DeleteAcl", tenant: tenantId, id })
  })
  const controller = yield* Controller
  // In this order, no step allows more than the earlier file or the new one.
  for (const steps of Arr.chunksOf([...puts.deny, ...deletes.allow, ...puts.allow, ...deletes.deny], stepsAtOnceMax))
    yield* Effect.mapError(controller.submit({ _tag: "ChangeAccounts", ...(yield* stamp), steps, preconditions: [] }), ofMetadata)
  yield* Effect.mapError(
    controller.submit({ _tag: "SetAclDefault", ...(yield* stamp), tenant: tenantId, effect: "deny" }),
    ofMetadata
  )
  yield* audited(tenantId, "acl-import", String(rulesById.size))
  return ok({ rules: rulesById.size, removed: deletes.allow.length + deletes.deny.length })
})
