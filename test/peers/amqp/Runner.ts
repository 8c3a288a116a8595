/**
 * Runs operations against one broker, and writes down all that the client sees after each step.
 */
import { setTimeout as sleep } from "node:timers/promises"
import type { Field, FieldTable } from "@effectmq/amqp/codec/FieldTable"
import { methodFrame, publishFrames, RawAmqpClient, type Received } from "../../conformance/amqp/RawAmqpClient.js"
import type { Fields, Operation } from "./operations.js"

export interface Run {
  readonly prefix: string
  /** A step is over when nothing has come for so long. No call of the protocol says that a broker has settled. */
  readonly quietMs: number
}

/** By channel and kind, as in `1 basic.deliver`: the order between kinds is the broker's choice. */
export type Seen = Record<string, Array<Fields>>

class ChannelState {
  published = 0
  /** Each consumer has a tag of its own: RabbitMQ credits a new one with what an old one of its tag acknowledges. */
  consumers = 0
  unconfirmed: Array<number> = []
  /** Tags of deliveries that are not settled. */
  open: Array<number> = []
  consumer: { readonly noAck: boolean } | undefined
  noAckGets: Array<boolean> = []
  awaited = 0
}

const plainField = ({ type, value }: Field): unknown =>
  type === "F" ? plainTable(value) : type === "A" ? value.map(plainField) : type === "T" ? "a time" : value
const plainTable = (fields: FieldTable): Fields => Object.fromEntries([...fields].map(([name, one]) => [name, plainField(one)]))

export class Runner {
  private readonly channels = new Map<number, ChannelState>()
  private seen: Seen = {}
  private isOver = false

  private constructor(
    private readonly client: RawAmqpClient,
    private readonly run: Run
  ) {}

  /** The operations of a step leave in one write. The last entry of the answer is what the queues hold at the end. */
  static async run(port: number, steps: ReadonlyArray<ReadonlyArray<Operation>>, run: Run): Promise<ReadonlyArray<Seen>> {
    const runner = new Runner(await RawAmqpClient.open(port), run)
    await runner.client.call(1, "channel.close")
    const all: Array<Seen> = []
    for (const step of steps) all.push(await runner.step(step))
    all.push(await runner.drain(steps.flat()))
    runner.client.socket.destroy()
    return all
  }

  private async step(operations: ReadonlyArray<Operation>): Promise<Seen> {
    const { channels, client } = this
    this.seen = {}
    if (this.isOver) return this.seen
    for (const id of [1, 2, 3]) {
      if (channels.has(id)) continue
      await client.call(id, "channel.open")
      if (id < 3) await client.call(id, id === 1 ? "confirm.select" : "tx.select")
      channels.set(id, new ChannelState())
    }
    client.send(...operations.flatMap((operation) => this.framesOf(operation)))
    do {
      await client.waitFor(() => {
        for (const method of client.received.splice(0)) this.note(method)
        return this.isOver || [...channels.values()].every(({ awaited, unconfirmed }) => awaited + unconfirmed.length === 0)
      })
      await sleep(this.run.quietMs)
    } while (client.received.length > 0)
    // A channel's error overtakes confirms.
    if (this.seen["1 answer"]?.at(-1)?.["name"] === "channel.close") delete this.seen["1 confirm"]
    this.seen["1 confirm"]?.sort((left, right) => Number(left["tag"]) - Number(right["tag"]))
    return this.seen
  }

