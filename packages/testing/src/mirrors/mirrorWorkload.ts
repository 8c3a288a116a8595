/**
 * The clients and the checks of `MirrorSimulation`. Each client is tied to one of the two clusters.
 */
import type { PartitionSeal } from "@effectmq/schemas/metadata/ClusterMirror"
import { batchBaseOffset, batchEndOffset, batchLayout, readBatchHeader } from "@effectmq/schemas/record/RecordBatch"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { forEachRecord } from "@effectmq/schemas/record/RecordCursor"
import { Disconnected } from "../network/ClientSocket.js"
import type { ClusterNode } from "../cluster/ClusterNode.js"
import { batchesOf, type KafkaClient, type Partition } from "../clients/KafkaConnection.js"
import type { Client, Run, Workload } from "../cluster/Run.js"
import { TransactionConnection } from "../clients/TransactionConnection.js"
import type { TransactionRun } from "../workloads/Transactor.js"
import { transactionTopic } from "../workloads/transactionWorkload.js"
import { int32, int64, text16 } from "../clients/wire.js"

export type Site = ReadonlyArray<ClusterNode>

const orders: ReadonlyArray<Partition> = [0, 1].map((index) => ({ topic: "orders", index }))
const payments = Array.from({ length: transactionTopic.partitions }, (_, index) => ({ topic: transactionTopic.name, index }))
const group = "billing"
const producerId = 7

export class Connection extends TransactionConnection {
  /** Returns the partition's new start. */
  async deleteBefore({ index, topic }: Partition, offset: number): Promise<number> {
    const reader = await this.call(21, 0, int32(1), text16(topic), int32(1), int32(index), int64(offset), int32(4000))
    reader.skip(18 + topic.length)
    return reader.int64()
  }

  async startOffset({ index, topic }: Partition): Promise<number> {
    const reader = await this.call(2, 1, int32(-1), int32(1), text16(topic), int32(1), int32(index), int64(-2))
    reader.skip(14 + topic.length)
    if (reader.int16() !== 0) throw new Disconnected("ListOffsets has failed")
    reader.skip(8)
    return reader.int64()
  }
}

export const at = (run: Run, site: Site, client: Client): Client => ({
  ...client,
  connect: (port, frameSize, nodeId = run.random.pick(site).nodeId) => client.connect(port, frameSize, nodeId)
})

/** The run as the clients of one cluster see it. */
export const runAt = (run: Run, site: Site): TransactionRun => ({
  random: run.random,
  world: run.world,
  get isWriting() {
    return run.isWriting
  },
  violation: (text) => run.violation(text),
  count: (what) => run.count(what),
  client: (name, attempt) => run.client(name, (client) => attempt(at(run, site, client)))
})

export const leaderOf = async (client: KafkaClient, partition: Partition) =>
  new Connection(client, (await new Connection(client).leaderOf(partition)).nodeId)

const coordinatorOf = async (client: KafkaClient) => new Connection(client, await new Connection(client).coordinatorOf(group))

const batchOf = (texts: ReadonlyArray<string>, baseSequence: number): Buffer => {
  const builder = new RecordBatchBuilder({ sizeBytes: 256 })
  for (const text of texts) builder.append(Date.now(), text, Buffer.from(text))
  return builder.finish({ producerId, producerEpoch: 0, baseSequence })
}

export const produce = async (leader: Connection, partition: Partition, batch: Buffer): Promise<number> => {
  leader.produce(partition, batch)
  const { baseOffset, errorCode } = await leader.produced()
  if (errorCode !== 0) throw new Disconnected(`Produce: error ${errorCode}`)
  return baseOffset
}

/** An idempotent producer for each partition, which also commits a group's offset, sometimes backwards, and deletes prefixes. */
export const orderWorkload = (run: TransactionRun): Workload => {
  const { random, world } = run
  const writing = new Set(orders)
  for (const partition of orders) {
    let sequence = 0
    run.client(`producer of orders/${partition.index}`, async (client) => {
      if (!run.isWriting) return void writing.delete(partition)
      if (sequence === 0) await new Connection(client).createTopic(partition.topic, orders.length, -1)
      const [leader, coordinator] = [await leaderOf(client, partition), await coordinatorOf(client)]
      while (run.isWriting) {
        const texts = [0, 1, 2].map((index) => `order ${sequence + index}`)
        const offset = await produce(leader, partition, batchOf(texts, sequence))
        sequence += texts.length
        client.succeeded("orders")
        if (sequence <= 3 || random.chance(0.3))
          await coordinator.commit(group, partition, Math.max(0, offset - random.int(0, 20)))
        if (random.chance(0.05) && (await leader.deleteBefore(partition, Math.max(0, offset - random.int(0, 60)))) > 0)
          run.count("deleted prefixes")
        await world.sleep(random.pick([20, 100, 400]))
      }
    })
  }
  return { missing: () => Array.from(writing, ({ index }) => `the producer of orders/${index} is busy`), judge: () => {} }
}

