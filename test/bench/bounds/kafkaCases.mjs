/**
 * The Kafka cases of `bounds`. `prepare` runs once for each target, and returns one round.
 */
import { connect } from "node:net"
import { fetchOf, fetchRecordsAt } from "../kafka/frames.mjs"
import { createTopic, distinctBatches, initProducer, PartitionProducer, sendAll } from "../kafka/producers.mjs"
import { range } from "../scale/tasks.mjs"

const mebibyte = 2 ** 20
/** After so many bytes, the files of the write-ahead log exist and the code is compiled. The first half is in segments only. */
const warmUpBytes = 288 * mebibyte
const fetchedBytes = 128 * mebibyte
/** More than a producer has in flight, so that no batch waits in the broker twice. */
const batchesEach = 16

/** All targets get the same batches, which are made once. */
const workload = (topic, { partitions = 1, each = batchesEach, isIdempotent = false, ...shape }) => {
  let batchesByPartition
  return async ({ cluster, port }) => {
    batchesByPartition ??= range(partitions).map(() => distinctBatches(each, shape))
    const ports = cluster && (await createTopic(port, { topic, partitions, replicas: Math.min(3, cluster.size) }))
    const producer = isIdempotent ? (cluster ? await initProducer(port) : Buffer.alloc(10)) : undefined
    const producers = batchesByPartition.map(
      (batches, partition) => new PartitionProducer({ port: ports?.[partition] ?? port, topic, partition, batches, producer })
    )
    const batchBytes = batchesByPartition[0][0].length
    return {
      batchBytes,
      warmUp: (bytes = warmUpBytes) => sendAll(producers, Math.ceil(bytes / batchBytes / partitions), 10),
      measureWith: ({ measure, scaled }, label, relativeTo) => {
        const countEach = Math.ceil(scaled(8192) / partitions)
        return measure(label, countEach * partitions, () => sendAll(producers, countEach), relativeTo)
      }
    }
  }
}

const large = { records: 15, recordBytes: 1024 }
const small = { records: 148, recordBytes: 100 }
const production = { records: 128, recordBytes: 256, partitions: 24, isKeyed: true, lz4: true, isIdempotent: true }

const produce = (label, shape) => {
  const open = workload("bounds", shape)
  return async (target, context) => {
    const load = await open(target)
    await load.warmUp(Math.min(warmUpBytes, context.scaled(warmUpBytes)))
    return () => load.measureWith(context, label)
  }
}

const openUnkeyed = workload("unkeyed", small)
const openKeyed = workload("keyed", { ...small, isKeyed: true, each: Math.ceil(1_000_000 / small.records) })

const keys = async (target, context) => {
  const [unkeyed, keyed] = [await openUnkeyed(target), await openKeyed(target)]
  const base = "produce 148 records without keys"
  await unkeyed.warmUp()
  return async () => {
    await unkeyed.measureWith(context, base)
    await keyed.measureWith(context, "produce 148 records, a million different keys", base)
  }
}

const openFetched = workload("fetched", large)

const fetch = async (target, { measure }) => {
  const { batchBytes, warmUp } = await openFetched(target)
  await warmUp()
  const memory = Buffer.allocUnsafeSlow(4 * mebibyte)
  const readAll = () =>
    new Promise((resolve, reject) => {
      let [filled, totalBytes, offset] = [0, 0, 0]
      const ask = () => socket.write(fetchOf("fetched", 0, offset, mebibyte))
      const callback = (length) => {
        filled += length
        if (filled < 4 || filled < 4 + memory.readInt32BE(0)) return
        filled = 0
        const recordsBytes = target.cluster === undefined ? mebibyte : memory.readInt32BE(4 + fetchRecordsAt("fetched"))
        const batches = Math.floor(recordsBytes / batchBytes)
        offset += batches * large.records
        totalBytes += batches * batchBytes
        if (batches <= 0) socket.destroy(new Error("a Fetch returned no records"))
        else if (totalBytes < fetchedBytes) ask()
        else socket.end(resolve)
      }
      const onread = { buffer: () => memory.subarray(filled), callback }
      const socket = connect({ port: target.port, host: "127.0.0.1", noDelay: true, onread }, ask).on("error", reject)
    })
  return () => measure("fetch a MiB from segments", fetchedBytes / mebibyte, readAll)
}

const protocol = "kafka"

export const kafkaCases = {
  produce: { protocol, prepare: produce("produce 16 KB", large) },
  "produce-replicated": { protocol, nodes: 3, prepare: produce("produce 16 KB, three nodes", { ...large, partitions: 18 }) },
  keys: { protocol, hasBare: false, prepare: keys },
  production: { protocol, prepare: produce("produce with keys, lz4 and idempotence", production) },
  "production-replicated": {
    protocol,
    nodes: 3,
    prepare: produce("produce with keys, lz4 and idempotence, three nodes", production)
  },
  fetch: { protocol, prepare: fetch }
}
