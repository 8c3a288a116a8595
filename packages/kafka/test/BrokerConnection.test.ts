/**
 * A mirror decodes a long response of its source in steps.
 */
import type { Dial } from "@effectmq/network/Dial"
import { expect, it, onTestFinished, vi } from "vitest"
import { table as describeAcls } from "../src/apis/DescribeAcls.js"
import { WireReader } from "../src/codec/WireReader.js"
import { WireWriter } from "../src/codec/WireWriter.js"
import { BrokerConnection } from "../src/client/BrokerConnection.js"

const aclsOf = (count: number) =>
  Array.from({ length: count }, (_, at) => ({ principal: `User:u${at}`, host: "*", operation: 3, permissionType: 3 }))
const resourceOf = (resourceName: string, count: number) => ({
  resourceType: 2,
  resourceName,
  patternType: 3,
  acls: aclsOf(count)
})
const resources = [resourceOf("shared", 500), ...Array.from({ length: 500 }, (_, at) => resourceOf(`own-${at}`, 1))]
const response = { throttleTimeMs: 0, errorCode: 0, errorMessage: null, resources }

/** The source answers in this version, and leaves out the last `missingBytes`. */
const describeAll = (version: number, missingBytes = 0) => {
  const writer = new WireWriter({ sizeBytes: 1024 })
  writer.uint32(0)
  describeAcls.writeResponseHeader(writer, version, 1)
  describeAcls.writeResponse(writer, version, response)
  const frame = writer.view().subarray(0, writer.position - missingBytes)
  frame.writeUInt32BE(frame.length - 4)
  const dial = (_: unknown, { onData }: Parameters<Dial>[1]) => ({ write: () => onData(frame), close: () => {} })
  const connection = new BrokerConnection(
    dial as unknown as Dial,
    { host: "source", port: 9092 },
    { clientId: "mirror", peer: "the source" }
  )
  vi.spyOn(connection, "versionOf").mockReturnValue(version)
  // Every look at the clock takes a millisecond, so that a step has a fixed number of items.
  let nowMs = performance.now()
  const clock = vi.spyOn(performance, "now").mockImplementation(() => nowMs++)
  onTestFinished(() => clock.mockRestore())
  return { answer: connection.call(describeAcls, [1, 3], describeAcls.request.zero as never, { inSteps: true }), connection }
}

it.each([1, 3])("decodes many resources, and the many ACLs of one, in steps (version %i)", async (version) => {
  const reads = vi.spyOn(WireReader.prototype, "text")
  onTestFinished(() => reads.mockRestore())
  let isDone = false
  const answer = describeAll(version).answer.finally(() => (isDone = true))
  let readsPerTurnMax = 0
  while (!isDone) {
    await new Promise(setImmediate)
    readsPerTurnMax = Math.max(readsPerTurnMax, reads.mock.calls.length)
    reads.mockClear()
  }
  expect(await answer).toEqual(response)
  expect(readsPerTurnMax).toBeLessThan(300)
})

it("closes the connection if a later step finds the response malformed", async () => {
  const { answer, connection } = describeAll(3, 5)
  await expect(answer).rejects.toThrow("the answer to DescribeAcls is malformed")
  expect(connection.isUsable).toBe(false)
})
