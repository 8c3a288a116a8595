/**
 * A mirror whose source is restored from a backup, and then removes every record that would show it.
 */
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { expect, it, onTestFailed, onTestFinished } from "vitest"
import { Broker, caughtUp, expectEqualLogs } from "../../support/MirrorSites.js"
import { until } from "../../support/Until.js"

const configName = "effectmq.mirror.history"

it("waits for the operator after each restore that the records do not show, and not after a restart", {
  timeout: 90_000
}, async () => {
  const [source, target] = await Promise.all([Broker.start(), Broker.start()])
  const folder = mkdtempSync(join(tmpdir(), "effectmq-mirror-"))
  onTestFailed(() => console.log(target.process.output.slice(-4000)))
  onTestFinished(async () => {
    await Promise.all([source.remove(), target.remove()])
    rmSync(folder, { recursive: true, force: true })
  })
  const backup = join(folder, "backup")
  const { dataDir } = source.process

  /** The mirror sees only the outcome of `change`. */
  const unobserved = async (change: () => Promise<void>, { isRestored }: { readonly isRestored: boolean }) => {
    target.process.pause()
    await source.process.kill9()
    if (isRestored) {
      rmSync(dataDir, { recursive: true })
      expect(await source.process.command("restore", backup, "--data-dir", dataDir)).toMatchObject({ code: 0 })
    }
    await source.process.start()
    await change()
    target.process.resume()
  }
  /** Leaves the source with one record, at this offset. */
  const continueAt = async (name: string, offset: number) => {
    const endOffset = await source.insist(() => source.offset(name, 0, -1))
    await source.produce(name, 0, Array(offset - endOffset).fill("deleted"))
    await source.produce(name, 0, ["last"])
    await source.deleteBefore(name, 0, offset)
  }
  const historyOf = async (resourceName: string) => {
    const resources = [{ resourceType: 2, resourceName, configurationKeys: [configName] }]
    const [{ readOnly, value }] = (await source.call("DescribeConfigs", 4, { resources })).results[0].configs
    expect(readOnly).toBe(true)
    return JSON.parse(value)[0][1]
  }
  const waitsAndResumes = async (name: string, change: () => Promise<void>) => {
    const before = await target.read(name, 0)
    await unobserved(change, { isRestored: true })
    const isWaiting = async () =>
      (await target.admin("GET", "mirrors/site")).topics.some(
        (topic: { name: string; isResumable?: boolean }) => topic.name === name && topic.isResumable === true
      )
    await until(isWaiting, `${name} waits`)
    expect(await target.read(name, 0)).toEqual(before)
    await target.admin("POST", "mirrors/site/resume", { topic: name })
    await caughtUp(source, target, name)
    // The mirror fetches this record only after it has stored the new history.
    await source.produce(name, 0, ["new"])
    await expectEqualLogs(source, target, name)
  }

  for (const name of ["changed", "intact"]) {
    await source.createTopic(name)
    await source.produce(name, 0, ["saved"])
  }
  expect(await source.process.command("backup", backup)).toMatchObject({ code: 0 })
  await source.produce("changed", 0, ["lost"])
  await target.admin("PUT", "mirrors/site", { brokers: [source.address], topics: ["*"], groups: [] })
  for (const name of ["changed", "intact"]) await caughtUp(source, target, name)

  await waitsAndResumes("changed", () => continueAt("changed", 10))
  expect(target.process.output).toContain("the source was restored or has lost records")
  // The same backup leads to another history each time.
  await waitsAndResumes("changed", () => continueAt("changed", 20))
  // The restores have kept the last copied batch of this topic.
  await source.produce("intact", 0, ["new"])
  await expectEqualLogs(source, target, "intact")

  const history = await historyOf("changed")
  const deleteOverlaps = async () => {
    for (const name of ["changed", "intact"]) await continueAt(name, 30)
  }
  await unobserved(deleteOverlaps, { isRestored: false })
  for (const name of ["changed", "intact"]) await expectEqualLogs(source, target, name)
  expect(await historyOf("changed")).toBe(history)
  for (const site of [source, target]) expect(await site.configs("changed")).not.toHaveProperty([configName])
})

/** A rule that wrote only topics of its own site would not take over from the source's rule. */
const rule = {
  sql: 'SELECT offset FROM "$topics/orders"',
  actions: [
    { to: "topic", topic: "copies" },
    { to: "mqtt", topic: "copied" }
  ]
}

