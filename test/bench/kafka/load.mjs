/**
 * The generator: sends requests over a number of connections, each with so many on their way, and counts what is answered.
 *
 *     node load.mjs '{ port, topic, kind, ... }'
 *
 * kind `produce`: every request holds one batch for each of its partitions. kind `fetch`: reads from `from` on, over and over up to `until`.
 * kind `latency`: a record at a time, so many a second, and how long each takes to its consumer. kind `steady`: so many requests a second,
 * and the longest wait. kind `group`: members join. Tells "measuring" and "measured" on its
 * standard error, and the result on its standard output.
 */
import { createConnection } from "node:net"
import {
  groupErrorAt,
  heartbeatOf,
  joinOf,
  readJoined,
  syncOf,
  batchOf,
  createOf,
  fetchErrorAt,
  fetchOf,
  fetchRecordsAt,
  offsetAt,
  produceErrorAt,
  produceOf
} from "./frames.mjs"

const options = JSON.parse(process.argv[2])
const { port, topic, kind, warmUpMs, durationMs, topics = 1, partitions = 1 } = options

const upTo = (length, first = 0) => Array.from({ length }, (_, index) => first + index)
/** All of one length, so that their answers are alike. */
const topicNames = upTo(topics).map((index) => (index === 0 ? topic : `${topic.slice(0, -1)}${index}`))

const connect = () =>
  new Promise((resolve, reject) => {
    const socket = createConnection({ port, host: "127.0.0.1", noDelay: true }, () => resolve(socket))
    socket.on("error", reject)
  })

/** Calls back for each answer with its first bytes, of which there are at least `headBytes`, and its size. */
const onAnswers = (socket, headBytes, answered) => {
  let held = Buffer.alloc(0)
  let left = 0
  let head
  let size = 0
  socket.on("data", (data) => {
    const chunk = held.length === 0 ? data : Buffer.concat([held, data])
    held = Buffer.alloc(0)
    let at = 0
    while (at < chunk.length) {
      if (left === 0) {
        const there = chunk.length - at
        size = there < 4 ? 4 : 4 + chunk.readInt32BE(at)
        if (there < Math.min(size, headBytes + 4) || there < 4) {
          held = chunk.subarray(at)
          return
        }
        head = chunk.subarray(at + 4, at + 4 + headBytes)
        left = size
      }
      const taken = Math.min(left, chunk.length - at)
      left -= taken
      at += taken
      if (left === 0) answered(head, size)
    }
  })
}

const failed = (what, code) => {
  process.stderr.write(`${what} was answered with error ${code}\n`)
  process.exit(1)
}

const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms))

/** Runs for the time given; `count` says how much was done until now. */
const rate = async (count) => {
  await sleep(warmUpMs)
  process.stderr.write("measuring\n")
  const [from, since] = [count(), performance.now()]
  await sleep(durationMs)
  const perSecond = ((count() - from) * 1000) / (performance.now() - since)
  process.stderr.write("measured\n")
  return perSecond
}

/** A connection with one request at a time. */
const caller = async () => {
  const socket = await connect()
  let answered = () => {}
  onAnswers(socket, 65_536, (head) => answered(head))
  return (request) =>
    new Promise((resolve) => {
      answered = resolve
      socket.write(request)
    })
}

/** Gives requests that go round the first partitions of the topics. */
const rotation = (names, count) => {
  const { lz4, partitionsPerRequest = 1, recordBytes, records } = options
  const batch = batchOf(records, recordBytes, { lz4 })
  const requests = names.flatMap((name) =>
    upTo(count / partitionsPerRequest).map((index) =>
      produceOf(name, upTo(partitionsPerRequest, index * partitionsPerRequest), batch)
    )
  )
  let given = 0
  return () => requests[given++ % requests.length]
}

const produce = async () => {
  const { busyPartitions = 1, connections, inFlight, partitionsPerRequest = 1, records } = options
  const next = rotation([topic], busyPartitions)
  const errorAt = produceErrorAt(topic)
  let answers = 0
  for (let index = 0; index < connections; index++) {
    const socket = await connect()
    onAnswers(socket, errorAt + 2, (head) => {
      const code = head.readInt16BE(errorAt)
      if (code !== 0) failed("Produce", code)
      answers++
      socket.write(next())
    })
    for (let sent = 0; sent < inFlight; sent++) socket.write(next())
  }
  return { value: await rate(() => answers * records * partitionsPerRequest) }
}

const fetch = async () => {
  const { from, until, recordsPerBatch, batchBytes, bytesMax } = options
  const socket = await connect()
  const request = fetchOf(topic, 0, from, bytesMax)
  const [errorAt, recordsAt, at] = [fetchErrorAt(topic), fetchRecordsAt(topic), offsetAt(topic)]
  let offset = from
  let bytes = 0
  onAnswers(socket, recordsAt + 4, (head) => {
    const code = head.readInt16BE(errorAt)
    if (code !== 0) failed("Fetch", code)
    const size = head.readInt32BE(recordsAt)
    bytes += size
    offset += Math.floor(size / batchBytes) * recordsPerBatch
    if (offset + recordsPerBatch > until) offset = from
    request.writeBigInt64BE(BigInt(offset), at)
    socket.write(request)
  })
  socket.write(request)
  return { value: (await rate(() => bytes)) / 1024 / 1024 }
}

