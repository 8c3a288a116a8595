/**
 * Three real processes under the load of all protocols and of librdkafka, through rounds of faults. Some faults come together, and some outlast
 * the cluster's time-outs. Nothing that was acknowledged is lost, and nothing that is promised once comes twice.
 */
import { cpSync, readdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { setTimeout as lasts } from "node:timers/promises"
import { SeededRandom } from "@effectmq/testing/world/SeededRandom"
import { expect, it, onTestFinished } from "vitest"
import { FalseClock } from "../support/FalseClock.js"
import { isFull, sized } from "../support/Full.js"
import { SmallDisk } from "../support/SmallDisk.js"
import { until } from "../support/Until.js"
import { hasLibrdkafka, IdempotentProducer } from "./IdempotentProducer.js"
import { underLoad } from "./underLoad.js"

const rounds = Number(process.env.EFFECTMQ_CHAOS_ROUNDS ?? sized({ test: 6, full: 100 }))
/** Longer than a write waits for a quorum, and than librdkafka waits for an answer. */
const outageMs = 18_000

const filesIn = (folder: string, suffix: string) =>
  readdirSync(folder).flatMap((name) => (name.endsWith(suffix) ? [join(folder, name)] : []))

/** Each takes away the newest writes, which begin with `marker`. `older` is a copy of the folder from before them. */
const logDamages: ReadonlyArray<(shards: string, older: string, marker: string) => void> = [
  (shards, _, marker) => eachHolding(shards, marker, (path, _bytes, at) => truncateSync(path, at)),
  (shards, _, marker) => eachHolding(shards, marker, (path, bytes, at) => writeFileSync(path, bytes.fill(0, at))),
  (shards, _, marker) => eachHolding(shards, marker, (path) => rmSync(path)),
  (shards, older) => {
    rmSync(shards, { recursive: true })
    cpSync(older, shards, { recursive: true })
  }
]

const eachHolding = (shards: string, marker: string, damage: (path: string, bytes: Buffer, at: number) => void): void => {
  const holding = filesIn(join(shards, "wal"), ".wal").filter((path) => readFileSync(path).includes(marker))
  expect(holding).not.toEqual([])
  for (const path of holding) {
    const bytes = readFileSync(path)
    damage(path, bytes, bytes.indexOf(marker))
  }
}

it.runIf(hasLibrdkafka("compound faults"))("a cluster loses and duplicates nothing", { timeout: 7_200_000 }, async () => {
  const disk = isFull && SmallDisk.isPermitted("a full disk among other faults") ? SmallDisk.mount(2048) : undefined
  onTestFinished(() => disk?.unmount())
  const directoryOf = (nodeId: number) => (nodeId === 3 ? disk?.folder : undefined)
  const settings = { "storage.scrub.intervalSeconds": 2, "storage.scrub.bytesPerSecond": 32 * 1024 * 1024 }
  const hasClocks = FalseClock.isPossible("a wrong clock among other faults")
  const clocks = hasClocks ? [1, 2, 3].map(() => FalseClock.make({ isCached: true })) : []
  onTestFinished(() => {
    for (const clock of clocks) clock.remove()
  })
  const environmentOf = (nodeId: number) => clocks[nodeId - 1]?.environment ?? {}
  const { cluster, load, settled, untilAll, well, without } = await underLoad({ nodes: 3, directoryOf, environmentOf, settings })
  await untilAll(({ replicas, sharesHost }) => replicas.length === 3 && sharesHost)
  const { links, nodeIds } = cluster
  const node = (nodeId: number) => cluster.node(nodeId)
  const shardsOf = (nodeId: number) => join(node(nodeId).dataDir, "shards")
  const each = (some: ReadonlyArray<number>, act: (nodeId: number) => unknown) => Promise.all(some.map(act))
  const createTopic = async (name: string) =>
    expect((await cluster.call(1, "PUT", `topics/${name}`, { partitions: 6 }, 60_000)).status).toBe(201)
  const produce = async (topic: string, value: string) => {
    const producer = load.kafka().producer({ retry: { retries: 60, maxRetryTime: 1000 } })
    await producer.connect()
    await producer.send({ topic, messages: Array.from({ length: 6 }, (_, partition) => ({ partition, value })) })
    await producer.disconnect()
  }
  await Promise.all(["ledger", "markers", "reused"].map(createTopic))
  const servers = nodeIds.map((nodeId) => `127.0.0.1:${node(nodeId).kafkaPort}`).join(",")
  const librdkafka = new IdempotentProducer(servers, "ledger", 6)
  const progress = () => Promise.all([load.progress(), librdkafka.progress()])
  const random = new SeededRandom(1, 1)
  let logsDamaged = 0

  /** `victim` and `sound` acknowledge writes while `behind` is down. The victim then loses them, and `sound` returns last. */
  const damageLog = async (victim: number, sound: number, behind: number) => {
    const older = join(node(sound).dataDir, "older-copy")
    const marker = `written while a replica was down ${logsDamaged}`
    node(victim).pause()
    cpSync(shardsOf(victim), older, { recursive: true })
    node(victim).resume()
    await without(
      behind,
      () => node(behind).kill9(),
      async () => {
        await produce("markers", marker)
        await each([victim, sound], (nodeId) => node(nodeId).kill9())
        logDamages[logsDamaged++ % logDamages.length]?.(shardsOf(victim), older, marker)
        await each([victim, behind], (nodeId) => node(nodeId).start())
        await node(sound).start()
      }
    )
    await settled()
    expect(JSON.stringify(await cluster.call(victim, "GET", "alarms"))).toContain("storage-set-aside")
    for (const folder of [older, join(shardsOf(victim), "damaged")]) rmSync(folder, { recursive: true })
  }

  /** Two segments of a stopped node are damaged. It must repair them although `absent` goes down. */
  const damageSegments = async (victim: number, absent: number) => {
    /** A running node can delete a segment between the listing and the read. */
    const holdsLedger = (path: string) => {
      try {
        const bytes = readFileSync(path)
        return bytes.length > 100 && bytes.includes("kafka") && !bytes.includes("/records/")
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code === "ENOENT") return false
        throw error
      }
    }
    const repairs = async () => {
      const metrics = await (await fetch(`${node(victim).adminUrl}/metrics`)).text()
      return Number(/^effectmq_storage_damage_repaired_total\S* (\d+)/m.exec(metrics)?.[1])
    }
    const restart = (whileDown = () => {}) =>
      without(
        victim,
        () => node(victim).stop().then(whileDown),
        () => node(victim).start()
      )
    // The second start after a write moves it to a segment.
    const ledgers = () => filesIn(join(shardsOf(victim), "segments"), ".log").filter(holdsLedger)
    while (ledgers().length < 2) await restart()
    await restart(() => {
      const [flipped, truncated] = ledgers() as [string, string]
      const bytes = readFileSync(flipped)
      writeFileSync(flipped, bytes.fill("X", bytes.indexOf("kafka"), bytes.indexOf("kafka") + 1))
      truncateSync(truncated, 70)
    })
    await settled()
    const repaired = async () => {
      await until(async () => (await repairs()) >= 2, "both repairs", 90_000)
      await node(absent).start()
    }
    await without(absent, () => node(absent).kill9(), repaired)
  }

  const recreateTopic = async (hanging: number, asked: number) => {
    await produce("reused", "deleted")
    const create = () => cluster.call(asked, "PUT", "topics/reused", { partitions: 6 }, 60_000)
    const recreate = async () => {
      node(hanging).pause()
      await until(
        async () => [204, 404].includes((await cluster.call(asked, "DELETE", "topics/reused")).status),
        "the deletion",
        60_000
      )
      // The two remaining nodes are both needed for a change, so a pause of either is answered with 503. The change may have been made.
      let answer = await create()
      const wasRefused = answer.status === 503
      await until(
        async () => answer.status !== 503 || (answer = await create()).status !== 503,
        () => `the creation: ${JSON.stringify(answer.body)}`,
        60_000
      )
      expect(wasRefused ? [200, 201] : [201], JSON.stringify(answer.body)).toContain(answer.status)
    }
    await without(hanging, recreate, () => node(hanging).resume())
    await settled()
    // The node that has returned gets its groups back meanwhile, and KafkaJS does not repeat this request at a partition's new leader.
    let offsets: ReadonlyArray<{ readonly high: string }> | undefined
    const ask = async () => {
      const admin = load.kafka().admin()
      offsets = await admin.fetchTopicOffsets("reused").catch(() => undefined)
      await admin.disconnect()
      return offsets !== undefined
    }
    await until(ask, "the offsets of the new topic", 60_000)
    expect(offsets?.map(({ high }) => high)).toEqual(Array(6).fill("0"))
  }

  /** The node takes over groups of `absent` with its wrong clock, and applies retention to them at once. */
  const setClock = async (victim: number, absent: number, days: number) => {
    const clock = clocks[victim - 1]
    if (clock === undefined) return
    clock.aheadBy(days * 86_400)
    const alarms = async () => JSON.stringify(await cluster.call(victim, "GET", "alarms"))
    await until(async () => (await alarms()).includes("clock-wrong"), "the alarm", 60_000)
    await without(
      absent,
      () => node(absent).kill9(),
      () => node(absent).start()
    )
    clock.aheadBy(0)
  }

  for (let round = 0; round < rounds; round++) {
    const victim = round < 3 ? round + 1 : random.int(1, 3)
    const others = nodeIds.filter((other) => other !== victim)
    const [second, third] = (random.chance(0.5) ? others : others.toReversed()) as [number, number]
    const start = () => node(victim).start()
    const heal = () => links.heal()
    const outage = async (begin: (nodeId: number) => unknown, end: (nodeId: number) => unknown) => {
      await each(others, begin)
      await lasts(outageMs)
      await each(others, end)
    }
    const faults: Readonly<Record<string, () => Promise<unknown>>> = {
      "a damaged log beside a replica that is behind": () => damageLog(victim, second, third),
      "two nodes hang": () =>
        outage(
          (nodeId) => node(nodeId).pause(),
          (nodeId) => node(nodeId).resume()
        ),
      "one link is cut": async () => {
        links.cut(victim, second, "silent")
        links.cut(second, victim, "silent")
        await progress().then(progress)
        heal()
      },
      "all nodes are killed": () =>
        each(nodeIds, (nodeId) =>
          node(nodeId)
            .kill9()
            .then(() => node(nodeId).start())
        ),
      "a node loses its shards": () =>
        without(
          victim,
          () =>
            node(victim)
              .kill9()
              .then(() => rmSync(shardsOf(victim), { recursive: true })),
          start
        ),
      "damaged segments while a node is down": () => damageSegments(victim, third),
      "a topic is created again while a node hangs": () => recreateTopic(victim, second),
      "a node is stopped": () => without(victim, () => node(victim).stop(), start),
      "a node is killed": () => without(victim, () => node(victim).kill9(), start),
      "a node is isolated for long": () =>
        without(
          victim,
          () => links.partition([victim], "silent"),
          () => lasts(outageMs).then(heal)
        ),
      "a node cannot send": () => without(victim, () => others.map((other) => links.cut(victim, other, "silent")), heal),
      "two nodes are killed": () =>
        outage(
          (nodeId) => node(nodeId).kill9(),
          (nodeId) => node(nodeId).start()
        ),
      "a clock is wrong while a node is down": () => setClock(victim, second, random.pick([8, -8])),
      "a disk is full": async () => {
        // The write-ahead log has reserved its space: the disk is full for the node once that is used.
        // Retention frees a little space. If the node kept that, it would stay in sync and stop all publishers at its reserve.
        let otherProgram: NodeJS.Timeout | undefined
        try {
          await load.bulk(100, () => {
            well.delete(3)
            disk?.fill()
            otherProgram = setInterval(() => disk?.fill(), 300)
          })
          await load.progress()
        } finally {
          clearInterval(otherProgram)
        }
        disk?.free()
        well.add(3)
      }
    }
    const [name, fault] = Object.entries(faults)[round % Object.keys(faults).length] as [string, () => Promise<unknown>]
    console.log(`round ${round}, node ${victim}: ${name}`)
    await fault()
    await settled()
    await progress()
  }
  await librdkafka.verify()
  await load.verify()
})
