/**
 * Dynamic keys of what an operator sees.
 */
import { describe, expect } from "vitest"
import { fillMemory } from "../support/fillMemory.js"
import { MockCollector } from "../support/MockCollector.js"
import { until } from "../support/Until.js"
import type { DynamicWorld } from "./DynamicWorld.js"
import { clockPast, unique } from "./RawClient.js"

export const dynamicOperations = ({ shows, request, api, set, unset, connect, lines, logs, published }: DynamicWorld): void => {
  describe("what an operator sees", () => {
    for (const [setting, first, second] of [
      ["admin.watchedPathsMax", "events?watch=/status", "events?watch=/topics"],
      ["admin.tracesMax", "trace?client=a", "trace?client=b"]
    ] as const) {
      shows(setting, "a further stream is refused", async () => {
        await set(setting, 1)
        const stream = await request("GET", `/api/v1/${first}`)
        await expect(api("GET", second)).rejects.toThrow(setting)
        await stream.body?.cancel()
      })
    }

    shows("registry.deadLetterBytesMax", "an invalid message is refused if its dead letter has no room", async () => {
      const [name, client] = [unique(), await connect()]
      await api("PUT", `topics/${name}`, {})
      await api("POST", `schemas/${name}/versions`, { type: "JSON", schema: '{"type":"null"}' })
      await api("PUT", `schema-bindings/filter/${name}`, { subject: name, onInvalid: "dead-letter", deadLetterTopic: name })
      expect(await published(client, name)).toBeLessThan(0x80)
      await set("log.level", "info")
      await set("registry.deadLetterBytesMax", 1)
      expect(await published(client, name)).toBeGreaterThanOrEqual(0x80)
      await logs("see registry.deadLetterBytesMax")
      await api("DELETE", `schema-bindings/filter/${name}`)
      for (const query of ["", "?permanent=true"]) await api("DELETE", `schemas/${name}${query}`)
      await api("DELETE", `topics/${name}`)
    })

    shows("log.level", "more and fewer lines", async () => {
      const takenOver = (clientId: string) =>
        lines.filter((line) => line.includes("session taken over") && line.includes(clientId)).length
      const takeOver = async (clientId: string) => {
        const first = await connect({ clientId })
        await connect({ clientId })
        await first.expectPacket("disconnect")
      }
      const [quiet, told] = [unique(), unique()]
      await takeOver(quiet)
      await set("log.level", "info")
      await takeOver(told)
      await until(() => takenOver(told) === 1, "the line is there")
      expect(takenOver(quiet)).toBe(0)
    })

    shows(["tracing.url", "tracing.sampleRatio"], "spans are exported or not", async () => {
      const collector = await MockCollector.start()
      const [topic, client, publisher] = [unique(), await connect(), await connect()]
      await client.subscribe(topic)
      await set("tracing.sampleRatio", 1)
      await set("tracing.url", collector.url)
      const traceparent = async () => {
        await publisher.publish(topic, "x")
        return (await client.expectPublish(topic)).properties?.userProperties?.["traceparent"]
      }
      await until(async () => (await traceparent()) !== undefined, "the exporter is loaded")
      await collector.span(`deliver ${topic}`)
      await unset("tracing.url")
      expect(await traceparent()).toBeUndefined()
      collector.stop()
    })

    shows("metrics.enabled", "they are served or not", async () => {
      await set("metrics.enabled", false)
      expect((await request("GET", "/metrics")).status).toBe(404)
      expect((await request("GET", "/health/live")).status).toBe(200)
      await unset("metrics.enabled")
      expect((await request("GET", "/metrics")).status).toBe(200)
    })

    shows("sys.intervalSeconds", "$SYS topics come and go", async () => {
      const watcher = await connect()
      await watcher.subscribe(["$SYS/broker/version", "$SYS/brokers/+/clients/+/connected"])
      await connect()
      await watcher.expectNothing()
      await set("sys.intervalSeconds", 3600)
      await watcher.expectPublish("$SYS/broker/version")
      await connect()
      expect((await watcher.expectPacket("publish")).topic).toMatch(/connected$/)
      await unset("sys.intervalSeconds")
      await watcher.expectPublish("$SYS/broker/version", "")
    })

    shows(
      [
        "mqtt.slowSubscribers.enabled",
        "mqtt.slowSubscribers.thresholdMs",
        "mqtt.slowSubscribers.countMax",
        "mqtt.slowSubscribers.windowSeconds"
      ],
      "who is slow",
      async () => {
        const slow = () => api("GET", "slow-subscribers")
        const topic = unique()
        const clients = [await connect(), await connect()]
        for (const client of clients) await client.subscribe(topic, 1)
        const deliver = async () => {
          await (await connect()).publish(topic, "x", 1)
          const publishes = await Promise.all(clients.map((client) => client.expectPublish(topic)))
          await clockPast(Date.now() + 20)
          for (const [index, publish] of publishes.entries()) {
            await clients[index]?.acknowledge(publish)
            await clients[index]?.expectNothing()
          }
        }
        await set("mqtt.slowSubscribers.thresholdMs", 3_600_000)
        await deliver()
        expect(await slow()).toEqual([])
        await set("mqtt.slowSubscribers.thresholdMs", 5)
        await deliver()
        expect(await slow()).toHaveLength(2)
        await set("mqtt.slowSubscribers.countMax", 1)
        expect(await slow()).toHaveLength(1)
        await set("mqtt.slowSubscribers.enabled", false)
        expect(await slow()).toEqual([])
        await deliver()
        expect(await slow()).toEqual([])
        await set("mqtt.slowSubscribers.enabled", true)
        await deliver()
        expect(await slow()).toHaveLength(1)
        await set("mqtt.slowSubscribers.windowSeconds", 1)
        await until(async () => (await slow()).length === 0, "it is forgotten")
      }
    )

    const active = async (): Promise<ReadonlyArray<string>> =>
      (await api("GET", "alarms")).active.map(({ name }: { name: string }) => name)

    shows(["alarms.memoryPercent", "alarms.eventLoopDelayMs", "alarms.walSyncMs"], "alarms are raised and clear", async () => {
      const alarms = ["memory-high", "event-loop-slow", "storage-slow"]
      const raised = async () => (await active()).filter((name) => alarms.includes(name))
      const topic = unique()
      const fields = { clientId: unique(), properties: { sessionExpiryInterval: 1000 } }
      const away = await connect(fields)
      await away.subscribe(topic, 1)
      await away.disconnect()
      const releaseMemory = fillMemory()
      await set("alarms.memoryPercent", 1)
      await set("alarms.eventLoopDelayMs", 1)
      await set("alarms.walSyncMs", 1)
      // The broker is in this process: what keeps it busy makes its syncs seem long.
      const busy = setInterval(() => {
        for (const from = performance.now(); performance.now() - from < 20;);
      }, 10)
      try {
        const publisher = await connect()
        const publishing = { current: true }
        const published = (async () => {
          while (publishing.current) await publisher.publish(topic, "x", 1)
        })()
        await until(async () => (await raised()).length === alarms.length, "they are raised", 25_000)
        publishing.current = false
        await published
      } finally {
        clearInterval(busy)
      }
      await unset("alarms.memoryPercent")
      releaseMemory()
      await unset("alarms.eventLoopDelayMs")
      await unset("alarms.walSyncMs")
      await until(async () => (await raised()).length === 0, "they clear", 25_000)
      await api("DELETE", `sessions/${fields.clientId}`)
    })

    shows("alarms.nearLimitPercent", "an alarm is raised", async () => {
      await connect()
      await set("limits.connectionsMax", 50)
      await set("alarms.nearLimitPercent", 1)
      await until(async () => (await active()).includes("connections-near-limit"), "the alarm is raised")
    })
  })
}
