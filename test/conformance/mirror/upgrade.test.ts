/**
 * A mirror whose stored state has neither the source's leader epochs nor a note on MQTT filters, as the first builds with mirrors wrote it.
 */
import { expect, it, onTestFailed, onTestFinished } from "vitest"
import { BrokerProcess } from "../../support/BrokerProcess.js"
import { Broker } from "../../support/MirrorSites.js"
import { bundleRelease, hasRelease } from "../../support/Releases.js"
import { batchAt, first, startSource } from "../../support/ScriptedSource.js"
import { until } from "../../support/Until.js"

const commit = "f6429ec2"

const hotAt = (offset: number) => batchAt(offset, { records: [["hot", 10, Date.now()]], producer: { partitionLeaderEpoch: 0 } })

it.runIf(hasRelease(commit))("a mirror continues after an upgrade, and can be promoted", { timeout: 120_000 }, async () => {
  const { log, port } = await startSource()
  log.batches.push(hotAt(first + 3))
  const settings = { "registry.http.port": 0, "amqp.http.port": 0, "node.warmUp": false }
  const target = new Broker(await BrokerProcess.prepare({ hasAllProtocols: true, settings }))
  onTestFinished(() => target.remove())
  onTestFailed(() => console.log(target.process.output.slice(-3000)))
  const reaches = (offset: number) =>
    until(async () => (await target.offset("orders", 0, -1).catch(() => 0)) === offset, `offset ${offset}`)

  target.process.bin = await bundleRelease(commit)
  await target.process.start()
  await target.admin("PUT", "mirrors/old", { brokers: [`127.0.0.1:${port}`], topics: ["*"], groups: [] })
  await reaches(first + 4)
  await target.process.stop()

  // The source compacts the last copied batch away, so the history is checked without a stored epoch.
  log.batches.splice(1, 1, hotAt(first + 9))
  target.process.bin = undefined
  await target.process.start()
  await reaches(first + 10)
  expect((await target.read("orders", 0)).committedOffsets).toEqual(expect.arrayContaining([first + 2, first + 3, first + 9]))

  const change = async (body: object) => (await target.api("PATCH", "topics/orders", body)).status
  expect(await change({ retentionMs: 3_600_000 })).toBe(400)
  await until(async () => (await change({ mqttFilter: "orders/#" })) === 200, "the topic can be bound")
  expect(await target.admin("POST", "mirrors/old/promote", {})).toMatchObject({ state: "promoted" })
  expect(await change({ retentionMs: 3_600_000 })).toBe(200)
})
