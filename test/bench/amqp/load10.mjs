/**
 * The load generator for AMQP 1.0, as `load.mjs` is for 0.9.1: durable messages, each accepted by the broker and by its consumer.
 */
import { Connection } from "./Connection.mjs"
import { queueDeclare } from "./frames.mjs"
import { openReceiver, Sender } from "./links10.mjs"

const { bodyBytes, durationMs, pairs, port, underWayMax, warmUpMs, window } = JSON.parse(process.argv[2])
const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms))
const chunkCount = 50

const consume = (address) => {
  const consumer = { received: 0 }
  openReceiver(port, address, window, (count) => {
    consumer.received += count
  })
  return consumer
}

const publish = (address, consumer) => {
  const room = () => Math.min(sender.room, Math.min(sender.confirmed + window, consumer.received + underWayMax) - sender.sent)
  const pump = () => {
    while (room() >= chunkCount && !sender.socket.writableNeedDrain) sender.send(chunkCount)
  }
  const sender = new Sender(port, address, Buffer.alloc(bodyBytes, "x"), pump)
  setInterval(pump, 1)
}

const consumers = []
const declarer = await Connection.open(port)
for (let index = 0; index < pairs; index++) {
  await declarer.ask(queueDeclare(`bench-${index}`, true, {}))
  consumers.push(consume(`/queues/bench-${index}`))
  publish(`/queues/bench-${index}`, consumers[index])
}
const received = () => consumers.reduce((sum, consumer) => sum + consumer.received, 0)
await sleep(warmUpMs)
const [from, receivedFrom] = [performance.now(), received()]
process.stderr.write("measuring\n")
await sleep(durationMs)
const value = (1000 * (received() - receivedFrom)) / (performance.now() - from)
process.stderr.write("measured\n")
process.stdout.write(`${JSON.stringify({ value })}\n`, () => process.exit(0))