/** Everything that consumers of both isolation levels can see of a partition. */
const readAll = async (client: KafkaClient, partition: Partition) => {
  const leader = await leaderOf(client, partition)
  const [startOffset, endOffset] = [await leader.startOffset(partition), await leader.endOffset(partition)]
  const [recordsByOffset, committedOffsets] = [new Map<number, string>(), new Set<number>()]
  let stableOffset = endOffset
  for (const isCommitted of [false, true]) {
    for (let position = startOffset; position < stableOffset;) {
      const fetched: Awaited<ReturnType<Connection["fetchCommitted"]>> = isCommitted
        ? await leader.fetchCommitted(partition, position)
        : { ...(await leader.fetch(partition, position)), stableOffset: endOffset, aborted: [] }
      if (fetched.errorCode !== 0) throw new Disconnected(`Fetch: error ${fetched.errorCode}`)
      stableOffset = Math.min(endOffset, fetched.stableOffset)
      const coming = new Set(fetched.aborted)
      const dropped = new Set<number>()
      for (const batch of batchesOf(fetched.records)) {
        const header = readBatchHeader(batch)
        for (const range of coming)
          if (range.firstOffset < batchEndOffset(batch) && coming.delete(range)) dropped.add(range.producerId)
        const producer = batch.toString("hex", batchLayout.producerId, batchLayout.recordCount)
        forEachRecord(batch, ({ key, offset, timestampMs, value }) => {
          // A mirror puts markers of this epoch into gaps.
          if (offset < startOffset || (!isCommitted && header.producerEpoch === 0x7fff)) return
          if (!isCommitted)
            recordsByOffset.set(
              offset,
              `${batchBaseOffset(batch)} ${producer} ${timestampMs} ${key?.toString("hex")} ${value?.toString("hex")}`
            )
          else if (header.control && key?.[3] === 0) dropped.delete(header.producerId)
          else if (!header.control && !dropped.has(header.producerId)) committedOffsets.add(offset)
        })
        position = batchEndOffset(batch)
      }
    }
  }
  return { startOffset, endOffset, stableOffset, recordsByOffset, committedOffsets }
}

type Log = Awaited<ReturnType<typeof readAll>>

/** Each side compacts at its own time. That removes only aborted records and markers here, because no key is written twice. */
const differenceOf = (
  run: Run,
  source: Log,
  copy: Log,
  isCompacted: boolean,
  seal: PartitionSeal | undefined
): string | undefined => {
  const until = seal?.endOffset ?? source.endOffset
  const expected =
    seal === undefined ? source : { ...copy, endOffset: until + (seal.abortedTransactions ?? 0), stableOffset: copy.endOffset }
  for (const end of ["startOffset", "endOffset", "stableOffset"] as const)
    if (copy[end] !== expected[end]) return `the ${end} is ${copy[end]}, and should be ${expected[end]}`
  if (until > source.endOffset) return `the copy ends at ${until}, beyond the source`
  for (let offset = Math.max(source.startOffset, copy.startOffset); offset < until; offset++) {
    const [original, copied] = [source.recordsByOffset.get(offset), copy.recordsByOffset.get(offset)]
    const isHole = isCompacted && (original === undefined || copied === undefined)
    if (original !== copied && !isHole) return `offset ${offset} is ${copied}, and ${original} in the source`
    const [isCommitted, isVisible] = [source.committedOffsets.has(offset), copy.committedOffsets.has(offset)]
    const mayBeAborted = seal?.abortedTransactions !== undefined && !isVisible
    if (isCommitted !== isVisible && !mayBeAborted) return `offset ${offset} is committed on one side only`
    run.count(isHole ? "compacted offsets" : "offsets compared")
  }
  if (seal?.abortedTransactions !== undefined) run.count("partitions with transactions aborted by a failover")
  return undefined
}

/** Repeats a check in a client until it finds nothing. Returns what it has found last. */
export const repeated = (
  run: Run,
  name: string,
  check: (client: Client) => Promise<ReadonlyArray<string>>
): (() => ReadonlyArray<string>) => {
  let found: ReadonlyArray<string> = [`${name} has no answer`]
  run.client(name, async (client) => {
    if (found.length > 0) found = await check(client)
    await run.world.sleep(1000)
  })
  return () => found
}

/** With `sealOf`, the mirror has failed over. */
export const compareSites = (
  run: Run,
  source: Site,
  target: Site,
  sealOf?: (topic: string, index: number) => PartitionSeal | undefined
) =>
  repeated(run, "the comparison", async (client) => {
    const [there, here] = [at(run, source, client), at(run, target, client)]
    const differences: Array<string> = []
    for (const partition of [...orders, ...payments]) {
      const { index, topic } = partition
      const [original, copy] = [await readAll(there, partition), await readAll(here, partition)]
      const difference = differenceOf(run, original, copy, topic === transactionTopic.name, sealOf?.(topic, index))
      if (difference !== undefined) differences.push(`${topic}/${index}: ${difference}`)
      if (!orders.includes(partition)) continue
      const [committed, copied] = [
        await (await coordinatorOf(there)).committed(group, partition),
        await (await coordinatorOf(here)).committed(group, partition)
      ]
      if (sealOf === undefined ? copied !== committed : copied > copy.endOffset)
        differences.push(`${topic}/${index}: the group is at ${copied}, and at ${committed} in the source`)
    }
    return differences
  })

/** A producer with the id of one in the source begins at sequence 0. A partition that remembered the other producer would refuse it. */
export const writeAfterPromotion = (run: Run, target: Site) =>
  repeated(run, "the first local producer", async (client) => {
    for (const partition of orders)
      await produce(await leaderOf(at(run, target, client), partition), partition, batchOf(["local"], 0))
    return []
  })
