/**
 * `npm run bench -- threads [--cases a,b] [--runs n]`: the processor time of the broker's main thread, and of all its threads, with and
 * without socket threads. The broker decides by itself, so the run without threads gets a memory budget that is too small for one.
 */
import { once } from "node:events"
import { readFileSync } from "node:fs"
import { connect, createSecureContext } from "node:tls"
import { dial } from "./dial.mjs"
import * as packets from "./packets.mjs"
import { startEffectmq } from "./peers.mjs"
import { cpuMicroseconds } from "./processes.mjs"
import { keyExchange } from "./RawClient.mjs"
import { median } from "./report.mjs"
import { pooled, range } from "./scale/tasks.mjs"

const mebibyte = 1024 * 1024
const [smallBytes, largeBytes] = [700 * mebibyte, 4096 * mebibyte]
const [pairCount, messagesEach] = [400, 25]
const [connectCount, connectsAtOnce] = [500, 100]
const warmUpRuns = 2

const secureContext = createSecureContext({ ecdhCurve: keyExchange })
let lastClient = 0

const ask = (socket, bytes) => {
  socket.write(bytes)
  return once(socket, "data")
}

const logIn = async (port, isTls) => {
  const socket = isTls ? connect({ port, host: "127.0.0.1", rejectUnauthorized: false, secureContext }).setNoDelay() : dial(port)
  const [connack] = await ask(socket, packets.connect(`device-${lastClient++}`))
  if (connack[3] !== 0) throw new Error(`a CONNECT was refused with ${connack[3]}`)
  return socket
}

/** The next message leaves once the publisher has its PUBACK and the subscriber has the message. */
const makePair = async (port, isTls, index, sockets) => {
  const [publisher, subscriber] = [await logIn(port, isTls), await logIn(port, isTls)]
  sockets.push(publisher, subscriber)
  const topic = `devices/${index}`
  await ask(subscriber, packets.subscribe([topic], 1))
  const message = packets.publish(topic, Buffer.alloc(100), 1)
  const idAt = packets.packetIdOffset(message.length, topic)
  let [answersLeft, done] = [0, () => {}]
  const onAnswer = () => {
    if (--answersLeft === 0) done()
    else if (answersLeft % 2 === 0) publisher.write(message)
  }
  publisher.on("data", onAnswer)
  subscriber.on("data", (bytes) => {
    subscriber.write(Buffer.of(0x40, 2, bytes[idAt], bytes[idAt + 1]))
    onAnswer()
  })
  return () =>
    new Promise((resolve) => {
      answersLeft = 2 * messagesEach
      done = resolve
      publisher.write(message)
    })
}

/** All clients connect before the first one sends. */
const messages = (isTls) => async (port, sockets) => {
  const pairs = await pooled(pairCount, connectsAtOnce, (index) => makePair(port, isTls, index, sockets))
  return { count: pairCount * messagesEach, run: () => Promise.all(pairs.map((send) => send())) }
}

const connects = async (port) => {
  const visit = async () => once((await logIn(port, true)).end(packets.disconnect), "close")
  return { count: connectCount, run: () => pooled(connectCount, connectsAtOnce, visit) }
}

const cases = {
  message: { title: "a message, one in flight", isTls: false, prepare: messages(false) },
  "tls-message": { title: "the same over TLS", isTls: true, prepare: messages(true) },
  "tls-connect": { title: "a TLS connect", isTls: true, prepare: connects }
}

const mainThreadMicroseconds = (pid) => Number.parseInt(readFileSync(`/proc/${pid}/task/${pid}/schedstat`, "latin1"), 10) / 1000

const measure = async ({ isTls, prepare }, memoryBytes, runs) => {
  const settings = { "node.memoryBytes": memoryBytes, "limits.connectionsPerSecond": 0, "node.warmUp": false }
  const { adminPort, pid, port, stop } = await startEffectmq({ isTls, isPinned: false, settings })
  const sockets = []
  try {
    const { count, run } = await prepare(port, sockets)
    const samples = []
    for (const _ of range(warmUpRuns + runs)) {
      const [mainFrom, totalFrom] = [mainThreadMicroseconds(pid), cpuMicroseconds(pid)]
      await run()
      samples.push([(mainThreadMicroseconds(pid) - mainFrom) / count, (cpuMicroseconds(pid) - totalFrom) / count])
    }
    const metrics = await (await fetch(`http://127.0.0.1:${adminPort}/metrics`)).text()
    const [main, total] = [0, 1].map((at) => median(samples.slice(warmUpRuns).map((sample) => sample[at])))
    return { main, total, threads: Number(/^effectmq_socket_threads\S* (\d+)/m.exec(metrics)[1]) }
  } finally {
    for (const socket of sockets) socket.destroy()
    await stop()
  }
}

export const benchThreads = async ({ chosen = Object.keys(cases), machine, runs, say }) => {
  const unknown = chosen.find((name) => !Object.hasOwn(cases, name))
  if (unknown !== undefined) {
    say(`There is no case "${unknown}". The cases are ${Object.keys(cases).join(", ")}.`)
    return 2
  }
  say(`${machine}. The figures are µs of processor time.\n`)
  say("| case | threads | main thread without | with | ratio | all threads without | with | ratio |")
  say(`|${" --- |".repeat(8)}`)
  for (const name of chosen) {
    const without = await measure(cases[name], smallBytes, runs)
    const threaded = await measure(cases[name], largeBytes, runs)
    const cells = (key) => [without[key].toFixed(1), threaded[key].toFixed(1), (threaded[key] / without[key]).toFixed(2)]
    say(`| ${[cases[name].title, threaded.threads, ...cells("main"), ...cells("total")].join(" | ")} |`)
  }
  return 0
}
