/**
 * The fault `fillDisks`: the disks of all nodes fill up, and an operator deletes a topic to free space.
 *
 * Either a producer writes until it is refused, or another program takes all free space and keeps taking whatever becomes free. That
 * program may also fill only one disk, while the producer goes on. The nodes may be restarted before the deletion. The deletion must succeed, and must free the topic's space on every node.
 */
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { Disconnected } from "../network/ClientSocket.js"
import type { ClusterNode } from "../cluster/ClusterNode.js"
import { KafkaConnection } from "../clients/KafkaConnection.js"
import { unsettledGroups } from "../cluster/operator.js"
import type { Client, Run } from "../cluster/Run.js"

const causes = ["another program on one node", "a producer", "another program"] as const
const topic = "filler"
const partitions = 3
const kibibyte = 1024
/** What the producer writes before another program fills the disks. */
const someBytes = 3 * kibibyte * kibibyte
/** The producer gives up after it has been refused for so long. */
const refusedMsMax = 4_000
/** Within this time, a node notices that its disk has less space. */
const measuredWithinMs = 1_100
const storageError = 56
/** No other client writes this much to one partition. */
const largeSegmentBytes = 200 * kibibyte

/** The segments that hold the topic's records. Journals hold them too and may stay, but their entries name the topic. */
const topicSegmentsOf = ({ disk }: ClusterNode): ReadonlyArray<string> =>
  disk.paths().filter((path) => {
    if (!path.endsWith(".log") || disk.sizeOf(path) < largeSegmentBytes) return false
    const content = disk.content(path)
    return content.includes("x".repeat(kibibyte)) && !content.includes(topic)
  })

/** Runs the steps of a Kafka client until they succeed. */
const attempt = async (run: Run, what: string, steps: (client: Client) => Promise<void>): Promise<void> => {
  let problem: string | undefined = "no answer"
  run.client(`the client that ${what}`, async (client) => {
    if (problem !== undefined) {
      await steps(client).catch((error: Error) => {
        problem = error.message
        throw error
      })
    }
    problem = undefined
    await new Promise(() => {})
  })
  // It is not among the clients that must make progress later.
  run.clients.pop()
  await run.until(`a client ${what}`, () => (problem === undefined ? [] : [problem]))
}

/** The producer also stops, whatever its errors, once `isOver` says so. */
const produce = (run: Run, bytesMax: number, isOver = () => false): Promise<void> => {
  const { random, world } = run
  const value = Buffer.alloc(random.pick([100, 300]) * kibibyte, "x")
  let writtenBytes = 0
  return attempt(run, "fills a topic", async (client) => {
    if (isOver()) return
    const admin = new KafkaConnection(client)
    await admin.createTopic(topic, partitions, -1)
    const fill = async (index: number) => {
      const partition = { topic, index }
      const leader = new KafkaConnection(client, (await admin.leaderOf(partition)).nodeId)
      return async () => {
        for (let storedAtMs = world.nowMs; writtenBytes < bytesMax && world.nowMs - storedAtMs < refusedMsMax;) {
          const builder = new RecordBatchBuilder()
          builder.append(Date.now(), undefined, value)
          leader.produce(partition, builder.finish())
          const { errorCode } = await leader.produced()
          if (errorCode === storageError) await world.sleep(1000)
          else if (errorCode !== 0) throw new Disconnected(`Produce: error ${errorCode}`)
          else [writtenBytes, storedAtMs] = [writtenBytes + value.length, world.nowMs]
        }
      }
    }
    const producers = []
    for (let index = 0; index < partitions; index++) producers.push(await fill(index))
    await Promise.all(producers.map((producer) => producer()))
  })
}

export const fillDisks = async (run: Run): Promise<void> => {
  const { nodes, random, world } = run
  const cause = causes[run.scenario.seed % causes.length]
  const isByProducer = cause === "a producer"
  const storing = nodes.filter(({ roles }) => roles.includes("journal"))
  const victims = cause === "another program on one node" ? [random.pick(storing)] : nodes
  await run.until("the groups are settled before the disks fill up", () => unsettledGroups(run))
  // Little space is left, so that the run is short, and some disks have less than others.
  for (const { disk } of isByProducer ? nodes : [])
    disk.foreignBytes = disk.availableBytes - random.pick([8, 11]) * kibibyte * kibibyte
  if (isByProducer) await world.sleep(measuredWithinMs)
  await produce(run, isByProducer ? Number.POSITIVE_INFINITY : someBytes)
  // Large writes may be under way when the space goes. No replica can then store them, and their group waits.
  let isBurstOver = false
  const sizesBefore = new Map(nodes.map(({ disk }) => [disk, new Map(disk.paths().map((path) => [path, disk.sizeOf(path)]))]))
  const burst = cause === "another program" && random.chance(0.5) ? produce(run, someBytes, () => isBurstOver) : undefined
  if (burst !== undefined) await world.sleep(random.int(5, 25))
  let isTakingSpace = !isByProducer
  const takeSpace = async () => {
    for (; isTakingSpace; await world.sleep(20)) for (const { disk } of victims) disk.foreignBytes += disk.availableBytes
  }
  const otherProgram = takeSpace()
  world.note(`* disks are filled by ${cause}`)
  run.count(`disks filled by ${cause}`)
  if (victims !== nodes) await produce(run, someBytes)
  await world.sleep(3_000)
  isBurstOver = true
  await burst
  const full = isByProducer ? nodes.find(({ disk }) => disk.availableBytes < disk.totalBytes / 100) : undefined
  if (full !== undefined)
    run.violation(`a producer has left only ${full.disk.availableBytes} bytes on the disk of node ${full.nodeId}`)
  if (random.chance(0.5)) {
    world.note("* all nodes restart with full disks")
    for (const node of nodes) node.kill("kept")
    for (const node of nodes) node.start()
    await run.until("the nodes start with full disks", () => nodes.flatMap((node) => node.problem ?? []))
  }
  const segments = new Map(nodes.map((node) => [node, topicSegmentsOf(node)]))
  for (const _ of [...segments.values()].flat()) run.count("segments to free")
  await attempt(run, "deletes a topic on full disks", (client) => new KafkaConnection(client).deleteTopic(topic))
  const remaining = (mayStay: (node: ClusterNode, path: string) => boolean) =>
    [...segments].flatMap(([node, paths]) => {
      const { disk, nodeId } = node
      const left = disk
        .paths()
        .filter((path) => paths.includes(path) && disk.sizeOf(path) >= largeSegmentBytes && !mayStay(node, path))
      return left.length === 0 ? [] : `node ${nodeId} still has ${left.join(", ")}`
    })
  // A journal keeps a large batch in the topic's own file. That file stays until the replica has space to apply the entry.
  const mayHoldEntries = ({ disk }: ClusterNode, path: string) =>
    burst !== undefined && sizesBefore.get(disk)?.get(path) !== disk.sizeOf(path)
  await run.until("the deletion frees space", () => remaining(mayHoldEntries))
  run.count("deletions on full disks")
  isTakingSpace = false
  await otherProgram
  // After a producer, the deletion alone must let the other clients continue.
  for (const { disk } of isByProducer ? [] : nodes) disk.foreignBytes = 0
  await run.until("the last segments are freed", () => remaining(() => false))
}
