/**
 * Dynamic keys of RocketMQ.
 */
import { afterEach, beforeEach, describe, expect } from "vitest"
import { RemotingClient } from "../clients/rocketmq/RemotingClient.js"
import { until } from "../support/Until.js"
import type { DynamicWorld } from "./DynamicWorld.js"

export const dynamicRocketMq = ({ shows, api, logs, set }: DynamicWorld): void => {
  describe("RocketMQ", () => {
    let client: RemotingClient
    beforeEach(async () => {
      const { listeners } = await api("GET", "status")
      client = await RemotingClient.open(listeners.find(({ name }: { name: string }) => name === "rocketmq.tcp").port)
    })
    afterEach(() => void client.socket.destroy())

    shows(
      ["rocketmq.advertised.address", "rocketmq.topic.partitions", "rocketmq.autoCreateTopics"],
      "hold for the next route",
      async () => {
        await set("rocketmq.advertised.address", "mq.example:1")
        await set("rocketmq.topic.partitions", 2)
        expect(JSON.parse(String((await client.call(105, { topic: "rocket-two" })).body))).toMatchObject({
          brokerDatas: [{ brokerAddrs: { 0: "mq.example:1" } }],
          queueDatas: [{ writeQueueNums: 2 }]
        })
        await set("rocketmq.autoCreateTopics", false)
        expect(await client.call(105, { topic: "rocket-none" })).toMatchObject({ code: 17 })
      }
    )

    shows(["rocketmq.held.bytesMax", "rocketmq.transactions.checkAfterMs"], "hold for the next message", async () => {
      await api("PUT", "topics/rocket-held", {})
      await set("rocketmq.held.bytesMax", 1024)
      await set("rocketmq.transactions.checkAfterMs", 100)
      expect(await client.send("rocket-held", Buffer.alloc(1024), { DELAY: 18 })).toMatchObject({ code: 2 })
      await client.send("rocket-held", "x", { TRAN_MSG: true })
      await until(() => client.requests.filter(({ code }) => code === 39).length > 1, "it is asked twice")
    })

    shows("rocketmq.held.countMax", "how many messages may wait", async () => {
      await api("PUT", "topics/rocket-few", {})
      const send = () => client.send("rocket-few", "x", { DELAY: 18 })
      expect(await send()).toMatchObject({ code: 0 })
      await set("rocketmq.held.countMax", 1)
      expect(await send()).toMatchObject({ code: 2, remark: expect.stringContaining("rocketmq.held.countMax") })
    })

    shows(["rocketmq.groups.countMax", "rocketmq.groups.offsetsMax"], "only further groups and offsets are refused", async () => {
      await api("PUT", "topics/rocket-read", { partitions: 2 })
      const commit = (queueId: number) =>
        client.call(15, { consumerGroup: "first", topic: "rocket-read", queueId, commitOffset: 0 })
      const refusedBy = (setting: string) => ({ code: 2, remark: expect.stringContaining(setting) })
      expect([await client.heartbeat("a", "first"), await commit(0)]).toMatchObject([{ code: 0 }, { code: 0 }])
      await set("log.level", "warn")
      await set("rocketmq.groups.countMax", 1)
      await set("rocketmq.groups.offsetsMax", 1)
      expect(await client.heartbeat("a", "second")).toMatchObject(refusedBy("rocketmq.groups.countMax"))
      expect([await commit(0), await commit(1)]).toMatchObject([{ code: 0 }, refusedBy("rocketmq.groups.offsetsMax")])
      await logs("rocketmq.groups.offsetsMax is reached")
      await set("rocketmq.groups.offsetsMax", 2)
      expect(await commit(1)).toMatchObject({ code: 0 })
    })

    shows("rocketmq.held.countMemoryOverhead", "leaves room for fewer small messages", async () => {
      await api("PUT", "topics/rocket-counted", {})
      await set("rocketmq.held.bytesMax", 20_000)
      const send = async () => (await client.send("rocket-counted", "x", { DELAY: 18 })).code
      let count = 0
      while (count < 1000 && (await send()) === 0) count++
      expect(count).toBeLessThan(1000)
      await set("limits.countMemoryOverhead", false)
      await set("rocketmq.held.countMemoryOverhead", true)
      expect(await send()).toBe(2)
      await set("rocketmq.held.countMemoryOverhead", false)
      expect(await send()).toBe(0)
    })
  })
}
