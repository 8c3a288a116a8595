/**
 * Kafka clients follow their leader, so they may be told to go elsewhere at any time.
 */
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"
import { forEachRecord } from "@effectmq/schemas/record/RecordCursor"
import { Disconnected } from "../../network/ClientSocket.js"
import { batchesOf, KafkaConnection, type Partition } from "../../clients/KafkaConnection.js"
import type { Client, Run, Workload } from "../../cluster/Run.js"
import { ShareConnection } from "../../clients/ShareConnection.js"

const batchOf = (text: string): Uint8Array => {
  const builder = new RecordBatchBuilder({ sizeBytes: 128 })
  builder.append(Date.now(), undefined, Buffer.from(text))
  return builder.finish({})
}

const leaderOf = async (client: Client, partition: Partition): Promise<number> => {
  const connection = new KafkaConnection(client)
  if (client.successes === 0) await connection.createTopic(partition.topic, 1, -1)
  return (await connection.leaderOf(partition)).nodeId
}

/** Members of a share group join, stall and leave. Every record is accepted, and once that is confirmed nobody acquires it again. */
export const shareGroup = (run: Run): Workload => {
  const { random, world } = run
  const partition = { topic: "shared", index: 0 }
  const produced = new Set<number>()
  const confirmed = new Set<number>()
  /** Also those whose confirmation was lost. */
  const accepted = new Set<number>()
  let [hasStarted, memberCount] = [false, 0]

  for (const index of [0, 1]) {
    run.client(`share-member${index}`, async (client) => {
      const connection = new ShareConnection(client, await leaderOf(client, partition))
      const member = ["sharers", `member-${++memberCount}`, partition] as const
      await new ShareConnection(client, await connection.coordinatorOf("sharers")).join(...member)
      await connection.open(...member)
      for (const untilMs = world.nowMs + random.pick([500, 6000]); world.nowMs < untilMs || !run.isWriting;) {
        const offsets = await connection.acquire()
        hasStarted = true
        client.succeeded("share fetches")
        const again = offsets.find((offset) => confirmed.has(offset))
        if (again !== undefined) run.violation(`${client.name} acquired ${again}, which was accepted`)
        if (offsets.length === 0) continue
        if (run.isWriting && random.chance(0.2)) await world.sleep(random.pick([300, 2500]))
        if (run.isWriting && random.chance(0.1)) return
        for (const offset of offsets) accepted.add(offset)
        await connection.accept(offsets)
        const twice = offsets.find((offset) => confirmed.has(offset))
        if (twice !== undefined) run.violation(`two members accepted ${twice}`)
        for (const offset of offsets) confirmed.add(offset)
        client.succeeded("share acknowledgements")
      }
    })
  }

  run.client("share-producer", async (client) => {
    const connection = new KafkaConnection(client, await leaderOf(client, partition))
    for (; ; await run.pause([1, 100, 1200])) {
      if (!run.isWriting || !hasStarted) continue
      connection.produce(partition, batchOf("job"))
      const { baseOffset, errorCode } = await connection.produced()
      if (errorCode !== 0) throw new Disconnected(`Produce: error ${errorCode}`)
      produced.add(baseOffset)
      client.succeeded("records for share groups")
    }
  })

  return {
    missing: () => [...produced].flatMap((offset) => (accepted.has(offset) ? [] : [`record ${offset} is not accepted`])),
    judge: () => {}
  }
}

/** A producer with acks=0 changes over to a new leader as soon as it learns of it. Its records keep their order. */
export const unansweredProducer = (run: Run): void => {
  const partition = { topic: "unanswered", index: 0 }
  let [sentCount, offset, last] = [0, 0, 0]

  run.client("unanswered-producer", async (client) => {
    let nodeId = await leaderOf(client, partition)
    const asked = new KafkaConnection(client)
    const connections = new Map<number, KafkaConnection>()
    while (run.isWriting) {
      const connection = connections.get(nodeId) ?? new KafkaConnection(client, nodeId)
      connections.set(nodeId, connection)
      connection.produceUnanswered(partition, batchOf(String(++sentCount)))
      client.succeeded("batches with acks=0")
      await run.pause([20, 400])
      // Like a real producer, it keeps the leader that it knows while the partition has none.
      const leader = await asked
        .leaderOf(partition)
        .catch((error) => (String(error).includes("Metadata") ? { nodeId } : Promise.reject(error)))
      nodeId = leader.nodeId
    }
  })

  run.client("unanswered-reader", async (client) => {
    const connection = new KafkaConnection(client, await leaderOf(client, partition))
    for (; ; await run.pause([1500])) {
      const { errorCode, records } = await connection.fetch(partition, offset)
      if (errorCode !== 0) throw new Disconnected(`Fetch: error ${errorCode}`)
      for (const batch of batchesOf(records)) {
        forEachRecord(batch, (record) => {
          if (record.offset < offset) return
          const number = Number(String(record.value))
          if (number <= last) run.violation(`batch ${number} with acks=0 was stored after batch ${last}`)
          ;[offset, last] = [record.offset + 1, number]
        })
      }
      client.succeeded("fetches of batches with acks=0")
    }
  })
}