  private framesOf({ body, channel, delivery, fields, name, properties = {} }: Operation): ReadonlyArray<Buffer> {
    const state = this.channels.get(channel) as ChannelState
    const given = this.valuesOf(fields)
    if (body !== undefined) {
      if (channel === 1) state.unconfirmed.push(++state.published)
      return [publishFrames(channel, given, body, this.valuesOf(properties))]
    }
    if (delivery !== undefined) {
      const deliveryTag = delivery < 0 ? 999 : state.open[Math.min(delivery, state.open.length - 1)]
      if (deliveryTag === undefined) return []
      const isMultiple = given["multiple"] === true && name !== "basic.reject"
      state.open = state.open.filter((tag) => (isMultiple ? tag > deliveryTag : tag !== deliveryTag))
      return [methodFrame(channel, name, { ...given, deliveryTag })]
    }
    if (name === "basic.consume" && state.consumer !== undefined) return []
    if (name === "basic.consume") {
      state.consumer = { noAck: given["noAck"] === true }
      state.consumers++
    }
    if (name === "basic.cancel") state.consumer = undefined
    if (name === "basic.get") state.noAckGets.push(given["noAck"] === true)
    if (name === "basic.recover") state.open = []
    state.awaited++
    return [methodFrame(channel, name, { ...given, consumerTag: `c${state.consumers}` })]
  }

  private note({ channel, properties, replyText, ...method }: Received): void {
    const { name } = method
    const state = this.channels.get(channel) ?? new ChannelState()
    const tag = Number(method["deliveryTag"])
    const add = (kind: string, fields: Fields) => (this.seen[`${channel} ${kind}`] ??= []).push(fields)
    if (name === "basic.ack" || name === "basic.nack") {
      const confirmed = state.unconfirmed.filter((one) => (method["multiple"] === true ? one <= tag : one === tag))
      for (const one of confirmed) add("confirm", { name, tag: one })
      state.unconfirmed = state.unconfirmed.filter((one) => !confirmed.includes(one))
      return
    }
    const noAck = name.startsWith("basic.get-") ? state.noAckGets.shift() : state.consumer?.noAck
    if (tag > 0 && noAck !== true) state.open.push(tag)
    if (/-(ok|empty)$/.test(name)) state.awaited--
    if (name === "channel.close") this.client.send(methodFrame(channel, "channel.close-ok"))
    if (name.startsWith("channel.close")) this.channels.delete(channel)
    if (name === "basic.cancel") state.consumer = undefined
    if (name === "connection.close") this.isOver = true
    const content = properties && { ...properties, headers: plainTable(properties.headers ?? new Map()) }
    const text = replyText === undefined ? {} : { replyText: String(replyText).split(" - ")[0] }
    add(/-(ok|empty)$|\.close$/.test(name) ? "answer" : name, { ...method, ...content, ...text })
  }

  /** Empties and deletes the queues. */
  private async drain(operations: ReadonlyArray<Operation>): Promise<Seen> {
    const left: Seen = {}
    const names = operations.filter(({ name }) => name === "queue.declare").map(({ fields }) => String(fields["queue"]))
    for (const channel of [1, 2, 3]) await this.step([{ channel, name: "basic.cancel", fields: {} }])
    await this.step([{ channel: 3, name: "basic.qos", fields: { global: true } }])
    for (const queue of [...new Set(names)].sort()) {
      const consume = { queue, noAck: true }
      if (queue !== "~s")
        left[queue] = (await this.step([{ channel: 3, name: "basic.consume", fields: consume }]))["3 basic.deliver"] ?? []
      await this.step([
        { channel: 3, name: "basic.cancel", fields: {} },
        { channel: 3, name: "queue.delete", fields: { queue } }
      ])
    }
    return left
  }

  private valuesOf(fields: Fields): Fields {
    return Object.fromEntries(Object.entries(fields).map(([name, value]) => [name, this.fieldOf(value).value]))
  }

  private fieldOf(value: unknown): Field {
    if (typeof value === "string") return { type: "S", value: value.replace(/^~/, this.run.prefix) }
    if (typeof value === "number") return { type: "I", value }
    if (typeof value === "boolean") return { type: "t", value }
    if (Array.isArray(value)) return { type: "A", value: value.map((one) => this.fieldOf(one)) }
    return { type: "F", value: new Map(Object.entries(value as Fields).map(([name, one]) => [name, this.fieldOf(one)])) }
  }
}
