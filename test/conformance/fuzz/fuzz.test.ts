/**
 * Seeded fuzzing of the HTTP APIs, rules, RocketMQ and AMQP 1.0. No input may crash the broker, fail inside it, fill its memory, or keep its
 * main thread from serving other clients. MQTT, Kafka and AMQP 0-9-1 have fuzz tests beside their other tests.
 */
import { once } from "node:events"
import { connect as connectHttp2 } from "node:http2"
import { connect } from "node:net"
import { SeededRandom } from "@effectmq/testing/world/SeededRandom"
import { afterAll, beforeAll, describe, expect, it } from "vitest"
import { frameOf } from "../../clients/rocketmq/RemotingClient.js"
import { BrokerProcess, freePort } from "../../support/BrokerProcess.js"
import { sized } from "../../support/Full.js"
import { Stretches, stallMs } from "../../support/Stretches.mjs"
import { Wire } from "../amqp10/Wire.js"
import { amqp10Frames } from "./amqp10Frames.js"
import { adminRequests, type HttpRequest, rabbitRequests, registryRequests, ruleRequests } from "./httpRequests.js"
import { times } from "./Oddities.js"
import { grpcRequest, remotingFrames } from "./rocketMqRequests.js"

const seeds = times(Number(process.env.EFFECTMQ_FUZZ_SEEDS ?? sized({ test: 1, full: 10 })), (at) => at + 1)
const ignore = () => undefined

const stretches = new Stretches()
const ports = { registry: 0, rabbit: 0, rocketMq: 0 }
let broker: BrokerProcess

const startBroker = async () => {
  Object.assign(ports, { registry: await freePort(), rabbit: await freePort(), rocketMq: await freePort() })
  broker = await BrokerProcess.start({
    hasAllProtocols: true,
    settings: {
      "registry.http.port": ports.registry,
      "amqp.http.port": ports.rabbit,
      "amqp.queues.durability": "os",
      "rocketmq.enabled": true,
      "rocketmq.tcp.port": ports.rocketMq
    },
    environment: { NODE_OPTIONS: `--max-old-space-size=256 ${stretches.nodeFlag}` }
  })
}
afterAll(() => stretches.remove())

/** Sends the inputs one by one. Each answers a short description of its outcome. Returns the distinct outcomes. */
const fuzz = async <A>(inputs: ReadonlyArray<A>, send: (input: A) => Promise<string>, describe: (input: A) => string) => {
  const outcomes = new Set<string>()
  const problems: Array<string> = []
  stretches.takeLongestMs()
  for (const [at, input] of inputs.entries()) {
    broker.output = ""
    const outcome = await send(input)
    outcomes.add(outcome)
    expect(broker.isRunning, `${describe(input)}\n${broker.output}`).toBe(true)
    const longestMs = stretches.takeLongestMs()
    const failure = /^.*("level":"error"|client failed|^\s+at ).*/m.exec(broker.output)?.[0].slice(0, 600)
    const problem = failure ?? (longestMs > stallMs ? `a stall of ${longestMs} ms` : outcome === "500" ? "status 500" : undefined)
    if (problem !== undefined) problems.push(`${problem} at input ${at}: ${describe(input)}`)
  }
  expect(problems).toEqual([])
  expect(broker.residentBytes()).toBeLessThan(768 * 1024 * 1024)
  return [...outcomes]
}

const fuzzHttp = (port: number, requests: ReadonlyArray<HttpRequest>) =>
  fuzz(
    requests,
    ({ body, method, path }) =>
      fetch(`http://127.0.0.1:${port}${path}`, { method, body: body ?? null })
        .then(
          async (response) => (await response.arrayBuffer().catch(ignore)) && String(response.status),
          // The broker closes the connection while a body that is too large is still being sent.
          ignore
        )
        .then((status) => status ?? "closed"),
    ({ body = "", method, path }) => `${method} ${path.slice(0, 120)} ${body.replace(/(.{1,40}?)\1{5,}/g, "$1...").slice(0, 300)}`
  )

