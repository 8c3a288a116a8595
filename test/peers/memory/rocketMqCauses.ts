/**
 * The ways in which RocketMQ clients make a broker hold memory.
 */
import { type ClientHttp2Session, connect } from "node:http2"
import { expect } from "vitest"
import { field } from "../../clients/rocketmq/GrpcClients.js"
import { type Answer, type Fields, frameOf, locatorOf } from "../../clients/rocketmq/RemotingClient.js"
import { type Cause, destroying, int32, range, silentConnections, unreadResponses } from "./Cause.js"
import { storedCount } from "./kafkaCauses.js"
import type { World } from "./World.js"

const closedCode = -1

const sendFlood = async (world: World, properties: Fields, fields: Fields = {}, share = 1) => {
  const [topic, client, answers] = [world.newName(), await world.rocketMq(), [] as Array<Answer>]
  await client.call(105, { topic })
  const { length } = await world.flood(async (body) => {
    const answer = await client.send(topic, body, properties, fields)
    if (answer.code !== 0) throw new Error(answer.remark)
    answers.push(answer)
  }, share)
  const areStored = () =>
    world.until(async () => (await storedCount(world, topic)) >= length, "all acknowledged messages are stored")
  return { topic, client, answers: answers.slice(0, length), areStored }
}

export const timedMessages: Cause = async (world) =>
  (await sendFlood(world, { TIMER_DELIVER_MS: 1000 * world.endOfFloodSeconds() })).areStored

export const halfMessages: Cause = async (world) => {
  const { answers, areStored, client } = await sendFlood(world, { TRAN_MSG: true, PGROUP: "producers" }, { f: 4 })
  return async () => {
    let producer = client
    while (answers.length > 0) {
      const open = answers.splice(0, 200)
      const ends = await Promise.all(open.map((answer) => producer.endTransaction(locatorOf(answer), true)))
      expect(ends.filter(({ code }) => code !== 0 && code !== closedCode)).toEqual([])
      // The broker may have disconnected the producer for the memory of its last sends. Its transactions must outlast that.
      answers.push(...open.filter((_, at) => ends[at].code === closedCode))
      if (producer.isClosed) producer = await world.rocketMq()
    }
    await areStored()
  }
}

export const unreadPulls: Cause = async (world) => {
  const { areStored, topic } = await sendFlood(world, {})
  const extFields = {
    consumerGroup: topic,
    topic,
    queueId: "0",
    queueOffset: "0",
    maxMsgNums: "1000",
    sysFlag: "4",
    subscription: "*"
  }
  const pulls = range(50).map((opaque) => frameOf({ code: 11, opaque, flag: 0, language: "JAVA", version: 453, extFields }))
  const hangUp = await unreadResponses(world, world.rocketMqPorts, Buffer.concat(pulls))
  return () => hangUp().then(areStored)
}

/** Sixty consumers on each node keep 300 pulls waiting at the end of a queue, or as many as the broker accepts. */
export const waitingPulls: Cause = async (world) => {
  const { areStored, client, topic } = await sendFlood(world, {}, {}, 1 / 100)
  const { extFields: ends } = await client.call(30, { topic, queueId: 0 })
  const place = { consumerGroup: topic, topic, queueId: "0", queueOffset: ends["offset"] }
  const extFields = { ...place, maxMsgNums: "32", sysFlag: "6", suspendTimeoutMillis: "15000", subscription: "*" }
  const pulls = range(300).map((opaque) => frameOf({ code: 11, opaque, flag: 0, language: "JAVA", version: 453, extFields }))
  const sockets = world.rocketMqPorts.flatMap((port) => range(60).map(() => world.socket(port).resume()))
  for (const socket of sockets) socket.write(Buffer.concat(pulls))
  await world.hasReadInput()
  await world.isServed()
  const readBytes = () => sockets.reduce((sum, { bytesRead }) => sum + bytesRead, 0)
  const earlierBytes = readBytes()
  expect((await client.send(topic, Buffer.alloc(world.messageBytes), {}, {})).code).toBe(0)
  await world.until(() => readBytes() - earlierBytes > 1000 * world.messageBytes, "a message has woken a thousand pulls")
  return () => destroying(sockets)().then(areStored)
}

export const unfinishedFrames: Cause = (world) => {
  const beginning = frameOf({ code: 310, opaque: 1, flag: 0 }, Buffer.alloc(world.unfinishedBytes)).subarray(0, -1)
  return silentConnections(world, world.rocketMqPorts[0], () => beginning)
}

const ignore = () => {}

/** A gRPC message: its flag of compression, its length, and its fields. */
const grpcMessage = (...fields: ReadonlyArray<Buffer>): Buffer => {
  const content = Buffer.concat(fields)
  return Buffer.concat([Buffer.of(0), int32(content.length), content])
}

const openCall = (session: ClientHttp2Session, method: string, more: Record<string, string> = {}) => {
  const headers = { ":method": "POST", ":path": `/apache.rocketmq.v2.MessagingService/${method}`, "x-mq-client-id": "stalled" }
  return session.request({ ...headers, ...more }).on("error", ignore)
}

/** The heartbeat logs the client in, so that the connect timeout does not end the connection. */
const grpcSession = async (world: World, port: number): Promise<ClientHttp2Session> => {
  const session = connect(`http://127.0.0.1:${port}`).on("error", ignore)
  world.onStop(() => session.destroy())
  await openCall(session, "Heartbeat").end(grpcMessage()).toArray()
  return session
}

export const unreadReceives: Cause = async (world) => {
  // A new group begins at the end of a queue of more than 256 MiB.
  const { areStored, topic } = await sendFlood(world, {}, {}, 1 / 4)
  const sessions = await Promise.all(world.rocketMqPorts.flatMap((port) => range(60).map(() => grpcSession(world, port))))
  const [batchOf1024, invisibleForAMinute] = [Buffer.of(32, 128, 8), field(5, Buffer.of(8, 60))]
  const calls = range(5 * sessions.length).map((at) => {
    const [group, queue] = [field(1, field(2, topic + at)), field(2, field(1, field(2, topic)))]
    const request = grpcMessage(group, queue, batchOf1024, invisibleForAMinute)
    return openCall(sessions[at % sessions.length], "ReceiveMessage").end(request)
  })
  await Promise.all(calls.map((call) => new Promise((resolve) => call.once("response", resolve).once("close", resolve))))
  await world.until(() => calls.some((call) => call.readableLength > 1000), "messages are received")
  return async () => {
    await destroying(sessions)()
    await areStored()
    // The groups keep a record of each unacknowledged message, also after its invisible time.
    await world.admin("DELETE", `topics/${topic}`)
  }
}

/** About what a broker needs for an HTTP/2 stream beside its data. */
const streamBytes = 3000

export const unfinishedGrpcCalls: Cause = async (world) => {
  const sessions = await Promise.all(range(100).map(() => grpcSession(world, world.rocketMqPorts[0])))
  const beginning = grpcMessage(Buffer.alloc(world.messageBytes)).subarray(0, -1)
  const padding = "x".repeat(3000)
  const headers = Object.fromEntries(range(10).map((at) => [`x-padding-${at}`, padding]))
  const stall = (bytes: Buffer, more: Record<string, string>) =>
    world.repeat(50, 100_000, async (at) => {
      await new Promise((resolve) => openCall(sessions[at % 100], "SendMessage", more).write(bytes, resolve))
      return bytes.length + Object.values(more).join("").length + streamBytes
    })
  await stall(beginning.subarray(0, 1), headers)
  await stall(beginning, {})
  await world.hasReadInput()
  return destroying(sessions)
}
