import { deltaOf } from "@effectmq/metadata/core/image/Delta"
import { emptyImage, type Image, nameKey } from "@effectmq/metadata/core/image/Image"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { expect, it } from "vitest"
import { TopicList } from "../src/topics/TopicList.js"

it.each([3, 100])("follows changes of %i topics, and keeps its list while another tenant changes", (count) => {
  const list = new TopicList("a")
  let image: Image = emptyImage
  const change = (tenant: string, topicOf: (at: number) => Partial<Topic> | undefined) => {
    let { topicsByName } = image
    for (let at = 0; at < count; at++) {
      const [name, fields] = [`t${at}`, topicOf(at)]
      const key = nameKey(tenant, name)
      topicsByName = fields === undefined ? topicsByName.delete(key) : topicsByName.set(key, { ...fields, name, tenant } as Topic)
    }
    const before = image
    image = { ...image, topicsByName }
    list.follow(deltaOf(before, image))
    const topics = [...topicsByName.valuesWithPrefix("a/")]
    expect(list.all(image)).toEqual(topics)
    expect(list.partitionCount(image)).toBe(topics.reduce((sum, { partitions }) => sum + partitions, 0))
    const found = Array.from({ length: 3 * count }, (_, topicId) => list.withId(image, topicId) ?? [])
    expect(new Set(found.flat())).toEqual(new Set(topics))
    return list.all(image)
  }
  const first = change("a", (at) => ({ topicId: at, partitions: 1 }))
  expect(change("b", (at) => ({ topicId: count + at, partitions: 1 }))).toBe(first)
  change("a", (at) => [undefined, { topicId: at, partitions: 2 }, { topicId: 2 * count + at, partitions: 3 }][at % 3])
  expect(first).toHaveLength(count)
})
