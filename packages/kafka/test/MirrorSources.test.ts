/**
 * The configs that a mirror takes from its source, and the pace at which it reads a registry.
 */
import { expect, it, onTestFinished, vi } from "vitest"
import { copiedConfigs } from "../src/mirror/core/copiedConfigs.js"
import { OutgoingHttp } from "@effectmq/runtime/http/OutgoingHttp"
import { requestJson } from "../src/client/http.js"
import { PacedReads } from "../src/mirror/source/PacedReads.js"
import { defaultKafkaOptions } from "../src/options/KafkaOptions.js"
import { source } from "../src/configs/describeConfigs.js"

it("takes the highest message limit that it can, sets no default that both sides have, and names what differs", () => {
  const configs = [
    { name: "max.message.bytes", value: "20971520", configSource: source.broker },
    { name: "cleanup.policy", value: "delete", configSource: source.default },
    { name: "retention.ms", value: "1234", configSource: source.default },
    { name: "message.timestamp.after.max.ms", value: "9223372036854775807", configSource: source.default }
  ]
  const { differences, texts } = copiedConfigs(new Map(), configs, defaultKafkaOptions)
  expect(Object.fromEntries(texts)).toEqual({ "max.message.bytes": "16777216", "retention.ms": "1234" })
  expect(differences).toEqual([
    "max.message.bytes is 20971520 at the source and 16777216 here",
    "retention.ms=1234 is a default at the source and is set on the topic here",
    "message.timestamp.after.max.ms is 9223372036854775807 at the source and 3600000 here"
  ])
})

it("spaces the reads of a registry, and sends none before Retry-After is over", async () => {
  vi.useFakeTimers({ toFake: ["setTimeout", "performance"] })
  onTestFinished(() => void vi.useRealTimers().restoreAllMocks())
  const timesMs: Array<number> = []
  vi.spyOn(OutgoingHttp.shared, "send").mockImplementation(async () =>
    timesMs.push(performance.now()) === 2
      ? { status: 429, headers: new Map([["retry-after", "3"]]), body: Buffer.alloc(0) }
      : { status: 404, headers: new Map(), body: Buffer.alloc(0) }
  )
  const reads = new PacedReads()
  const read = () =>
    reads.run(() => requestJson("http://127.0.0.1/subjects", undefined), { isUrgent: false, isWanted: () => true })
  await Promise.all([read(), read(), read(), vi.runAllTimersAsync()])
  expect(timesMs.map((ms) => ms - timesMs[0])).toEqual([0, 50, 3050, 3100])
})
