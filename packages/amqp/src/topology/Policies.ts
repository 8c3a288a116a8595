/**
 * Which policy an object follows: of those whose pattern finds its name and that are for its kind, the one of the highest priority, and of equal
 * ones the first by name. Beside it there may be one of who runs the broker: of each number the lower counts then, and what else that one says.
 */
import { limits } from "@effectmq/metadata/core/limits"
import type { Field } from "../codec/FieldTable.js"
import { AmqpError } from "../codec/ReplyCode.js"
import { queuePolicyProblem, stricter } from "../queue/QueueArguments.js"
import type { Policy, QueueDefinition } from "./Definition.js"
import type { ExchangeDeclaration } from "../exchanges/Exchange.js"
import { Pattern, patternSizeProblem } from "@effectmq/security/patterns/Pattern"

const kindsOf = (object: QueueDefinition | ExchangeDeclaration): ReadonlyArray<Policy["appliesTo"]> => {
  if ("type" in object) return ["all", "exchanges"]
  const type = object.arguments.get("x-queue-type")?.value ?? "classic"
  return ["all", "queues", type === "stream" ? "streams" : type === "quorum" ? "quorum_queues" : "classic_queues"]
}

const patternsByPolicy = new WeakMap<Policy, Pattern | undefined>()

export const patternOf = (policy: Policy): Pattern | undefined => {
  if (!patternsByPolicy.has(policy)) patternsByPolicy.set(policy, Pattern.of(policy.pattern))
  return patternsByPolicy.get(policy)
}

const finds = (policy: Policy, name: string): boolean => patternOf(policy)?.test(name) === true

/** @throws AmqpError where the policy could never match, or its pattern is too large */
export const checkPolicy = ({ name, pattern }: Policy): void => {
  const problem = patternSizeProblem(pattern, limits.textLengthMax)
  if (problem !== undefined) throw new AmqpError("preconditionFailed", `pattern of policy '${name}': ${problem}`)
  if (Pattern.of(pattern) === undefined)
    throw new AmqpError("preconditionFailed", `pattern '${pattern}' of policy '${name}' is not a regular expression`)
}

const ignoredKeys: ReadonlySet<string> = new Set([
  "federation-upstream",
  "federation-upstream-set",
  "queue-mode",
  "queue-version",
  "queue-master-locator",
  "queue-leader-locator",
  "max-in-memory-length",
  "max-in-memory-bytes",
  "target-group-size",
  "initial-cluster-size",
  "quorum-initial-group-size",
  "stream-filter-size-bytes",
  "consumer-disconnected-timeout"
])

/** Whether RabbitMQ knows the key, and it has no meaning here. */
export const isIgnoredPolicyKey = (key: string): boolean => key.startsWith("ha-") || ignoredKeys.has(key)

/** Why a new policy cannot have that key with that value; undefined where it can. */
export const policyKeyProblem = (key: string, field: Field): string | undefined => {
  if (isIgnoredPolicyKey(key)) return undefined
  if (key === "alternate-exchange") return field.type === "S" ? undefined : `${key} must be text`
  return queuePolicyProblem(key, field)
}

/** The order of the list is another after a restart, so it must not decide. */
const outranks = (left: Policy, right: Policy): boolean =>
  left.priority === right.priority ? left.name < right.name : left.priority > right.priority

/** Names are unique among the policies of users, and among those of operators. */
export const isSamePolicy = (left: Policy, right: Pick<Policy, "name" | "isOperator">): boolean =>
  left.name === right.name && (left.isOperator === true) === (right.isOperator === true)

export const policyFor = (policies: ReadonlyArray<Policy>, object: QueueDefinition | ExchangeDeclaration): Policy | undefined => {
  const kinds = kindsOf(object)
  let own: Policy | undefined
  let operator: Policy | undefined
  for (const policy of policies) {
    const best = policy.isOperator === true ? operator : own
    if (best !== undefined && !outranks(policy, best)) continue
    if (!kinds.includes(policy.appliesTo) || !finds(policy, object.name)) continue
    if (policy.isOperator === true) operator = policy
    else own = policy
  }
  if (operator === undefined) return own
  const known = cappedByOperator.get(operator) ?? new WeakMap<Policy, Policy>()
  const both = known.get(own ?? operator) ?? capped(own, operator)
  cappedByOperator.set(operator, known.set(own ?? operator, both))
  return both
}

/** Objects that follow the same two policies get the same result. */
const cappedByOperator = new WeakMap<Policy, WeakMap<Policy, Policy>>()

const capped = (own: Policy | undefined, operator: Policy): Policy => {
  const definition = new Map(own?.definition)
  for (const [key, cap] of operator.definition) {
    const value = definition.get(key)?.value
    const isBelow = typeof value === "number" && typeof cap.value === "number" && stricter(value, cap.value) === value
    if (!isBelow) definition.set(key, cap)
  }
  return { ...operator, definition }
}
