import { resolve, settingsWith } from "@effectmq/schemas/config/Settings"
import * as Result from "effect/Result"
import { expect, it } from "vitest"
import { automaticProcesses } from "../src/processes/ProcessPart.js"
import { kafkaListenersOf, mayBeUnreachable } from "../src/presets/ProcessProtocols.js"

const portsOf = (index: number, port: number, step = 100) =>
  kafkaListenersOf(index, settingsWith({ "kafka.processPortStep": step }), [
    { kind: "tcp", host: "0.0.0.0", port, ifUnavailable: "fail" },
    { kind: "tcp", host: "::1", port, ifUnavailable: "ignore" }
  ]).map((listener) => [listener.port, listener.ifUnavailable, listener.exclusive])

it("gives each process Kafka ports of its own, and only the first one must get them", () => {
  expect(portsOf(1, 9092)).toEqual([
    [9092, "fail", true],
    [9092, "ignore", true]
  ])
  expect(portsOf(3, 9092)).toEqual([
    [9292, "warn", true],
    [9292, "ignore", true]
  ])
  expect(portsOf(2, 65_500)).toEqual([[0, "warn", true]])
  expect(portsOf(2, 0)).toEqual([[0, "warn", true]])
  expect(portsOf(2, 9092, 0)).toEqual([])
})

it.each([
  [[], false],
  [["kafka.advertised.host=localhost"], true],
  [["kafka.advertised.port=19092"], true],
  [['kafka.listeners=[{"name": "lan", "port": 9094}]'], false],
  [['kafka.listeners=[{"name": "outside", "port": 9094, "advertisedPort": 19092}]'], true],
  [["kafka.advertised.port=19092", "kafka.processPortStep=100"], false]
])("with %j, further Kafka ports may be unreachable: %s", (flags, expected) => {
  const resolved = Result.getOrThrow(resolve({ flags }))
  expect(mayBeUnreachable(resolved, resolved.settings)).toBe(expected)
})

it("chooses the number of processes by cores, memory and existing data", () => {
  const count = (cores: number, gibibytes: number, inDataDir: ReadonlyArray<string> = [], settings = settingsWith({})) =>
    automaticProcesses(settings, { cores, memoryBytes: gibibytes * 2 ** 30 }, inDataDir)
  expect(count(8, 32)).toBe(8)
  expect(count(8, 1)).toBe(2)
  expect(count(8, 0.25)).toBe(1)
  expect(count(256, 1024)).toBe(64)
  expect(count(2, 32, ["process-2", "process-4"])).toBe(4)
  expect(count(8, 32, [], settingsWith({ "cluster.join": true }))).toBe(1)
})