/** `prepare` makes what the backup of the source holds. */
const sitesWithBackup = async (prepare: (source: Broker) => Promise<void>) => {
  const [source, target] = await Promise.all([Broker.start(), Broker.start()])
  const folder = mkdtempSync(join(tmpdir(), "effectmq-mirror-"))
  onTestFinished(async () => {
    await Promise.all([source.remove(), target.remove()])
    rmSync(folder, { recursive: true, force: true })
  })
  const backup = join(folder, "backup")
  await prepare(source)
  expect(await source.process.command("backup", backup)).toMatchObject({ code: 0 })
  const restore = async () => {
    const { dataDir } = source.process
    await source.process.kill9()
    rmSync(dataDir, { recursive: true })
    expect(await source.process.command("restore", backup, "--data-dir", dataDir)).toMatchObject({ code: 0 })
    await source.process.start()
  }
  return { source, target, restore }
}

it("a job skips no record of a restored source that has not reported it since", { timeout: 90_000 }, async () => {
  const { restore, source, target } = await sitesWithBackup(async (source) => {
    for (const topic of ["copies", "orders"]) await source.createTopic(topic)
    // This record uses up the rate for minutes, so the rule's position gets ahead of the copy.
    await source.produce("orders", 0, ["x".repeat(200_000)])
  })
  const mirror = { brokers: [source.address], topics: ["orders"], groups: [] }
  await target.createTopic("copies")
  await target.admin("PUT", "mirrors/site", { ...mirror, bytesPerSecondMax: 1024 })
  await caughtUp(source, target, "orders")
  await source.produce("orders", 0, ["lost", "lost"])
  await source.admin("PUT", "rules/copy", rule)
  const isReported = async () => JSON.stringify(await target.admin("GET", "mirrors/site")).includes("which reads orders")
  await until(isReported, "the position is copied")

  await restore()
  await source.insist(() => source.offset("orders", 0, -1))
  await source.produce("orders", 0, ["new", "new", "new"])
  await target.admin("PUT", "mirrors/site", mirror)
  await caughtUp(source, target, "orders")
  await target.admin("POST", "mirrors/site/failover", {})
  await target.admin("PUT", "rules/copy", rule)
  await expect.poll(() => target.offset("copies", 0, -1), { timeout: 20_000 }).toBe(3)
})

it("a third site's job skips no record that the second site has written after its failover", { timeout: 90_000 }, async () => {
  const sites = await Promise.all([Broker.start(), Broker.start(), Broker.start()])
  onTestFinished(async () => void (await Promise.all(sites.map((site) => site.remove()))))
  const [first, second, third] = sites
  const mirrorOf = (source: Broker) => ({ brokers: [source.address], topics: ["orders"], groups: [] })
  for (const site of sites) await site.createTopic("copies")
  await first.createTopic("orders")
  // This record uses up the rate for minutes, so the rule's position gets ahead of the copy.
  await first.produce("orders", 0, ["x".repeat(200_000)])
  await second.admin("PUT", "mirrors/site", { ...mirrorOf(first), bytesPerSecondMax: 1024 })
  await caughtUp(first, second, "orders")
  await first.produce("orders", 0, ["lost", "lost"])
  await first.admin("PUT", "rules/copy", rule)
  await second.shows("site", /which reads orders/)
  await second.admin("PUT", "rules/copy", rule)
  await third.admin("PUT", "mirrors/site", mirrorOf(second))
  await third.shows("site", /which reads orders/)
  await caughtUp(second, third, "orders")

  // Without the rule, the second site never corrects its report, as if it were lost before the next one.
  await second.admin("DELETE", "rules/copy")
  await second.admin("POST", "mirrors/site/failover", {})
  await second.produce("orders", 0, ["new", "new", "new"])
  await caughtUp(second, third, "orders")
  await third.admin("POST", "mirrors/site/failover", {})
  await third.admin("PUT", "rules/copy", rule)
  await expect.poll(() => third.offset("copies", 0, -1), { timeout: 20_000 }).toBe(3)
})

