import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { expect, it } from "vitest"
import { emptyImage, type Image, nameKey } from "../src/core/image/Image.js"
import { offsetsTopic } from "../src/core/placement/Placement.js"
import { hasUndecidedTopic, partitionCountsByGroup, topicsWhere, topicsWithIds } from "../src/core/image/topicSummaries.js"

const topicOf = (topicId: number, fields: Partial<Topic> = {}) =>
  ({ tenant: "default", name: `t${topicId}`, topicId, partitions: 1, owners: [1 + (topicId % 2)], ...fields }) as Topic

const withTopic = (image: Image, topic: Topic): Image => ({
  ...image,
  topicsByName: image.topicsByName.set(nameKey(topic.tenant, topic.name), topic)
})

const groupsById = [1, 2].reduce(
  (table, groupId) => table.set(String(groupId), { groupId, replicas: [groupId] } as never),
  emptyImage.groupsById
)
const large = Array.from({ length: 10_000 }, (_, at) => topicOf(at)).reduce(withTopic, { ...emptyImage, groupsById })

it("reads only the neighbours of a topic that has changed", () => {
  let reads = 0
  const wide = topicsWhere(({ partitions }) => ++reads > 0 && partitions > 1)
  expect(wide(large)).toEqual([])
  reads = 0
  const topic = topicOf(5000, { partitions: 2 })
  expect(wide(withTopic(large, topic))).toEqual([topic])
  expect(wide(large)).toEqual([])
  expect(reads).toBeLessThanOrEqual(1024)
})

it("counts the partitions of each group without the internal topics", () => {
  const image = [topicOf(0, { partitions: 2, owners: [2, 2] }), topicOf(1, { name: offsetsTopic })].reduce(withTopic, large)
  expect(Object.fromEntries(partitionCountsByGroup(image))).toEqual({ 1: 4999, 2: 5002 })
})

it.each<Partial<Topic>>([
  { owners: undefined },
  { partitions: 2 },
  { owners: [0] },
  { owners: [3] },
  { name: offsetsTopic, owners: [3] }
])("finds the partition without a group in %j", (fields) => {
  expect([large, withTopic(large, topicOf(7, fields))].map(hasUndecidedTopic)).toEqual([false, true])
})

it("finds topics by their ids", () => {
  expect([...topicsWithIds(large, new Set([7, 10_000]))]).toEqual([[7, topicOf(7)]])
})
