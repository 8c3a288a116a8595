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

    const refusedBy = (setting: string) => ({ code: 2, remark: expect.stringContaining(setting) })

    /** A heartbeat with so many consumer groups, subscriptions in each of them, and producer groups. */
    const heartbeat = ({ groups = 1, producers = 0, subscriptions = 0 }) => {
      const named = (length: number, field: string) => Array.from({ length }, (_, at) => ({ [field]: `name-${at}` }))
      const subscriptionDataSet = named(subscriptions, "topic")
      const consumerDataSet = named(groups, "groupName").map((group) => ({ ...group, subscriptionDataSet }))
      return client.call(34, {}, { clientID: "many", consumerDataSet, producerDataSet: named(producers, "groupName") })
    }

    for (const counted of ["groups", "subscriptions"] as const) {
      const setting = `rocketmq.client.${counted}Max` as const
      shows(setting, "a heartbeat with more is refused", async () => {
        await set(setting, 2)
        const answers = [await heartbeat({ [counted]: 2 }), await heartbeat({ [counted]: 3 })]
        expect(answers).toMatchObject([{ code: 0 }, refusedBy(setting)])
      })
    }

    shows(["rocketmq.client.producersMax", "rocketmq.pendingRequestsMax"], "the log names the limit", async () => {
      await api("PUT", "topics/rocket-requests", {})
      await set("log.level", "warn")
      await set("rocketmq.client.producersMax", 1)
      await set("rocketmq.pendingRequestsMax", 1)
      await heartbeat({ producers: 2 })
      await logs("see rocketmq.client.producersMax")
      for (const id of [1, 2]) await client.send("rocket-requests", "x", { REPLY_TO_CLIENT: "many", CORRELATION_ID: id })
      await logs("see rocketmq.pendingRequestsMax")
    })

    shows("rocketmq.connection.pullsMax", "a further pull of a new connection is refused", async () => {
      await api("PUT", "topics/rocket-pulled", {})
      await set("rocketmq.connection.pullsMax", 1)
      const puller = await RemotingClient.open(client.socket.remotePort ?? 0)
      const answer = await Promise.race([1, 2].map(() => puller.pull("pullers", "rocket-pulled", 0)))
      puller.socket.destroy()
      expect(answer).toMatchObject(refusedBy("rocketmq.connection.pullsMax"))
    })
  })
}
