/**
 * A mirror whose stored state has neither the source's leader epochs nor a note on MQTT filters, as the first builds with mirrors wrote it.
 */
import { beforeAll, expect, it, onTestFailed, onTestFinished } from "vitest"
import { BrokerProcess } from "../../support/BrokerProcess.js"
import { Broker } from "../../support/MirrorSites.js"
import { bundleRelease, hasRelease } from "../../support/Releases.js"
import { batchAt, first, startSource } from "../../support/ScriptedSource.js"
import { until } from "../../support/Until.js"

const commit = "f6429ec2"

// On a new machine, the first bundle waits for a build of the last release, which takes minutes beside other suites.
beforeAll(async () => void (hasRelease(commit) && (await bundleRelease(commit))), 1_200_000)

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

it.runIf(hasRelease(commit))("an upgrade closes the unmarked copy of a connector's own topic", { timeout: 120_000 }, async () => {
  const source = await Broker.start({ "auth.allowAnonymous": true })
  const settings = { "registry.http.port": 0, "amqp.http.port": 0, "node.warmUp": false }
  const target = new Broker(await BrokerProcess.prepare({ hasAllProtocols: true, settings }))
  onTestFinished(async () => void (await Promise.all([source.remove(), target.remove()])))
  const endOf = (topic: string) =>
    expect.poll(() => target.offset(topic, 0, -1).catch(String), { timeout: 30_000, interval: 200 })
  await source.admin("PUT", "users/copier", { password: "secret", superuser: true })
  const hook = { type: "webhook", url: source.process.adminUrl, isPaused: true }
  await source.admin("PUT", "connectors/hook", hook)
  for (const name of ["of-a-user", "promoted", "undecided"]) await source.createTopic(`connector.${name}`)

  target.process.bin = await bundleRelease(commit)
  await target.process.start()
  const sasl = { mechanism: "PLAIN", username: "copier", password: "secret" }
  for (const name of ["hook", "of-a-user", "promoted", "undecided"]) {
    await target.admin("PUT", `mirrors/${name}`, { brokers: [source.address], topics: [`connector.${name}`], sasl })
    await endOf(`connector.${name}`).toBe(0)
  }
  await target.admin("POST", "mirrors/promoted/promote", {})
  await Promise.all([source.process.stop(), target.process.stop()])

  target.process.bin = undefined
  await target.process.start()
  await expect(target.offset("connector.hook", 0, -1)).rejects.toThrow("error 29")
  await endOf("connector.promoted").toContain("error 29")
  expect(JSON.stringify(await target.admin("GET", "cluster/compatibility"))).toContain("need an ACL rule: connector.promoted.")
  await target.admin("POST", "mirrors/undecided/failover")
  await expect(target.offset("connector.undecided", 0, -1)).rejects.toThrow("error 29")
  await source.process.start()
  await endOf("connector.of-a-user").toBe(0)
  await until(
    async () => JSON.stringify(await target.admin("GET", "topics/connector.hook")).includes("effectmq.connector"),
    "the copy has the mark"
  )
  await endOf("connector.hook").toContain("error 29")

  // A connector would send and trim the topic that it takes over.
  for (const name of ["of-a-user", "promoted", "undecided"])
    expect((await target.api("PUT", `connectors/${name}`, hook)).status).toBe(409)
})

it.runIf(hasRelease("1604d468"))(
  "the jobs of a second site wait after its migration, unless they write only its own topics",
  { timeout: 120_000 },
  async () => {
    const source = await Broker.start()
    const settings = { "registry.http.port": 0, "amqp.http.port": 0, "node.warmUp": false }
    const site = new Broker(await BrokerProcess.prepare({ hasAllProtocols: true, settings }))
    onTestFinished(async () => void (await Promise.all([source.remove(), site.remove()])))
    site.process.bin = await bundleRelease("1604d468")
    await site.process.start()
    await source.createTopic("orders")
    await site.admin("PUT", "mirrors/first", { brokers: [source.address], topics: ["orders"] })
    await until(async () => (await site.offset("orders", 0, -1).catch(() => -1)) === 0, "the topic is mirrored")
    const sql = 'SELECT offset FROM "$topics/orders"'
    for (const broker of [source, site]) {
      await broker.createTopic("local")
      await broker.admin("PUT", "rules/own", { sql, actions: [{ to: "topic", topic: "local" }] })
      await broker.admin("PUT", "rules/live", { sql, actions: [{ to: "mqtt", topic: "live" }] })
      await broker.createTopic("sent")
      await broker.admin("PUT", "rules/exported", { sql, actions: [{ to: "topic", topic: "sent" }] })
      await broker.admin("PUT", "connectors/hook", {
        type: "webhook",
        url: source.process.adminUrl,
        topic: "sent",
        isPaused: true
      })
    }
    await site.process.stop()
    site.process.bin = undefined
    await site.process.start()
    const statusOf = (rule: string) =>
      expect.poll(async () => (await site.admin("GET", `rules/${rule}`)).status, { timeout: 30_000, interval: 200 })

    expect(JSON.stringify(await site.admin("GET", "cluster/compatibility"))).toContain("behind these mirrors: first.")
    await source.produce("orders", 0, ["a", "b", "c"])
    await statusOf("own").toMatchObject({ received: 3, lag: 0 })
    // If the last rule ran, the webhook would get its outputs from both sites.
    for (const rule of ["live", "exported"]) await statusOf(rule).toMatchObject({ received: 0, lag: 3, waitsForMirror: "first" })
    expect((await site.process.command("doctor")).stdout).toContain("rule live of tenant default: mirror first, 3 offsets unread")
    await source.admin("DELETE", "connectors/hook")
    await statusOf("exported").toMatchObject({ received: 3, lag: 0 })

    // A script may delete the mirror of a source that is shut down, and the rule that was running repeats nothing afterwards.
    await source.process.kill9()
    await until(async () => (await site.admin("GET", "mirrors/first")).problems.length > 0, "the source is missed")
    expect(await site.process.command("mirror", "delete", "first")).toMatchObject({
      code: 0,
      stderr: expect.stringContaining("Warning: The mirror cannot tell whether the source has further records")
    })
    await site.process.stop()
    await site.process.start()
    await site.produce("orders", 0, ["d"])
    await statusOf("own").toMatchObject({ received: 1, lag: 0 })
    expect(await site.offset("local", 0, -1)).toBe(4)
  }
)
