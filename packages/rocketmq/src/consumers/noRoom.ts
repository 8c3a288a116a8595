/**
 * The refusals at the limits of consumer groups.
 */
import { refused } from "@effectmq/schemas/rpc/ConsumerRpcs"
import * as Effect from "effect/Effect"

export const noRoom = {
  forGroup: Effect.fail(refused("full", "the tenant has too many consumer groups: see rocketmq.groups.countMax")),
  forOffset: Effect.fail(refused("full", "the tenant has too many consumer offsets: see rocketmq.groups.offsetsMax"))
}
