/** How much is decoded when a classic group is converted to the protocol of KIP-848. */
import { expect, it } from "vitest"
import type { ClassicGroup } from "../src/groups/core/ClassicGroup.js"
import type { JoinRequest } from "../src/groups/core/GroupMessages.js"
import { joinClassic, upgrade } from "../src/groups/core/classicMembers.js"
import { encodeAssignment } from "../src/groups/core/ConsumerProtocol.js"
import type { ModernGroup } from "../src/groups/core/ModernGroup.js"
import { type GroupTopics, partitionKey } from "../src/groups/core/PartitionKey.js"
import { subscriptionBytes } from "./support/subscriptionBytes.js"

const topics = { get: (name: string) => ({ name, topicId: 1, partitions: 1000 }) } as unknown as GroupTopics

/** Every member lists the topic `t` and its first partition so many times. */
const upgraded = (memberCount: number, topicCount: number, partitionCount: number) => {
  const metadata = subscriptionBytes(Array(topicCount).fill("t"))
  const assignment = encodeAssignment(Array(partitionCount).fill(partitionKey(1, 0)), ["t"], topics, metadata)
  const member = { clientId: "", clientHost: "", sessionTimeoutMs: 1000, protocols: [{ name: "range", metadata }], assignment }
  const all = () => Array.from({ length: memberCount }, (_, index) => ({ ...member, memberId: `m${index}` }))
  const classic = { groupId: "g", generation: 1, protocolType: "consumer", protocolName: "range", members: { all } }
  const work = { elements: 0 }
  return { result: upgrade(classic as unknown as ClassicGroup, { membersPerGroupMax: 1000 }, topics, 0, work), work }
}

it.each([
  ["subscriptions", 50_000, 1],
  ["assignments", 1, 50_000]
])("stops decoding at the limit of %s", (_, topicCount, partitionCount) => {
  const { result, work } = upgraded(100, topicCount, partitionCount)
  expect(result).toMatchObject({ error: "groupIdNotFound", message: expect.stringContaining("more than 500000") })
  expect(work.elements).toBeLessThan(600_000)
})

it("converts a large group", () => {
  expect(upgraded(1000, 100, 100).result).toMatchObject({ size: 1000 })
})

it("converts a group whose only member owns 200,000 partitions", () => {
  expect(upgraded(1, 1, 200_000).result).toMatchObject({ size: 1 })
})

it("names the limit of one member, in a conversion and when a classic member joins", () => {
  const named = expect.stringContaining("more than 250000 topics and partitions")
  expect(upgraded(1, 1, 250_000).result).toMatchObject({ error: "groupIdNotFound", message: named })
  const protocols = [{ name: "range", metadata: subscriptionBytes(Array(250_001).fill("t")) }]
  const request = { memberId: "", protocolType: "consumer", protocols } as unknown as JoinRequest
  const joined = joinClassic(upgraded(1, 1, 1).result as ModernGroup, request, 0, Number.POSITIVE_INFINITY)
  expect(joined).toMatchObject({ error: "groupMaxSizeReached", limit: named })
})
