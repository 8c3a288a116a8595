/**
 * A stream can use a topic that was not created for it, and a change of its policy then changes that topic's retention. The tag `policymaker`
 * gives no right to alter topics, so its holder must not make such a change. An operator may, unless a rule denies it the topic.
 */
import { AdminCaller } from "@effectmq/admin/AdminCaller"
import { tenant } from "@effectmq/admin/http/AdminRequest"
import { checkNotDenied, deniesWriting, forbidden } from "@effectmq/admin/callers/CallerRights"
import { topicOf } from "@effectmq/metadata/core/image/Image"
import { Metadata } from "@effectmq/metadata/Metadata"
import { streamOfTopic, type Topic } from "@effectmq/schemas/metadata/Topic"
import { isReservedTopic } from "@effectmq/schemas/ReservedTopics"
import { inSteps } from "@effectmq/runtime/scheduler/inSteps"
import { makePause } from "@effectmq/runtime/scheduler/Steps"
import * as Effect from "effect/Effect"
import type { Policy, QueueDefinition } from "../../topology/Definition.js"
import { isSamePolicy, policyFor } from "../../topology/Policies.js"
import type { VirtualHost } from "../../hosts/VirtualHost.js"

const retentionKeys = ["max-age", "max-length-bytes"]
const namesPerCheck = 100

const isSameRetention = (left: Policy | undefined, right: Policy | undefined): boolean =>
  retentionKeys.every((key) => left?.definition.get(key)?.value === right?.definition.get(key)?.value)

const streamNamed = (name: string): QueueDefinition => ({
  name,
  durable: true,
  autoDelete: false,
  arguments: new Map([["x-queue-type", { type: "S", value: "stream" }]])
})

/** `policy` replaces the policy that `replaced` names; undefined: that policy is deleted. */
export const checkPolicyRetention = (
  host: VirtualHost,
  replaced: Pick<Policy, "name" | "isOperator">,
  policy: Policy | undefined
) =>
  Effect.gen(function* () {
    const tenantId = yield* tenant
    const metadata = yield* Metadata
    const before = [...host.policies]
    const added = policy === undefined ? [] : [policy]
    const after = [...before.filter((one) => !isSamePolicy(one, replaced)), ...added]
    const affected: Array<Topic> = []
    yield* inSteps("amqp.check-policy-retention", function* () {
      // Adding or deleting any policy can change which other policy applies.
      for (const { definition } of host.topology.queuesByName.values()) {
        const foreign = host.foreignTopic(definition)
        const topic = foreign && topicOf(metadata.image(), tenantId, foreign.name)
        if (topic !== undefined && !isSameRetention(policyFor(before, definition), policyFor(after, definition)))
          affected.push(topic)
        yield
      }
      // The caller could declare a stream on a topic while the policy is being stored, so topics without a stream count too.
      const topics = isSameRetention(policy, undefined) ? [] : metadata.image().topicsByName.values()
      for (const topic of topics) {
        const isForeign = topic.tenant === tenantId && !isReservedTopic(topic.name) && streamOfTopic(topic) === undefined
        if (isForeign && policyFor(added, streamNamed(topic.name)) !== undefined) affected.push(topic)
        yield
      }
    })
    if (affected.length > 0 && (yield* AdminCaller).tag !== undefined)
      return yield* forbidden(
        `policy '${replaced.name}' could change the retention of a topic that was not created as a stream, which requires the role operator: narrow its pattern or its apply-to`
      )
    const pause = makePause("amqp.check-policy-retention")
    for (let at = 0; at < affected.length; at += namesPerCheck) {
      if (at > 0) yield* pause
      yield* checkNotDenied(
        tenantId,
        "change a policy that could set the retention of a topic that is denied to it: narrow its pattern or its apply-to",
        (permissions) => affected.slice(at, at + namesPerCheck).some((topic) => deniesWriting(permissions, topic))
      )
    }
  })
