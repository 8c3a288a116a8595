/**
 * A policy can discard messages, by a limit or by hiding another policy. So it must not reach a queue or an exchange that a rule denies the caller.
 */
import { tenant } from "@effectmq/admin/http/AdminRequest"
import { checkNotDenied } from "@effectmq/admin/callers/CallerRights"
import { inSteps } from "@effectmq/runtime/scheduler/inSteps"
import { makePause } from "@effectmq/runtime/scheduler/Steps"
import * as Effect from "effect/Effect"
import { deniesDiscarding } from "./AmqpRouteRights.js"
import type { Policy, QueueDefinition } from "../../topology/Definition.js"
import type { ExchangeDeclaration } from "../../exchanges/Exchange.js"
import { isIgnoredPolicyKey, isSamePolicy, policyFor } from "../../topology/Policies.js"
import type { VirtualHost } from "../../hosts/VirtualHost.js"

/** Keys of a policy. With the prefix `x-`, they are arguments of a queue. */
export const discardingKeys = [
  "message-ttl",
  "expires",
  "max-length",
  "max-length-bytes",
  "max-age",
  "overflow",
  "delivery-limit",
  "dead-letter-strategy",
  "consumer-timeout"
]
const namesPerCheck = 100

const hasSameEffect = (left: Policy | undefined, right: Policy | undefined): boolean =>
  [...(left?.definition.keys() ?? []), ...(right?.definition.keys() ?? [])].every(
    (key) => isIgnoredPolicyKey(key) || left?.definition.get(key)?.value === right?.definition.get(key)?.value
  )

/** `policy` replaces the policy that `replaced` names; undefined: that policy is deleted. */
export const checkPolicyTargets = (
  host: VirtualHost,
  replaced: Pick<Policy, "name" | "isOperator">,
  policy: Policy | undefined
) =>
  Effect.gen(function* () {
    const tenantId = yield* tenant
    const before = [...host.policies]
    const after = [...before.filter((one) => !isSamePolicy(one, replaced)), ...(policy === undefined ? [] : [policy])]
    const isChanged = (object: QueueDefinition | ExchangeDeclaration) =>
      !hasSameEffect(policyFor(before, object), policyFor(after, object))
    const changed: Array<{ readonly name: string; readonly ownTopic?: string | undefined }> = []
    yield* inSteps("amqp.check-policy-targets", function* () {
      for (const { definition, queue } of host.topology.queuesByName.values()) {
        if (isChanged(definition)) changed.push({ name: definition.name, ownTopic: queue.ownTopic })
        yield
      }
      for (const { declaration } of host.topology.exchangesByName.values()) {
        const [old, now] = [before, after].map((all) => policyFor(all, declaration)?.definition.get("alternate-exchange")?.value)
        if (old !== now) changed.push({ name: declaration.name })
        yield
      }
    })
    const pause = makePause("amqp.check-policy-targets")
    for (let at = 0; at < changed.length; at += namesPerCheck) {
      if (at > 0) yield* pause
      const names = changed.slice(at, at + namesPerCheck)
      yield* checkNotDenied(tenantId, "change the policy of a queue or an exchange that is denied to it", (permissions) =>
        names.some(({ name, ownTopic }) => deniesDiscarding(permissions, name, ownTopic))
      )
    }
    // The pattern also covers queues that are declared later.
    if (policy === undefined || policy.appliesTo === "exchanges" || !discardingKeys.some((key) => policy.definition.has(key)))
      return
    yield* checkNotDenied(
      tenantId,
      "limit queues by a pattern that may match names that are denied to it: begin the pattern with ^ and a permitted prefix",
      (permissions) => permissions.mayDenyNames?.("subscribe", policy.pattern) === true
    )
  })
