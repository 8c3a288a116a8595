/**
 * What follows from `kafka.requestElementsMax` outside a connection. `Limits.test.ts` sends such requests.
 */
import { settingsWith } from "@effectmq/schemas/config/Settings"
import { expect, it } from "vitest"
import { apis } from "../src/Apis.js"
import { WireReader } from "../src/codec/WireReader.js"
import { WireWriter } from "../src/codec/WireWriter.js"
import { elementBytes, limits, requestElementsMaxOf } from "../src/limits.js"
import { TooManyElements } from "../src/server/TooManyElements.js"
import { registration } from "../src/KafkaProtocol.js"

it("a connection's output has room for the largest response that the limit on elements allows", () => {
  for (const factor of [1, 10]) {
    const { outputBytesMax } = registration.limits(
      settingsWith({ "kafka.requestElementsMax": factor * limits.requestElementsMax })
    )
    expect(outputBytesMax).toBeGreaterThan(factor * limits.answerBytesMax)
  }
})

it("the default memory budget has room for a consumer's request with as many elements as the limit allows", () => {
  const memoryBytes = registration.memoryBytes?.(settingsWith({ "kafka.requestElementsMax": 1_000_000 }))
  expect(memoryBytes).toBeGreaterThan(elementBytes * requestElementsMaxOf("Fetch", 1_000_000, 0))
})

it("the refusal of too many elements can be encoded in every version that has one", () => {
  for (const { table } of apis) {
    for (let version = table.versions[0]; version <= table.versions[1]; version++) {
      const answer = new TooManyElements(table, 100).answer(version)
      if (answer === undefined) continue
      const writer = new WireWriter()
      table.writeResponse(writer, version, answer as never)
      const reader = new WireReader().reset(writer.buffer.subarray(0, writer.position)) as WireReader
      expect(table.response.read(reader.begin(version, version >= table.flexibleSince))).toMatchObject(answer)
    }
  }
})
