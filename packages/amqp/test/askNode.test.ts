/**
 * How long the new owner of a shard group keeps asking a node for its consumers.
 */
import { NodeUnreachable } from "@effectmq/network/nodes/NodeTransport"
import { systemTime } from "@effectmq/runtime/clock/Time"
import * as Effect from "effect/Effect"
import { expect, it } from "vitest"
import { askPatiently } from "../src/cluster/askNode.js"

it.each([
  { cause: "its process has ended", last: { isRefused: true } },
  { cause: "it does not serve AMQP", last: { lacksChannel: true } },
  { cause: "it has resumed its link", last: {}, hasResumed: true }
])("a node that cannot be reached is asked again, until $cause", async ({ hasResumed, last }) => {
  const failures = [{}, { isRejected: true }, last, {}]
  const target = { nodeId: 2, address: "" }
  const connect = () => Effect.fail(new NodeUnreachable({ target, message: "no answer", ...failures.shift() }))
  const nodesById = new Map([["2", { nodeId: 2, roles: ["broker"] }]])
  const asker = { metadata: { image: () => ({ nodesById }) }, run: Effect.runFork, time: systemTime }
  const isNeeded = () => hasResumed !== true || failures.length > 1
  await Effect.runPromise(askPatiently(isNeeded, asker as never, { connect } as never, target as never, {} as never))
  expect(failures).toHaveLength(1)
})
