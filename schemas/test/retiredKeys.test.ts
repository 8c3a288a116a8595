import * as Result from "effect/Result"
import { expect, it } from "vitest"
import { problemToString } from "../src/config/ConfigError.js"
import { retiredKeys } from "../src/config/retiredKeys.js"
import { configuredKeysOf, defaults, keyNamed, resolve } from "../src/config/Settings.js"

it("a retired key is ignored with its reason, whether a file, a variable or a flag gives it", () => {
  const resolved = Result.getOrThrow(
    resolve({
      file: { path: "effectmq.yaml", content: { storage: { sharedTails: false } } },
      environment: { EFFECTMQ_MQTT_COUNT_MEMORY_OVERHEAD: "false" },
      flags: ["connectors.timestampsAsText=false"]
    })
  )
  expect(resolved.settings).toEqual(defaults)
  expect([...configuredKeysOf(resolved)]).toEqual([
    "storage.sharedTails",
    "mqtt.countMemoryOverhead",
    "connectors.timestampsAsText"
  ])
  expect(resolved.retired?.map(problemToString).at(-1)).toMatch(/the key is retired: times are written as ISO 8601 text/)
})

it("an unknown key beside a retired one still stops the start", () => {
  const { problems } = Result.getOrThrow(Result.flip(resolve({ flags: ["storage.sharedTails=true", "storage.sharedTail=true"] })))
  expect(problems.map(({ key }) => key)).toEqual(["storage.sharedTail"])
})

it("no retired key is used again", () => {
  expect([...retiredKeys.keys()].filter((key) => keyNamed(key) !== undefined)).toEqual([])
})
