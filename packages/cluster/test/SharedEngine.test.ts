import { emptyImage, nameKey } from "@effectmq/metadata/core/image/Image"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { expect, it } from "vitest"
import { storedName, topicOfStored } from "../src/sharedStores/SharedEngine.js"

it("finds the topic of a stored name, however long, but not its predecessor or that of another tenant", () => {
  const long = "x".repeat(200)
  const topics = ["a", "a.b", long, `${long}1`, `${long}.2`].map((name) => ({ tenant: "t", name, createdAtMs: 77 }) as Topic)
  const topicsByName = topics.reduce((table, topic) => table.set(nameKey("t", topic.name), topic), emptyImage.topicsByName)
  const find = (tenant: string, topic: string) => topicOfStored({ ...emptyImage, topicsByName }, { tenant, topic, partition: 0 })
  for (const topic of topics) {
    expect(find("t", storedName(topic))).toBe(topic)
    expect(find("u", storedName(topic))).toBeUndefined()
    expect(find("t", storedName({ ...topic, createdAtMs: 76 }))).toBeUndefined()
    expect(find("t", topic.name)).toBeUndefined()
  }
})
