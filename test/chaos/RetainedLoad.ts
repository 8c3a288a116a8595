/**
 * An MQTT client that keeps publishing, replacing and removing retained messages through whichever node answers, until the test ends.
 *
 * Step n publishes the topic of device n. Step 2n removes that message, replaces it or leaves it alone, so each change meets a message from an earlier phase of the test.
 */
import { setTimeout as pause } from "node:timers/promises"
import { connect, connectAsync, type MqttClient } from "mqtt"
import { expect, onTestFinished } from "vitest"
import type { BrokerProcess } from "../support/BrokerProcess.js"
import { until } from "../support/Until.js"

const waitMsMax = 60_000
const lastTopic = "retained-load/last"

export class RetainedLoad {
  private readonly payloadsByTopic = new Map<string, string>()
  private readonly client: MqttClient
  private readonly writer: Promise<void>
  private steps = 0
  private isWriting = true
  private lastError = ""

  /** `nodes`: those that a load balancer would offer now. */
  constructor(private readonly nodes: () => ReadonlyArray<BrokerProcess>) {
    let turn = 0
    const nextPort = () => nodes()[turn++ % nodes().length]?.port ?? 0
    const again = { reconnectPeriod: 100, reconnectOnConnackError: true, connectTimeout: 4000, keepalive: 3 }
    const client = connect({ host: "127.0.0.1", port: nextPort(), protocolVersion: 5, ...again })
    client.on("error", () => {}).on("reconnect", () => Object.assign(client.options, { port: nextPort() }))
    onTestFinished(() => client.endAsync(true))
    this.client = client
    this.writer = this.write()
  }

  /** Waits until further changes are acknowledged. */
  async progress(): Promise<void> {
    const wanted = this.steps + 30
    await until(
      () => this.steps >= wanted,
      () => `retained publishes go on (${this.lastError})`,
      waitMsMax
    )
  }

  /** Stops writing. Every node must serve exactly the acknowledged messages, and one shard group must store each of them. */
  async verify(): Promise<void> {
    await this.progress()
    this.isWriting = false
    await this.writer
    await this.retain(lastTopic, "last")
    const expected = Object.fromEntries([...this.payloadsByTopic].filter(([, payload]) => payload !== ""))
    for (const node of this.nodes()) expect(await retainedOn(node), `through port ${node.port}`).toEqual(expected)
    const count = Object.keys(expected).length
    let stored: ReadonlyArray<number> = []
    await until(
      async () => (stored = await Promise.all(this.nodes().map(storedOn))).reduce((sum, one) => sum + one) === count,
      () => `the nodes store ${count} retained messages in all, not ${stored.join(" + ")}`,
      waitMsMax
    )
  }

  private async write(): Promise<void> {
    for (; this.isWriting && !this.client.disconnecting; this.steps++) {
      await this.retain(`devices/${this.steps}/state`, "first")
      const earlier = this.steps / 2
      if (earlier % 3 === 1) await this.retain(`devices/${earlier}/state`, "")
      if (earlier % 3 === 2) await this.retain(`devices/${earlier}/state`, "second")
      await pause(20)
    }
  }

  /** Repeats the publish until it is acknowledged, so every topic has one correct value. */
  private async retain(topic: string, payload: string): Promise<void> {
    while (!this.client.disconnecting) {
      try {
        await this.client.publishAsync(topic, payload, { qos: 1, retain: true })
        return void this.payloadsByTopic.set(topic, payload)
      } catch (error) {
        this.lastError = String(error)
        await pause(100)
      }
    }
  }
}

/** Retained messages arrive in the order of the filters, so the last topic marks the end. */
const retainedOn = async ({ port }: BrokerProcess): Promise<Record<string, string>> => {
  const client = await connectAsync({ host: "127.0.0.1", port, protocolVersion: 5 })
  onTestFinished(() => client.endAsync(true))
  const payloadsByTopic: Record<string, string> = {}
  client.on("error", () => {})
  client.on("message", (topic, payload) => {
    payloadsByTopic[topic] = (payloadsByTopic[topic] ?? "") + String(payload)
  })
  await client.subscribeAsync(["devices/#", lastTopic])
  await until(() => lastTopic in payloadsByTopic, `the retained messages through port ${port}`, waitMsMax)
  return payloadsByTopic
}

const storedOn = async ({ adminUrl }: BrokerProcess): Promise<number> => {
  const metrics = await (await fetch(`${adminUrl}/metrics`)).text()
  return Number(/^effectmq_messaging_retained_messages\S* (\d+)/m.exec(metrics)?.[1])
}
