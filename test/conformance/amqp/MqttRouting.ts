/**
 * The routing between MQTT and `amq.topic` as RabbitMQ does it: both sides are compared by their routing keys. The suite of peers runs the
 * same checks against RabbitMQ itself.
 */
import { connect, type GetMessage } from "amqplib"
import { connectAsync, type IPublishPacket } from "mqtt"
import { expect, onTestFinished } from "vitest"
import { until } from "../../support/Until.js"

export interface Ends {
  readonly amqpUrl: string
  readonly mqttUrl: string
}

const topics = [
  ...["a", "a/b", "a/b/c", "a.b", "a.b/c", "a/b.c", "a.b.c", "a/b/c/d", "a//c", "/a", "a/", "a./c", "a/*/c", "ü/ä.ö", "a b/c"],
  ...["spBv1.0/mill/DDATA/pump", "hosts/10.0.0.1/load"]
]
const filters = [
  ...topics.filter((topic) => !topic.includes("*")),
  "#",
  "+",
  "+/+",
  "a/#",
  "a/+",
  "a/+/c",
  "a.b/#",
  "a.b/+",
  "+/b.c",
  "+/+/+",
  "spBv1.0/+/DDATA/#"
]

const keyOf = (text: string): string => text.replaceAll("/", ".").replaceAll("+", "*")
const keys = [...new Set(topics.map(keyOf))]
const bindingKeys = [...new Set(filters.map(keyOf)), "#.c", "a.#.c", "#.b.#", "hosts.*.*.*.*.load", "a/b"]

const matchesWords = ([first, ...rest]: ReadonlyArray<string>, words: ReadonlyArray<string>): boolean => {
  if (first === undefined) return words.length === 0
  if (first === "#") return [...words, ""].some((_, at) => matchesWords(rest, words.slice(at)))
  return words.length > 0 && (first === "*" || first === words[0]) && matchesWords(rest, words.slice(1))
}
const matches = (bindingKey: string, key: string): boolean => matchesWords(bindingKey.split("."), key.split("."))

const amqpAt = async ({ amqpUrl }: Ends) => {
  const connection = await connect(amqpUrl, { noDelay: true })
  onTestFinished(() => connection.close())
  const channel = await connection.createConfirmChannel()
  const bound = async (bindingKey: string) => {
    const { queue } = await channel.assertQueue("", { exclusive: true })
    await channel.bindQueue(queue, "amq.topic", bindingKey)
    return queue
  }
  const publish = (key: string, text: string, headers = {}) => {
    channel.publish("amq.topic", key, Buffer.from(text), { persistent: true, headers })
    return channel.waitForConfirms()
  }
  /** Takes messages until one has this text, and returns them with that one. */
  const takeUntil = async (queue: string, text: string) => {
    const taken: Array<GetMessage> = []
    await until(async () => {
      for (let one = await channel.get(queue, { noAck: true }); one; one = await channel.get(queue, { noAck: true }))
        taken.push(one)
      return taken.some(({ content }) => String(content) === text)
    }, `${text} is in the queue`)
    return taken
  }
  return { channel, bound, publish, takeUntil }
}

const mqttAt = async ({ mqttUrl }: Ends) => {
  const client = await connectAsync(mqttUrl, { protocolVersion: 5, reconnectPeriod: 0 })
  onTestFinished(() => client.endAsync(true))
  const heard: Array<IPublishPacket> = []
  client.on("message", (_topic, _payload, packet) => heard.push(packet))
  const waitFor = async (text: string) => {
    await until(() => heard.some(({ payload }) => String(payload) === text), `${text} has arrived`)
    return heard.find(({ payload }) => String(payload) === text)
  }
  return { client, heard, waitFor }
}

