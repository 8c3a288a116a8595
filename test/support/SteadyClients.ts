/**
 * MQTT.js clients that publish to each other without waiting for acknowledgements, and note everything that would reveal a planned move.
 */
import mqtt, { type IClientOptions, type MqttClient } from "mqtt"

const levels = [0, 1, 2] as const

export class SteadyClients {
  readonly problems: Array<string> = []
  /** Each client has sent this many messages at each QoS. */
  sentCount = 0
  longestWaitMs = 0
  readonly clients: Array<MqttClient> = []
  private readonly shared = new Set<string>()
  private missingCount = 0

  /** Adds a clean and a persistent client for each version. The persistent sessions are created on the node of `homeUrl`. */
  async add(url: string, homeUrl = url, options: IClientOptions = {}): Promise<void> {
    for (const protocolVersion of [4, 5] as const) {
      const aliases = { autoAssignTopicAlias: protocolVersion === 5 }
      await this.connect(url, { clientId: `steady${this.clients.length}`, protocolVersion, ...aliases, ...options })
      const properties = { sessionExpiryInterval: 3600 }
      const persistent = { clientId: `steady${this.clients.length}`, protocolVersion, clean: false, properties }
      await (await mqtt.connectAsync(homeUrl, { ...persistent })).endAsync()
      await this.connect(url, { ...persistent, ...options })
    }
  }

  /** Every message is acknowledged, and has reached all its subscribers. */
  get isComplete(): boolean {
    return this.missingCount === 0
  }

  /** Does nothing while many messages are under way, so that a slow machine is not overloaded. */
  publish(): void {
    if (this.missingCount > 15 * this.clients.length ** 2) return
    const payload = `${this.sentCount++} ${Date.now()}`
    const send = (client: MqttClient, topic: string, qos: 0 | 1 | 2, receivers: number) => {
      this.missingCount += receivers + 1
      client.publish(topic, payload, { qos }, (error) => {
        this.missingCount--
        if (error) this.problems.push(`${topic}: ${error.message}`)
      })
    }
    for (const [index, client] of this.clients.entries()) {
      for (const qos of levels) send(client, `steady/${index}/${qos}`, qos, this.clients.length)
      send(client, `work/${index}`, 1, 1)
    }
  }

  async end(): Promise<void> {
    await Promise.all(this.clients.map((client) => client.endAsync(true)))
  }

  private async connect(url: string, options: IClientOptions): Promise<void> {
    const { clientId } = options
    const will = { topic: `wills/${clientId}`, payload: Buffer.from("gone"), qos: 1 } as const
    const client = await mqtt.connectAsync(url, { ...options, will })
    const note = (problem: string) => void this.problems.push(`${clientId} after ${this.sentCount}: ${problem}`)
    const nextByTopic = new Map<string, number>()
    this.clients.push(client)
    client.on("close", () => client.disconnecting || note("closed"))
    client.on("disconnect", ({ properties }) => note(`DISCONNECT ${properties?.reasonString}`))
    client.on("error", ({ message }) => note(message))
    client.on("message", (topic, payload) => {
      if (topic.startsWith("wills/")) return note(topic)
      const [number, sentAtMs] = String(payload).split(" ").map(Number)
      this.missingCount--
      this.longestWaitMs = Math.max(this.longestWaitMs, Date.now() - sentAtMs)
      if (topic.startsWith("work/")) {
        if (this.shared.has(`${topic} ${number}`)) note(`${topic} ${number} came twice`)
        return void this.shared.add(`${topic} ${number}`)
      }
      if (number !== (nextByTopic.get(topic) ?? 0)) note(`${topic} has ${number} instead of ${nextByTopic.get(topic)}`)
      nextByTopic.set(topic, number + 1)
    })
    await client.subscribeAsync(["steady/#", "wills/#", "$share/workers/work/#"], { qos: 2 })
  }
}
