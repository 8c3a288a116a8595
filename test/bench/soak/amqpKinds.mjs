/** The objects of AMQP 0-9-1 and AMQP 1.0 clients. */
import { once } from "node:events"
import amqplib from "amqplib"
import rhea from "rhea"
import { login } from "./Site.mjs"

const body = Buffer.alloc(3000, "x")

export const connectAmqp = async ({ defer, name, node }, host = "") => {
  const options = {
    noDelay: true,
    credentials: amqplib.credentials.plain(login.username, login.password),
    clientProperties: { connection_name: name }
  }
  const connection = await amqplib.connect(`amqp://127.0.0.1:${node.amqp}/${host}`, options)
  connection.on("error", () => {})
  defer(() => connection.connection.stream.destroy(new Error("the client has ended")))
  const channel = await connection.createConfirmChannel()
  return { connection, channel: channel.on("error", () => {}) }
}

/** Passes a message through the queue of the object's name. Before an abrupt end, it stays unacknowledged. */
export const passMessage = async (channel, { isAbrupt, name }, { exchange = "", key = name, ...options } = {}) => {
  await channel.prefetch(10)
  const message = await new Promise((resolve, reject) => {
    channel
      .consume(name, resolve, { consumerTag: name })
      .then(() => channel.publish(exchange, key, body, { persistent: true, ...options }, (error) => error && reject(error)))
      .catch(reject)
  })
  if (isAbrupt) return
  channel.ack(message)
  await channel.cancel(name)
}

const client = (use) => async (life) => {
  const { channel, connection } = await connectAmqp(life)
  await use(channel, life)
  if (!life.isAbrupt) await connection.close()
}

const durableQueue = (given) =>
  client(async (channel, life) => {
    await channel.assertQueue(life.name, { durable: true, arguments: given })
    await passMessage(channel, life)
    await channel.deleteQueue(life.name)
  })

const exclusive = { durable: false, exclusive: true }

const exchange = (type, options, headers) =>
  client(async (channel, life) => {
    const { name } = life
    await channel.assertExchange(name, type, options)
    await channel.assertQueue(name, exclusive)
    await channel.bindQueue(name, name, name)
    await passMessage(channel, life, { exchange: name, headers })
    if (!options.autoDelete) await channel.deleteExchange(name)
  })

export const amqpKinds = {
  "amqp-classic-queue": durableQueue({}),
  "amqp-priority-queue": durableQueue({ "x-max-priority": 3, "x-message-ttl": 3_600_000, "x-expires": 3_600_000 }),
  "amqp-quorum-queue": durableQueue({ "x-queue-type": "quorum" }),
  "amqp-stream": durableQueue({ "x-queue-type": "stream" }),
  "amqp-temporary-exchange": exchange("fanout", { durable: false, autoDelete: true }),
  "amqp-durable-exchange": exchange("topic", { durable: true }),
  "amqp-history-exchange": exchange("x-recent-history", { durable: false }),
  "amqp-delayed-exchange": exchange("x-delayed-message", { arguments: { "x-delayed-type": "direct" } }, { "x-delay": 10 }),
  "amqp-topic-binding": client(async (channel, life) => {
    await channel.assertQueue(life.name, { durable: true, autoDelete: true })
    await channel.bindQueue(life.name, "amq.topic", `${life.name}.#`)
    await passMessage(channel, life, { exchange: "amq.topic" })
  }),
  "amqp-exchange-binding": client(async (channel, life) => {
    const { name } = life
    await channel.assertExchange(name, "fanout", { durable: true, autoDelete: true })
    await channel.bindExchange(name, "amq.direct", name)
    await channel.assertQueue(name, exclusive)
    await channel.bindQueue(name, name, "")
    await passMessage(channel, life, { exchange: "amq.direct" })
  }),
  "amqp-dead-letter": client(async (channel, life) => {
    const key = `${life.name}-source`
    await channel.assertQueue(life.name, exclusive)
    await channel.assertQueue(key, { ...exclusive, messageTtl: 1, deadLetterExchange: "", deadLetterRoutingKey: life.name })
    await passMessage(channel, life, { key })
  }),
  "amqp-direct-reply": client(async (channel, life) => {
    await channel.consume("amq.rabbitmq.reply-to", () => {}, { noAck: true })
    await channel.assertQueue(life.name, exclusive)
    await passMessage(channel, life, { replyTo: "amq.rabbitmq.reply-to" })
  }),
  "amqp-1-link": async ({ defer, isAbrupt, name, node }) => {
    const options = { host: "127.0.0.1", port: node.amqp, ...login, reconnect: false }
    const container = rhea.create_container({ id: name })
    const connection = container.on("error", () => {}).connect(options)
    connection.on("disconnected", () => {})
    defer(() => connection.socket.destroy(new Error("the client has ended")))
    const receiver = connection.open_receiver({ name, source: { dynamic: true }, autoaccept: !isAbrupt })
    await once(receiver, "receiver_open")
    const sender = connection.open_sender({ name: `${name}-out`, target: receiver.source.address })
    await once(sender, "sendable")
    sender.send({ body })
    await once(receiver, "message")
    if (isAbrupt) return
    connection.close()
    await once(connection, "connection_close")
  }
}
