/**
 * Kafka's ACL bindings as the rules of `effectmq acl`, and back. One binding is one rule.
 *
 * | resource           | filter of the rule   | name `*`          |
 * | ------------------ | -------------------- | ----------------- |
 * | topic              | its name             | `+`               |
 * | group              | `$groups/<id>`       | `$groups/#`       |
 * | transactional id   | `$transactions/<id>` | `$transactions/#` |
 * | cluster            | `$cluster`           |                   |
 *
 * Rules have no operation for ClusterAction. It is stored as `write` on the cluster, where Kafka has no Write.
 */
import { createHash } from "node:crypto"
import type { AclAction, AclOperation, AclRule } from "@effectmq/schemas/metadata/AclRule"
import { visitInSteps } from "@effectmq/runtime/scheduler/inSteps"
import type * as Effect from "effect/Effect"
import { ErrorCode } from "../codec/ErrorCode.js"
import { int8, nullable, optional, type Received, since, string } from "../codec/Field.js"
import { clusterTarget } from "../access/rights.js"
import { failed } from "./Administration.js"

/** In the protocol's numbers. */
export interface Binding {
  readonly resourceType: number
  readonly resourceName: string
  readonly patternType: number
  readonly principal: string
  readonly host: string
  readonly operation: number
  readonly permissionType: number
}

export const filterFields = {
  resourceTypeFilter: int8,
  resourceNameFilter: nullable(string),
  patternTypeFilter: since(1, optional(int8, 3)),
  principalFilter: nullable(string),
  hostFilter: nullable(string),
  operation: int8,
  permissionType: int8
}

export type BindingFilter = Received<typeof filterFields>

export const unknownFilter = failed(ErrorCode.invalidRequest, "the filter has an unknown type, operation or permission")

const any = 1
const pattern = { match: 2, literal: 3, prefixed: 4 } as const
const permission = { deny: 2, allow: 3 } as const
const userPrefix = "User:"

const operationNumbers: Readonly<Record<AclOperation, number>> = {
  all: 2,
  read: 3,
  write: 4,
  create: 5,
  delete: 6,
  alter: 7,
  describe: 8,
  "describe-configs": 10,
  "alter-configs": 11,
  "idempotent-write": 12
}

interface Resource {
  readonly type: number
  readonly what: string
  readonly root: string
  readonly wildcard: string
  /** The action of each operation that it has. `configure` gives no right to messages. */
  readonly actions: Readonly<Partial<Record<AclOperation, AclAction>>>
}

const configure = "configure"
const ofConfigs = { describe: configure, delete: configure, "describe-configs": configure, "alter-configs": configure } as const

const topic: Resource = {
  type: 2,
  what: "a topic",
  root: "",
  wildcard: "+",
  actions: { all: "all", read: "subscribe", write: "publish", create: configure, alter: configure, ...ofConfigs }
}
const group: Resource = {
  type: 3,
  what: "a group",
  root: "$groups/",
  wildcard: "#",
  actions: { all: "subscribe", read: "subscribe", ...ofConfigs }
}
const cluster: Resource = {
  type: 4,
  what: "the cluster",
  root: clusterTarget,
  wildcard: "",
  actions: {
    all: configure,
    create: configure,
    alter: configure,
    describe: configure,
    write: configure,
    "describe-configs": configure,
    "alter-configs": configure,
    "idempotent-write": configure
  }
}
const transaction: Resource = {
  type: 5,
  what: "a transactional id",
  root: "$transactions/",
  wildcard: "#",
  actions: { all: "publish", write: "publish", describe: configure }
}
const resources = [group, cluster, transaction, topic]

const clusterActionNumber = 9

const numberOf = (resource: Resource, operation: AclOperation): number =>
  resource === cluster && operation === "write" ? clusterActionNumber : operationNumbers[operation]