export const mqttRouting: Readonly<Record<string, (ends: Ends) => Promise<void>>> = {
  "an MQTT message reaches each binding that matches its routing key, once": async (ends) => {
    const [amqp, { client }] = [await amqpAt(ends), await mqttAt(ends)]
    // One binding at a time, because a wider one would attract the messages for all.
    for (const bindingKey of bindingKeys) {
      const queue = await amqp.bound(bindingKey)
      await amqp.channel.bindQueue(queue, "amq.topic", "end")
      await Promise.all(topics.map((topic) => client.publishAsync(topic, topic, { qos: 1 })))
      await client.publishAsync("end", "end", { qos: 1 })
      const taken = (await amqp.takeUntil(queue, "end")).map(({ content, fields }) => `${content} as ${fields.routingKey}`)
      const wanted = [...topics.filter((topic) => matches(bindingKey, keyOf(topic))), "end"]
      expect(taken.sort(), bindingKey).toEqual(wanted.map((topic) => `${topic} as ${keyOf(topic)}`).sort())
      await amqp.channel.deleteQueue(queue)
    }
  },

  "an AMQP message reaches each filter that matches its routing key, once": async (ends) => {
    const [amqp, { client, heard, waitFor }] = [await amqpAt(ends), await mqttAt(ends)]
    await client.subscribeAsync("end", { qos: 1 })
    for (const filter of filters) {
      await client.subscribeAsync(filter, { qos: 1 })
      await Promise.all(keys.map((key) => amqp.publish(key, key)))
      await amqp.publish("end", `end of ${filter}`)
      await waitFor(`end of ${filter}`)
      await client.unsubscribeAsync(filter)
      const texts = heard.splice(0).flatMap(({ payload, topic }) => (topic === "end" ? [] : `${payload} as ${keyOf(topic)}`))
      const wanted = keys.filter((key) => matches(keyOf(filter), key))
      expect(texts.sort(), filter).toEqual(wanted.map((key) => `${key} as ${key}`).sort())
    }
  },

  "an AMQP message reaches each client once, although the clients spell its routing key in several ways": async (ends) => {
    const amqp = await amqpAt(ends)
    const subscribed = async (filter: string) => {
      const mqtt = await mqttAt(ends)
      await mqtt.client.subscribeAsync([filter, "end"], { qos: 1 })
      return mqtt
    }
    const clients = await Promise.all(["#", "x/#", "x/y/z", "x.y/z", "x/y.z", "+/y.z"].map(subscribed))
    await amqp.publish("x.y.z", "once")
    await amqp.publish("end", "end")
    for (const { heard, waitFor } of clients) {
      await waitFor("end")
      expect(heard.map(({ payload }) => String(payload))).toEqual(["once", "end"])
    }
  },

  "an AMQP service replies to an MQTT client": async (ends) => {
    const [amqp, { client, waitFor }] = [await amqpAt(ends), await mqttAt(ends)]
    const queue = await amqp.bound("api.v1.2.ask")
    for (const responseTopic of ["replies/plain", "replies/10.0.0.1/v1.2"]) {
      await client.subscribeAsync(responseTopic, { qos: 1 })
      await client.publishAsync("api/v1.2/ask", "question", { qos: 1, properties: { responseTopic } })
      const [request] = await amqp.takeUntil(queue, "question")
      const key = request.properties.headers?.["x-reply-to-topic"]
      expect(key).toBe(keyOf(responseTopic))
      await amqp.publish(key, `answer to ${responseTopic}`)
      await waitFor(`answer to ${responseTopic}`)
    }
  },

  "an MQTT client replies to an AMQP service": async (ends) => {
    const [amqp, { client, waitFor }] = [await amqpAt(ends), await mqttAt(ends)]
    const queue = await amqp.bound("replies.v1.2.*")
    await client.subscribeAsync("spBv1.0/mill/DCMD/+", { qos: 1 })
    await amqp.publish("spBv1.0.mill.DCMD.pump", "question", { "x-reply-to-topic": "replies.v1.2.mine" })
    const responseTopic = (await waitFor("question"))?.properties?.responseTopic
    expect(responseTopic).toBe("replies/v1/2/mine")
    await client.publishAsync(responseTopic ?? "", "answer", { qos: 1 })
    await amqp.takeUntil(queue, "answer")
  }
}
