/**
 * The ways in which RocketMQ clients make a broker hold memory.
 */
import { expect } from "vitest"
import { type Answer, type Fields, frameOf, locatorOf } from "../../clients/rocketmq/RemotingClient.js"
import { type Cause, range, silentConnections, unreadResponses } from "./Cause.js"
import { storedCount } from "./kafkaCauses.js"
import type { World } from "./World.js"

const closedCode = -1

const sendFlood = async (world: World, properties: Fields, fields: Fields = {}) => {
  const [topic, client, answers] = [world.newName(), await world.rocketMq(), [] as Array<Answer>]
  await client.call(105, { topic })
  const { length } = await world.flood(async (body) => {
    const answer = await client.send(topic, body, properties, fields)
    if (answer.code !== 0) throw new Error(answer.remark)
    answers.push(answer)
  })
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

export const unfinishedFrames: Cause = (world) => {
  const beginning = frameOf({ code: 310, opaque: 1, flag: 0 }, Buffer.alloc(world.unfinishedBytes)).subarray(0, -1)
  return silentConnections(world, world.rocketMqPorts[0], () => beginning)
}