const clusterName = "kafka-cluster"
const topicName = /^[A-Za-z0-9._-]{1,249}$/
/** What a filter would take for more than text. */
const special = /[+#]|%[cu]/

const nameProblem = (resource: Resource, { patternType, resourceName }: Binding): string | undefined => {
  if (patternType !== pattern.literal && patternType !== pattern.prefixed) return "the pattern must be literal or prefixed"
  if (resource === cluster) {
    return resourceName === clusterName && patternType === pattern.literal ? undefined : `the cluster is named ${clusterName}`
  }
  if (resourceName === "*" && patternType === pattern.literal) return undefined
  if (resource === topic) return topicName.test(resourceName) ? undefined : "invalid topic name"
  return resourceName === "" || special.test(resourceName) ? "a name must not be empty, or have +, #, %c or %u" : undefined
}

/** A text: why there can be no such rule. The same binding always gives the same id. */
export const ruleOf = (binding: Binding): Omit<AclRule, "tenant" | "position"> | string => {
  const { host, patternType, permissionType, principal, resourceName, resourceType } = binding
  const resource = resources.find(({ type }) => type === resourceType)
  if (resource === undefined) return "rules are for topics, groups, transactional ids and the cluster"
  const problem = nameProblem(resource, binding)
  if (problem !== undefined) return problem
  const operations = Object.keys(resource.actions) as Array<AclOperation>
  const operation = operations.find((name) => numberOf(resource, name) === binding.operation)
  if (operation === undefined) {
    const names = operations.map((name) => (numberOf(resource, name) === clusterActionNumber ? "cluster-action" : name))
    return `the operations on ${resource.what} are ${names.join(", ")}`
  }
  if (permissionType !== permission.allow && permissionType !== permission.deny) return "the permission must be allow or deny"
  const user = principal.slice(userPrefix.length)
  if (!principal.startsWith(userPrefix) || user === "ANONYMOUS") return "the principal must be User:<name> or User:*"
  const isPrefix = patternType === pattern.prefixed
  const name = resource === cluster || (resourceName === "*" && !isPrefix) ? resource.wildcard : resourceName
  const fields = {
    effect: permissionType === permission.allow ? ("allow" as const) : ("deny" as const),
    who: { ...(user === "*" ? {} : { user }), ...(host === "*" ? {} : { address: host }) },
    action: resource.actions[operation] as AclAction,
    filter: resource.root + name,
    operation,
    ...(isPrefix ? { prefix: true } : {})
  }
  return { id: `kafka-${createHash("sha256").update(JSON.stringify(fields)).digest("hex").slice(0, 20)}`, ...fields }
}

const operationByAction: Readonly<Partial<Record<AclAction, AclOperation>>> = { publish: "write", subscribe: "read", all: "all" }

/** undefined for a rule that Kafka has no words for, such as one for a client id or a role, with a validity, or with MQTT's wildcards. */
export const bindingOf = ({
  action,
  effect,
  filter,
  names,
  operation,
  prefix,
  retain,
  validity,
  who
}: AclRule): Binding | undefined => {
  const named = operation ?? operationByAction[action]
  if (named === undefined || names !== undefined || retain !== undefined || who.clientId !== undefined) return undefined
  if (who.role !== undefined || validity !== undefined) return undefined
  const resource = resources.find(({ root }) => filter.startsWith(root)) as Resource
  const name = filter.slice(resource.root.length)
  const isAll = name === resource.wildcard || (resource === topic && name === "#")
  const binding = {
    resourceType: resource.type,
    resourceName: isAll ? (resource === cluster ? clusterName : "*") : name,
    patternType: prefix === true ? pattern.prefixed : pattern.literal,
    principal: userPrefix + (who.user ?? "*"),
    host: who.address ?? "*",
    operation: numberOf(resource, named),
    permissionType: permission[effect]
  }
  // On the cluster only the operation counts.
  if (resource === cluster && operation === undefined) return undefined
  const isSpelledOut = name.length <= 10_000 && (isAll || name !== "*" || prefix === true)
  // Reading and writing are decided by the action.
  const needed = resource.actions[named]
  const acts = needed !== undefined && (needed === configure || needed === action || action === "all")
  return isSpelledOut && acts && nameProblem(resource, binding) === undefined ? binding : undefined
}

/** The protocol's 0 is a value that the client did not know. */
export const isUnknownFilter = (filter: BindingFilter): boolean =>
  [filter.resourceTypeFilter, filter.patternTypeFilter, filter.operation, filter.permissionType].some((value) => value < any)

const matchesName = ({ patternTypeFilter, resourceNameFilter: name }: BindingFilter, { patternType, resourceName }: Binding) => {
  if (patternTypeFilter > pattern.match && patternTypeFilter !== patternType) return false
  if (name === null || name === resourceName) return true
  if (patternTypeFilter !== pattern.match) return false
  return patternType === pattern.prefixed ? name.startsWith(resourceName) : resourceName === "*"
}

export const matchesBinding = (filter: BindingFilter, binding: Binding): boolean =>
  (filter.resourceTypeFilter === any || filter.resourceTypeFilter === binding.resourceType) &&
  matchesName(filter, binding) &&
  (filter.principalFilter ?? binding.principal) === binding.principal &&
  (filter.hostFilter ?? binding.host) === binding.host &&
  (filter.operation === any || filter.operation === binding.operation) &&
  (filter.permissionType === any || filter.permissionType === binding.permissionType)

export interface BoundRule {
  readonly id: string
  readonly binding: Binding
}

/** Visits the rules that Kafka can express, in steps. */
export const visitBoundRules = (rules: ReadonlyArray<AclRule>, visit: (rule: BoundRule) => void): Effect.Effect<void> =>
  visitInSteps("kafka.acl-bindings", rules, (rule) => {
    const binding = bindingOf(rule)
    if (binding !== undefined) visit({ id: rule.id, binding })
  })