/** Every record carries when it was sent, by the clock of this process. */
const latency = async () => {
  const { perSecond, recordBytes } = options
  const [producer, consumer] = [await connect(), await connect()]
  const took = []
  let isMeasuring = false
  const errorAt = produceErrorAt(topic)
  onAnswers(producer, errorAt + 2, (head) => {
    const code = head.readInt16BE(errorAt)
    if (code !== 0) failed("Produce", code)
  })
  let offset = 0
  const recordsAt = fetchRecordsAt(topic)
  const ask = () => consumer.write(fetchOf(topic, 0, offset, 1024 * 1024))
  let held = Buffer.alloc(0)
  consumer.on("data", (chunk) => {
    held = Buffer.concat([held, chunk])
    if (held.length < 4 || held.length < 4 + held.readInt32BE(0)) return
    const now = performance.now()
    for (let at = 4 + recordsAt + 4; at + 12 <= held.length; at += 12 + held.readInt32BE(at + 8)) {
      offset = Number(held.readBigInt64BE(at)) + 1
      // Behind the head of the batch and the first fields of its only record.
      if (isMeasuring) took.push(now - held.readDoubleBE(at + 12 + held.readInt32BE(at + 8) - recordBytes - 1))
    }
    held = Buffer.alloc(0)
    ask()
  })
  ask()
  const value = Buffer.alloc(recordBytes, 65)
  const from = performance.now()
  let sent = 0
  const timer = setInterval(() => {
    const due = Math.floor(((performance.now() - from) * perSecond) / 1000)
    for (; sent < due; sent++) {
      value.writeDoubleBE(performance.now(), 0)
      producer.write(produceOf(topic, [0], batchOf(1, recordBytes, { value })))
    }
  }, 0)
  await sleep(warmUpMs)
  process.stderr.write("measuring\n")
  isMeasuring = true
  await sleep(durationMs)
  process.stderr.write("measured\n")
  clearInterval(timer)
  took.sort((a, b) => a - b)
  return { value: took[Math.floor(took.length * 0.99)], p50: took[Math.floor(took.length / 2)] }
}

const steady = async () => {
  const next = rotation(topicNames, partitions)
  const socket = await connect()
  const errorAt = produceErrorAt(topic)
  const [sentAt, took] = [[], []]
  onAnswers(socket, errorAt + 2, (head) => {
    if (head.readInt16BE(errorAt) !== 0) failed("Produce", head.readInt16BE(errorAt))
    took.push(performance.now() - sentAt[took.length])
  })
  process.stderr.write("measuring\n")
  for (const from = performance.now(); performance.now() - from < durationMs; await sleep(1)) {
    while (sentAt.length < ((performance.now() - from) * options.perSecond) / 1000) {
      sentAt.push(performance.now())
      socket.write(next())
    }
  }
  while (took.length < sentAt.length) await sleep(1)
  process.stderr.write("measured\n")
  took.sort((a, b) => a - b)
  return { value: took.at(-1), p50: took[Math.floor(took.length / 2)], p99: took[Math.floor(took.length * 0.99)] }
}

/** Until all members have their part of one generation. They learn of a rebalance by a heartbeat every 100 ms. */
const group = async () => {
  const rebalanceInProgress = 27
  const isFine = (answer) => {
    const code = answer.readInt16BE(groupErrorAt)
    if (code !== 0 && code !== rebalanceInProgress) failed("A member", code)
    return code === 0
  }
  const generations = upTo(options.members).fill(0)
  const takePart = async (index) => {
    const call = await caller()
    for (let joined = { memberId: "" }; ;) {
      const answer = await call(joinOf(topic, joined.memberId))
      if (!isFine(answer)) continue
      joined = readJoined(answer)
      if (!isFine(await call(syncOf(topic, joined)))) continue
      generations[index] = joined.generation
      do await sleep(100)
      while (isFine(await call(heartbeatOf(topic, joined))))
    }
  }
  process.stderr.write("measuring\n")
  const from = performance.now()
  for (const index of generations.keys()) void takePart(index)
  while (!generations.every((generation) => generation > 0 && generation === generations[0])) {
    if (performance.now() - from > 60_000) throw new Error("the group is not stable after a minute")
    await sleep(1)
  }
  process.stderr.write("measured\n")
  return { value: performance.now() - from }
}

/** Makes the topics. One partition gets so many batches; of several each gets 16 KB, so that it is open and has files. */
const fill = async () => {
  const { batches = 0, configs, recordBytes = 1, recordsPerBatch = 1 } = options
  const call = await caller()
  for (const name of topicNames) await call(createOf(name, partitions, configs))
  const batch = batchOf(recordsPerBatch, recordBytes)
  const request = produceOf(topic, [0], batch)
  for (let index = 0; index < batches; index++) await call(request)
  if (partitions > 1) {
    const first = batchOf(16, 1000)
    for (const name of topicNames) for (let at = 0; at < partitions; at += 10) await call(produceOf(name, upTo(10, at), first))
    // As much as the write-ahead log holds: what came before is in segments then.
    const large = produceOf(topic, [0], batchOf(1000, 1000))
    for (let index = 0; index < 270; index++) await call(large)
  }
  return { batchBytes: batch.length }
}

const kinds = { produce, fetch, latency, steady, group, fill }
const result = await kinds[kind]()
process.stdout.write(JSON.stringify(result))
process.exit(0)