it("a job skips no copied record that a restore has replaced at the source", { timeout: 90_000 }, async () => {
  const { restore, source, target } = await sitesWithBackup(async (source) => {
    for (const topic of ["copies", "orders"]) await source.createTopic(topic)
    await source.admin("PUT", "rules/copy", { ...rule, isPaused: true })
  })
  await target.createTopic("copies")
  // This batch uses up the rate for minutes, so the mirror gets the rule's next position before it notices the restore.
  await source.produce("orders", 0, ["x".repeat(200_000), "kept"])
  await target.admin("PUT", "mirrors/site", {
    brokers: [source.address],
    topics: ["orders"],
    groups: [],
    bytesPerSecondMax: 1024
  })
  await caughtUp(source, target, "orders")
  await target.shows("site", /rule copy, which reads orders/)

  await restore()
  await source.insist(() => source.offset("orders", 0, -1))
  await source.produce("orders", 0, ["new", "new", "new"])
  await source.admin("PUT", "rules/copy", rule)
  await expect.poll(() => source.offset("copies", 0, -1), { timeout: 20_000 }).toBe(3)
  await source.admin("PUT", "rules/later", rule)
  await target.shows("site", /rule later, which reads orders/)
  await target.admin("POST", "mirrors/site/failover", {})
  await target.admin("PUT", "rules/copy", rule)
  await expect.poll(() => target.offset("copies", 0, -1), { timeout: 20_000 }).toBe(2)
})

it("a rule on MQTT filters skips no copied record that a restore has replaced at the source", { timeout: 90_000 }, async () => {
  const filterRule = { sql: 'SELECT topic FROM "plant/+"', actions: [{ to: "topic", topic: "alerts" }] }
  const { restore, source, target } = await sitesWithBackup(async (source) => {
    await source.createTopic("readings", 1, { "effectmq.mqtt.filter": "plant/#" })
    await source.admin("PUT", "rules/alert", filterRule)
    await source.admin("DELETE", "topics/alerts")
  })
  const awaitQuestions = async (...names: ReadonlyArray<string>) => {
    for (const name of names) {
      await source.admin("PUT", `rules/${name}`, {
        sql: 'SELECT topic FROM "unused"',
        actions: [{ to: "mqtt", topic: "nowhere" }]
      })
      await target.shows("site", new RegExp(`rule ${name},`))
    }
  }
  await target.admin("PUT", "mirrors/site", {
    brokers: [source.address],
    topics: ["readings"],
    groups: [],
    bytesPerSecondMax: 1024
  })
  await awaitQuestions("first", "second")
  // The rule's position stays before these records, because its target is missing. The batch uses up the mirror's rate for minutes.
  await source.produce("readings", 0, ["plant/1", "plant/2", ...Array(200).fill(`plant/not/${"x".repeat(1000)}`)])
  await caughtUp(source, target, "readings")

  await restore()
  await source.insist(() => source.offset("readings", 0, -1))
  await source.createTopic("alerts")
  await source.produce("readings", 0, ["plant/new", "plant/new", "plant/new"])
  await expect.poll(() => source.offset("alerts", 0, -1), { timeout: 20_000 }).toBe(3)
  await awaitQuestions("third", "fourth", "fifth")
  await target.admin("POST", "mirrors/site/failover", {})
  await target.admin("PUT", "rules/alert", filterRule)
  await expect.poll(() => target.offset("alerts", 0, -1), { timeout: 20_000 }).toBe(2)
})

it("a restored mirror copies nothing until it is resumed", { timeout: 90_000 }, async () => {
  const { source, target } = await sitesWithBackup((site) => site.createTopic("orders"))
  const backup = `${target.process.dataDir}-backup`
  onTestFinished(() => rmSync(backup, { recursive: true, force: true }))
  await target.admin("PUT", "mirrors/old", { brokers: [`127.0.0.1:${source.process.kafkaPort}`], topics: ["orders"] })
  await target.shows("old", /"name":"orders"/)
  expect(await target.process.command("backup", backup)).toMatchObject({ code: 0 })
  await target.process.kill9()
  rmSync(target.process.dataDir, { recursive: true })
  expect((await target.process.command("restore", backup, "--data-dir", target.process.dataDir)).stdout).toContain("mirror old")
  await source.produce("orders", 0, ["a"])
  await target.process.start()
  await target.shows("old", /paused since the restore/)
  const partitions = () => target.admin("GET", "topics/orders/partitions")
  expect(await partitions()).toMatchObject([{ endOffset: 0 }])
  expect(await target.process.command("mirror", "resume", "old")).toMatchObject({ code: 0 })
  await expect.poll(partitions, { timeout: 30_000 }).toMatchObject([{ endOffset: 1 }])
})
