/**
 * Durations and sizes with units, alone and as values of settings.
 */
import * as Result from "effect/Result"
import { describe, expect, it } from "vitest"
import { keyNamed, keyNames, resolve } from "../src/config/Settings.js"
import { formatDuration, formatSize, parseDuration, parseSize } from "../src/config/Units.js"

describe("units", () => {
  it("reads durations", () => {
    const texts = ["250ms", "90s", "15m", "1.5h", "1h30m", "1h 30m", "7d", "2w", "0s"]
    expect(texts.map((text) => parseDuration(text))).toEqual([
      250, 90e3, 900e3, 5400e3, 5400e3, 5400e3, 604_800e3, 1_209_600e3, 0
    ])
    expect(parseDuration("7d", "s")).toBe(604_800)
    expect(parseDuration("500ms", "s")).toBe(0.5)
  })

  it.each(["", "7", "d", "-1d", "1M", "1y", "7days", "1h30", "x1h", "1e3s", "1GiB", "999999999999999w"])(
    "refuses the duration %j",
    (text) => expect(parseDuration(text)).toBeUndefined()
  )

  it("reads sizes in powers of 1024 and of 1000", () => {
    const texts = ["1B", "1kB", "1KiB", "10 MB", "1gib", "1.5GiB", "2TiB"]
    expect(texts.map(parseSize)).toEqual([1, 1000, 1024, 1e7, 2 ** 30, 1.5 * 2 ** 30, 2 ** 41])
  })

  it.each(["", "7", "1G", "1iB", "GiB", "-1GiB", "1,5GiB", "7d", "99999999TiB"])("refuses the size %j", (text) =>
    expect(parseSize(text)).toBeUndefined()
  )

  it("prints them", () => {
    expect([0, 1500, 90_000, 604_800_000].map(formatDuration)).toEqual(["0s", "1500ms", "90s", "7d"])
    expect([1023, 1536, 2 ** 30].map(formatSize)).toEqual(["1023 B", "1.5 KiB", "1.0 GiB"])
  })
})

describe("settings with units", () => {
  it("are converted to the unit of their key, from a file, a variable or a flag", () => {
    const { settings } = Result.getOrThrow(
      resolve({
        file: { path: "a.yaml", content: { "storage.segmentBytes": "64MiB", "audit.retentionDays": "2w" } },
        environment: { EFFECTMQ_KAFKA_TOPIC_RETENTION_SECONDS: "30d" },
        flags: ["admin.signIn.sessionMinutes=2h", "alarms.walSyncMs=1s", "kafka.idleSeconds=90"]
      })
    )
    expect(settings).toMatchObject({
      "storage.segmentBytes": 2 ** 26,
      "audit.retentionDays": 14,
      "kafka.topic.retentionSeconds": 2_592_000,
      "admin.signIn.sessionMinutes": 120,
      "alarms.walSyncMs": 1000,
      "kafka.idleSeconds": 90
    })
  })

  it.each([
    "kafka.idleSeconds=1500ms",
    "kafka.idleSeconds=1GiB",
    "kafka.idleSeconds=8d",
    "storage.segmentBytes=1G",
    "node.id=1s"
  ])("refuse %s", (flag) => expect(Result.isFailure(resolve({ flags: [flag] }))).toBe(true))

  it("include every key that is named after a size or a duration", () => {
    const measured = keyNames.filter((name) => /(Ms|Seconds|Minutes|Days|[bB]ytes)(Max|PerSecond)?$|\.secondsMax$/.test(name))
    expect(measured.length).toBeGreaterThan(50)
    expect(measured.filter((name) => keyNamed(name)?.spelled === undefined)).toEqual([])
  })
})
