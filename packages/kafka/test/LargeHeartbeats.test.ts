/**
 * A member can be assigned more topics than its heartbeat may list.
 */
import { expect, it, onTestFinished } from "vitest"
import { KafkaWorld, until } from "./support/KafkaWorld.js"

it("the log says what to do about a heartbeat with too many topics", async () => {
  const logged: Array<string> = []
  const world = await KafkaWorld.make({ onLog: (message) => logged.push(message) })
  onTestFinished(() => world.close())
  const topicPartitions = Array.from({ length: 60_001 }, () => ({ topicId: "0".repeat(32), partitions: [0] }))
  world.connect().send("ConsumerGroupHeartbeat", 1, { groupId: "g", memberId: "m", memberEpoch: 1, topicPartitions })
  expect(await until(() => logged.find((message) => /protocol error|heartbeat/.test(message)))).toContain("several groups")
})
