/**
 * Messages delivered per second at saturation.
 *
 * Publisher i sends to topic i modulo `topics`; each topic is one group, except where `shared` puts all in one. What counts is
 * what subscribers received between two moments after a warm-up.
 *
 * With `devices`, each publisher is a gateway of MQTT 5. It sends messages with properties to so many topics below its own in turn, and its
 * subscriber has a wildcard.
 */
import { ChunkDelays } from "./ChunkDelays.mjs"
import { Consumer } from "./Consumer.mjs"
import { Group, Publisher } from "./Publisher.mjs"
import * as packets from "./packets.mjs"

const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms))
const topicOf = (index) => `bench/${String(index).padStart(4, "0")}`
const deviceOf = (index) => `device-${String(index).padStart(6, "0")}`

export const throughput = async (options, { openAll, open, openPublisher }) => {
  const { publishers, subscribers, topics, qos, window, payloadBytes, shared, persistent, groupWindow, chunkMessagesMax } =
    options
  const { devices, ringPacketsMax } = options
  const { version, properties } = devices === undefined ? { version: 4 } : { version: 5, properties: packets.gatewayProperties }
  const below = (index, device) =>
    devices === undefined ? topicOf(index % topics) : `${topicOf(index % topics)}/${device}/telemetry`
  const topicsOf = (index) => Array.from({ length: devices ?? 1 }, (_, device) => below(index, deviceOf(device)))
  const payload = Buffer.alloc(payloadBytes, "x")
  const [firstTopic] = topicsOf(0)
  const size = packets.publish(firstTopic, payload, qos, 1, properties).length
  const groups = Array.from({ length: shared ? 1 : topics }, () => new Group(groupWindow, shared ? 1 : subscribers / topics))
  const groupOf = (index) => groups[shared ? 0 : index % topics]
  const delays = options.hasDelays ? new ChunkDelays() : undefined
  groups[0].delays = delays

  const consumers = await openAll(subscribers, async (index) => {
    const client = await open(`${options.run}-s${index}`, { clean: !persistent, version })
    await client.subscribe(shared ? "$share/bench/bench/+" : below(index, "+"), qos, version)
    return new Consumer(client, groupOf(index), { topic: firstTopic, size, qos })
  })
  const senders = await openAll(publishers, async (index) => {
    const client = await openPublisher(`${options.run}-p${index}`, { version })
    const publisher = new Publisher(client, groupOf(index), {
      topics: topicsOf(index),
      properties,
      payload,
      qos,
      window,
      chunkMessagesMax,
      ringPacketsMax
    })
    groupOf(index).publishers.push(publisher)
    return publisher
  })

  const closed = () => [...senders, ...consumers].filter((one) => one.client.closed).length
  const received = () => groups.reduce((sum, group) => sum + group.received, 0)
  const stalled = setInterval(() => {
    for (const group of groups) group.checkStalled()
  }, 500)
  for (const sender of senders) sender.pump()
  await sleep(options.warmUpMs)

  const cpuFrom = process.cpuUsage()
  const from = performance.now()
  const receivedFrom = received()
  delays?.takeP99()
  process.stderr.write("measuring\n")
  await sleep(options.durationMs)
  const seconds = (performance.now() - from) / 1000
  const count = received() - receivedFrom
  const cpu = process.cpuUsage(cpuFrom)
  process.stderr.write("measured\n")
  const p99 = delays && { "p99 in ms": delays.takeP99() }

  clearInterval(stalled)
  for (const group of groups) group.stopped = true
  const expected = () => groups.reduce((sum, group) => sum + group.sent * group.copies, 0)
  for (let i = 0; i < 40 && received() < expected(); i++) await sleep(50)
  return {
    value: count / seconds,
    ...p99,
    missing: Math.round(expected() - received()),
    closed: closed(),
    generatorCpu: (cpu.user + cpu.system) / 1e6 / seconds
  }
}
