/** The defaults that depend on the compatibility level, where the metadata play no part. */
import { resolve } from "@effectmq/schemas/config/Settings"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import { expect, it } from "vitest"
import * as ServerSettings from "@effectmq/admin/ServerSettings"
import { inMemory } from "../src/presets/protocolPresets.js"
import { changesOf } from "../src/settings/Reload.js"

const resolved = (...flags: ReadonlyArray<string>) => Result.getOrThrow(resolve({ flags }))

it("a composition that does not follow the metadata keeps the defaults that it had before there were levels", () => {
  expect(ServerSettings.make(resolved()).live.current).toMatchObject({
    "amqp.queues.nackCountsAsFailure": true,
    "limits.countMemoryOverhead": false,
    "mqtt.countMemoryOverhead": false,
    "mqtt.delayed.bytesMax": 2 ** 28
  })
})

it("a reload reports a newest default that is configured, because it may replace the default of an earlier level", () => {
  const read = resolved("amqp.queues.nackCountsAsFailure=true", "kafka.processPortStep=100", "log.level=info")
  expect(changesOf(resolved(), read)).toMatchObject({
    changed: ["amqp.queues.nackCountsAsFailure"],
    needRestart: ["kafka.processPortStep"]
  })
})

it("the preset in memory joins the data sections of AMQP 1.0", async () => {
  const { live } = await Effect.runPromise(Effect.provide(ServerSettings.ServerSettings, inMemory()))
  expect(live.current["amqp.joinDataSections"]).toBe(true)
})
