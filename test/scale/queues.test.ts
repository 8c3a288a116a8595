/**
 * Long queues of AMQP: messages that wait cost no memory, whether they are to outlive the broker or not, and publishers go on while others
 * drain them.
 *
 * EFFECTMQ_SCALE_WAITING, _TRANSIENT, _DRAINED: how many messages.
 */
import { type Channel, connect } from "amqplib"
import { afterAll, beforeAll, describe, expect, it } from "vitest"
import { Connection } from "../bench/amqp/Connection.mjs"
import * as frames from "../bench/amqp/frames.mjs"
import { BrokerProcess, freePort } from "../support/BrokerProcess.js"
import { until } from "../support/Until.js"
import { figures, mebibytes, progress, size, stopwatch, watchMemory } from "./Scale.js"

const mebibyte = 1024 * 1024

/** A connection that says only what it is told to, byte by byte. */
const openFlood = async (port: number, queue: string) => {
  const connection = await Connection.open(port)
  const declare = () => connection.ask(frames.queueDeclare(queue, true))
  await declare()
  return { socket: connection.socket, declare }
}

const atOnce = 400

describe("long queues", () => {
  let broker: BrokerProcess
  let port = 0
  let url = ""

  beforeAll(async () => {
    port = await freePort()
    url = `amqp://127.0.0.1:${port}?heartbeat=0`
    broker = await BrokerProcess.start({ settings: { "log.level": "error", "amqp.tcp.port": port } })
    for (const persistent of [true, false]) await fill("warm", 50_000, 1024, persistent)
  })
  afterAll(() => broker?.remove())

  /** Publishes numbered messages as fast as the broker takes them, without confirms; then waits until it has them all. */
  const fill = async (queue: string, count: number, bodyBytes: number, persistent: boolean) => {
    const { socket, ...connection } = await openFlood(port, queue)
    const one = frames.publish("", queue, Buffer.alloc(bodyBytes), persistent)
    const numberAt = one.length - 1 - bodyBytes
    for (let number = 0; number < count;) {
      const many = Buffer.concat(Array.from({ length: Math.min(atOnce, count - number) }, () => one))
      for (let at = numberAt; at < many.length; at += one.length) many.writeUInt32BE(number++, at)
      if (!socket.write(many)) await new Promise((resolve) => socket.once("drain", resolve))
      if (number % 1_000_000 === 0) progress(`${number} messages`)
    }
    // What is asked on the same channel is answered behind them.
    await connection.declare()
    socket.destroy()
  }

  /** Takes messages and expects them in order, from `first` on, until there are so many. */
  const drain = async (channel: Channel, queue: string, count: number, first = 0) => {
    let next = first
    let wrong: number | undefined
    await channel.prefetch(1000)
    const { consumerTag } = await channel.consume(queue, (message) => {
      if (message === null) return
      const number = message.content.readUInt32BE(0)
      if (number !== next) wrong ??= number
      next = number + 1
      if (next % 100 === 0 || next === first + count) channel.ack(message, true)
    })
    await until(
      () => next >= first + count || wrong !== undefined,
      () => `${count} messages are drained; there are ${next - first}`,
      200_000
    )
    expect(wrong).toBeUndefined()
    await channel.cancel(consumerTag)
  }

  const transient = size("TRANSIENT", 1_000_000, 100_000)
  it(`${transient} transient messages of 1 KiB go to the disk where memory is short`, { timeout: 300_000 }, async () => {
    const memory = watchMemory(broker)
    const before = memory.most()
    await fill("passing", transient, 1024, false)
    const grown = memory.stop() - before
    const connection = await connect(url)
    const drained = stopwatch(broker)
    await drain(await connection.createChannel(), "passing", transient)
    await connection.close()
    expect(grown).toBeLessThan(150 * mebibyte)
    figures(`${transient} transient messages`, `at most ${mebibytes(grown)} more, drained in ${drained()}`)
  })

  const drained = size("DRAINED", 1_000_000, 50_000)
  it(`${drained} messages are drained while as many more come`, { timeout: 300_000 }, async () => {
    await fill("busy", drained, 100, true)
    const [publishing, consuming] = [await connect(url), await connect(url)]
    const channel = await publishing.createConfirmChannel()
    const published = (async () => {
      for (let number = drained; number < 2 * drained; number++) {
        const body = Buffer.alloc(100)
        body.writeUInt32BE(number)
        channel.sendToQueue("busy", body, { persistent: true })
        if (number % 500 === 0) await channel.waitForConfirms()
      }
      await channel.waitForConfirms()
    })()
    const watch = stopwatch(broker)
    await drain(await consuming.createChannel(), "busy", 2 * drained)
    await published
    expect((await channel.checkQueue("busy")).messageCount).toBe(0)
    await Promise.all([publishing.close(), consuming.close()])
    figures(`${2 * drained} messages drained, half of them new`, watch())
  })

  const waiting = size("WAITING", 10_000_000, 100_000)
  it(`${waiting} persistent messages wait on the disk, and are there again after kill -9`, { timeout: 900_000 }, async () => {
    const memory = watchMemory(broker)
    const before = broker.residentBytes()
    const filled = stopwatch(broker)
    await fill("long", waiting, 100, true)
    const took = filled()
    const most = memory.stop() - before
    await until(() => broker.residentBytes() - before < 100 * mebibyte, "memory is as before", 60_000)
    const grown = broker.residentBytes() - before
    await broker.kill9()
    const started = stopwatch(broker)
    await broker.start()
    const again = started()
    const connection = await connect(url)
    const channel = await connection.createChannel()
    // Who asks for no confirms may lose the last of them with the broker.
    expect((await channel.checkQueue("long")).messageCount).toBeGreaterThan(0.9 * waiting)
    await drain(channel, "long", 10_000)
    await connection.close()
    figures(
      `${waiting} messages wait`,
      `filled in ${took}, at most ${mebibytes(most)} more, ${mebibytes(grown)} at the end; ready again in ${again}`
    )
  })
})