const hexOf = (bytes: Buffer): string => `${bytes.length} bytes, ${bytes.toString("hex", 0, 100)}`

describe.each(seeds)("seed %i", (seed) => {
  // The last test may change rights and add users, so each seed has a new broker.
  beforeAll(startBroker)
  afterAll(() => broker?.remove())
  const random = (stream: number) => new SeededRandom(seed, stream)

  it("RocketMQ's remoting protocol", async () => {
    const source = random(1)
    const last = frameOf({ code: 106, opaque: 77 })
    const send = async (frames: Buffer) => {
      const socket = connect(ports.rocketMq, "127.0.0.1").on("error", ignore)
      socket.write(Buffer.concat([frames, last]))
      let answers = ""
      socket.on("data", (chunk) => (answers += chunk.toString("latin1")).includes('"opaque":77') && socket.destroy())
      await new Promise((resolve) => socket.on("close", resolve))
      return /"code":(\d+),"flag":1,"opaque":1,/.exec(answers)?.[1] ?? "none"
    }
    const inputs = times(200, () => remotingFrames(source))
    expect(await fuzz(inputs, send, (bytes) => bytes.toString("latin1", 8, 30))).toEqual(expect.arrayContaining(["0", "none"]))
  })

  it("RocketMQ's gRPC protocol", async () => {
    const source = random(2)
    const send = async ([method, bytes]: readonly [string, Buffer]) => {
      const session = connectHttp2(`http://127.0.0.1:${ports.rocketMq}`).on("error", ignore)
      const path = `/apache.rocketmq.v2.MessagingService/${method}`
      const call = session.request({ ":method": "POST", ":path": path, "x-mq-client-id": "c", "grpc-timeout": "100m" })
      call.on("error", ignore).end(bytes)
      const answer = Buffer.concat(await call.toArray().catch(() => []))
      session.destroy()
      // The status code 20000 as a varint.
      return answer.includes(Buffer.from("08a09c01", "hex")) ? "ok" : "refused"
    }
    const inputs = times(120, () => grpcRequest(source))
    expect((await fuzz(inputs, send, ([method, bytes]) => `${method}, ${hexOf(bytes)}`)).sort()).toEqual(["ok", "refused"])
  })

  it("AMQP 1.0", async () => {
    const source = random(3)
    const send = async (frames: Buffer) => {
      const wire = await Wire.open(broker.amqpPort)
      wire.socket.end(frames)
      await once(wire.socket, "close").catch(ignore)
      return String(wire.inbox.find(({ name }) => name === "close")?.fields.error?.condition ?? "closed")
    }
    const inputs = times(80, () => amqp10Frames(source))
    expect(await fuzz(inputs, send, hexOf)).toEqual(expect.arrayContaining(["closed", "amqp:decode-error"]))
  })

  it("the functions of rules", { timeout: 300_000 }, async () => {
    expect(await fuzzHttp(broker.adminPort, ruleRequests(random(4), sized({ test: 0.3, full: 1 })))).toContain("200")
  })

  it("the schema registry", async () => {
    const source = random(5)
    const requests = times(5, () => registryRequests(source)).flat()
    expect(await fuzzHttp(ports.registry, requests)).toEqual(expect.arrayContaining(["200", "404", "422"]))
  })

  it("RabbitMQ's management API", async () => {
    expect(await fuzzHttp(ports.rabbit, rabbitRequests(random(6)))).toEqual(expect.arrayContaining(["200", "201", "400"]))
  })

  it("the admin API", async () => {
    const document = await (await fetch(`${broker.adminUrl}/api/v1/openapi.json`)).json()
    const requests = adminRequests(random(7), document)
    expect(await fuzzHttp(broker.adminPort, requests)).toEqual(expect.arrayContaining(["200", "400", "404"]))
  })
})
