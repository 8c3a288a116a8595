/**
 * What tests of rules and connectors share: the admin API, clients that are closed with the suite, and a server for webhooks.
 */
import { once } from "node:events"
import { createServer, type IncomingHttpHeaders } from "node:http"
import type { AddressInfo } from "node:net"
import type { JobStatus } from "@effectmq/schemas/admin/Rules"
import amqp from "amqplib"
import { Kafka, logLevel, Partitioners, type ProducerConfig } from "kafkajs"
import mqtt, { type IClientOptions } from "mqtt"
import { expect, onTestFinished } from "vitest"
import type { BrokerProcess } from "./BrokerProcess.js"
import { until } from "./Until.js"

/** Repeats a request of the admin API with the consent to a loss, if the broker asks for it. */
export const consenting = async <A extends { readonly body?: { readonly error?: unknown } }>(
  path: string,
  send: (path: string) => Promise<A>
): Promise<A> => {
  const first = await send(path)
  return first.body?.error === "ConsentRequired" ? send(`${path}${path.includes("?") ? "&" : "?"}loss=accept`) : first
}

export const adminOf = (broker: Pick<BrokerProcess, "adminUrl">) => {
  const ask = async (method: string, path: string, body?: unknown) => {
    const answer = await fetch(`${broker.adminUrl}/api/v1/${path}`, {
      method,
      ...(body !== undefined && { body: JSON.stringify(body), headers: { "content-type": "application/json" } })
    })
    const text = await answer.text()
    return { status: answer.status, text, body: text === "" ? undefined : JSON.parse(text) }
  }
  const call = async (method: string, path: string, body?: unknown) => {
    const answer = await consenting(path, (asked) => ask(method, asked, body))
    if (answer.status >= 300) throw new Error(`${method} ${path}: ${answer.status} ${answer.text}`)
    return answer.body
  }
  return {
    ask,
    call,
    put: (path: string, body: unknown = {}) => call("PUT", path, body),
    /** Waits until the status of `rules/<name>` or `connectors/<name>` is so. */
    status: async (path: string, holds: (status: JobStatus) => boolean, limitMs?: number): Promise<JobStatus> => {
      let status: JobStatus | undefined
      const isSo = async () => {
        status = (await ask("GET", path)).body?.status
        return status !== undefined && holds(status)
      }
      await until(isSo, () => `${path} is ${holds}; it is ${JSON.stringify(status)}`, limitMs)
      return status as JobStatus
    },
    /**
     * Waits until all the given counters have these values at once. Counters advance in no fixed order: a message counts as sent when its
     * destination confirms it, and a consumer of that destination may have received and rejected it by then.
     */
    countersReach: async (path: string, counters: Partial<Omit<JobStatus, "problem" | "errors">>): Promise<void> => {
      await expect.poll(async () => (await ask("GET", path)).body?.status, { message: path }).toMatchObject(counters)
    },
    /** The payloads of a topic, partition by partition. */
    records: async (topic: string): Promise<Array<string>> => {
      const payloads: Array<string> = []
      for (const { endOffset, partition } of await call("GET", `topics/${topic}/partitions`)) {
        for (let from = 0; from < endOffset;) {
          const { nextOffset, records } = await call(
            "GET",
            `topics/${topic}/records?partition=${partition}&from=${from}&limit=1000`
          )
          for (const { payloadBase64 } of records) payloads.push(Buffer.from(payloadBase64 ?? "", "base64").toString())
          from = nextOffset > from ? nextOffset : endOffset
        }
      }
      return payloads
    }
  }
}

/** `got`: topic and payload of each message to `filters`. */
export const mqttAt = async (port: number, options: IClientOptions = {}, ...filters: Array<string>) => {
  const client = mqtt.connect({ host: "127.0.0.1", port, protocolVersion: 5, reconnectPeriod: 0, ...options })
  onTestFinished(() => void client.end(true))
  const got: Array<string> = []
  client.on("error", () => undefined).on("message", (topic, payload) => got.push(`${topic} ${payload}`))
  // The listener comes first: a session's backlog may arrive in the chunk of the CONNACK.
  await new Promise((resolve, reject) => {
    client.once("connect", resolve).once("error", reject)
    client.once("close", () => reject(new Error("the connection ended before its CONNACK")))
  })
  if (filters.length > 0) await client.subscribeAsync(filters, { qos: 1 })
  const send = (topic: string, payload: unknown) =>
    client.publishAsync(topic, typeof payload === "string" ? payload : JSON.stringify(payload), { qos: 1 })
  return { client, got, send }
}

export const amqpAt = async (port: number, login = "") => {
  const connection = (await amqp.connect(`amqp://${login}127.0.0.1:${port}`)).on("error", () => undefined)
  onTestFinished(() => connection.close().catch(() => undefined))
  const channel = await connection.createConfirmChannel()
  /** Declares the queue; its messages gather in the answer. */
  const consume = async (queue: string) => {
    const got: Array<amqp.ConsumeMessage> = []
    await channel.assertQueue(queue)
    await channel.consume(queue, (message) => message && got.push(message), { noAck: true })
    return got
  }
  return { channel, consume }
}

export const kafkaAt = (port: number) => new Kafka({ brokers: [`127.0.0.1:${port}`], logLevel: logLevel.NOTHING })

export const producerAt = async (port: number, config: ProducerConfig = {}) => {
  const producer = kafkaAt(port).producer({ createPartitioner: Partitioners.DefaultPartitioner, ...config })
  await producer.connect()
  onTestFinished(() => producer.disconnect())
  return producer
}

export const reaches = (items: ReadonlyArray<unknown>, count: number, limitMs?: number) =>
  until(
    () => items.length >= count,
    () => `${count} items; there are ${items.length}`,
    limitMs
  )

export interface Request {
  readonly method: string
  readonly url: string
  readonly headers: IncomingHttpHeaders
  readonly body: string
}

/** `taken`: the requests that it answered with 200. */
export const webhookServer = async (
  statusOf: (request: Request) => number | readonly [status: number, text: string] = () => 200,
  beforeAnswer?: () => Promise<unknown>
) => {
  const taken: Array<Request> = []
  const server = createServer((request, response) => {
    const chunks: Array<Buffer> = []
    request.on("data", (chunk) => chunks.push(chunk))
    request.on("end", async () => {
      const seen = {
        method: request.method ?? "",
        url: request.url ?? "",
        headers: request.headers,
        body: String(Buffer.concat(chunks))
      }
      const answer = statusOf(seen)
      const [status, text] = typeof answer === "number" ? [answer] : answer
      if (status === 200) taken.push(seen)
      await beforeAnswer?.()
      response.writeHead(status, { location: "/elsewhere" }).end(text)
    })
  })
  await once(server.listen(0, "127.0.0.1"), "listening")
  onTestFinished(() => server.close().closeAllConnections())
  return { host: `127.0.0.1:${(server.address() as AddressInfo).port}`, taken }
}
