/**
 * A client of AMQP 1.0 that sends the frames it is told to. It encodes with rhea's codec, so nothing of it is the broker's own.
 */
import { createRequire } from "node:module"
import { createConnection, type Socket } from "node:net"
import rhea, { type Message } from "rhea"
import { until } from "../../support/Until.js"

// biome-ignore lint/suspicious/noExplicitAny: rhea's frames have no types
export type Fields = Record<string, any>

const frames = createRequire(import.meta.url)("rhea/lib/frames.js")
const termini = createRequire(import.meta.url)("rhea/lib/terminus.js")
export const types = rhea.types as Fields

export const composite = (code: number, ...fields: ReadonlyArray<unknown>) => types.wrap_described(types.wrap_list(fields), code)
export const outcomes = {
  accepted: () => composite(0x24),
  rejected: () => composite(0x25),
  released: () => composite(0x26),
  failed: () => composite(0x27, true, false),
  undeliverable: () => composite(0x27, true, true)
}
export const inTransaction = (id: Buffer, outcome?: unknown) => composite(0x34, id, ...(outcome === undefined ? [] : [outcome]))
/** A message whose body is a described value, which rhea's encoder would strip of its descriptor. */
export const request = (value: unknown): Buffer => {
  const writer = new types.Writer()
  writer.write(value)
  return Buffer.concat([Buffer.from("005377", "hex"), writer.toBuffer()])
}
export const data = (body: string | Buffer) => rhea.message.data_section(Buffer.from(body))
export const encode = (message: Partial<Message>): Buffer => rhea.message.encode(message)

/** As in `accepted` or `rejected amqp:not-found`. */
const outcomeOf = (state: Fields): string => {
  const code = Number(state.descriptor.value)
  if (code === 0x34) return outcomeOf(state.value[1])
  const name = { 36: "accepted", 37: "rejected", 38: "released", 39: "modified", 51: "declared" }[code] as string
  const condition = code === 0x25 ? state.value[0]?.value?.[0]?.value : undefined
  return condition === undefined ? name : `${name} ${condition}`
}

export interface Frame {
  readonly name: string
  readonly channel: number
  readonly fields: Fields
  readonly payload: Buffer
}

export interface Received {
  readonly id: number
  readonly settled: boolean
  readonly bytes: Buffer
  readonly frameCount: number
  readonly message: Message
  /** Of a string value or a data section. */
  readonly text: string
}

export interface WireOptions {
  readonly login?: string
  readonly open?: Fields
  /** Of the session on channel 0. */
  readonly window?: number
}

export class Wire {
  readonly inbox: Array<Frame> = []
  readonly headers: Array<string> = []
  heartbeats = 0
  isClosed = false
  opened: Fields = {}
  nextDeliveryId = 0
  window = 100_000
  private gathered: Buffer = Buffer.alloc(0)
  private nextHandle = 0
  private transfersIn = 0
  private transfersOut = 0
  private readonly countByHandle = new Map<number, number>()
  private management: { readonly requests: number; readonly responses: number } | undefined
  private readonly wakers = new Set<() => void>()

  private constructor(readonly socket: Socket) {
    socket.on("error", () => undefined)
    socket.on("data", (chunk: Buffer) => this.read(chunk))
    socket.on("close", () => {
      this.isClosed = true
      for (const wake of this.wakers) wake()
    })
  }

  static connect(port: number): Wire {
    return new Wire(createConnection({ port, host: "127.0.0.1", noDelay: true }))
  }

  /** Sends SASL, open and begin without waiting in between. */
  static begin(port: number, { login = "guest:guest", open = {}, window }: WireOptions = {}): Wire {
    const wire = Wire.connect(port)
    wire.window = window ?? wire.window
    wire.header(3)
    wire.sasl("sasl_init", { mechanism: "PLAIN", initial_response: Buffer.from(`\0${login.replace(":", "\0")}`) })
    wire.header(0)
    wire.send("open", { container_id: "wire", ...open })
    wire.send("begin", { next_outgoing_id: 0, incoming_window: wire.window, outgoing_window: 100_000 })
    return wire
  }

  static async open(port: number, options?: WireOptions): Promise<Wire> {
    const wire = Wire.begin(port, options)
    wire.opened = (await wire.next("open")).fields
    await wire.next("begin")
    return wire
  }

  header(protocol: number): void {
    this.socket.write(Buffer.from([...Buffer.from("AMQP"), protocol, 1, 0, 0]))
  }

  sasl(name: string, fields: Fields): void {
    this.socket.write(frames.write_frame(frames.sasl_frame(frames[name](fields).described())))
  }

  static frame(name: string, fields: Fields, payload?: Buffer, channel = 0): Buffer {
    // rhea cannot set the state of a transfer.
    const performative = frames[name](name === "transfer" ? { ...fields, state: undefined } : fields) as Fields
    if (name === "transfer") performative.value[7] = fields.state
    return frames.write_frame(frames.amqp_frame(channel, performative.described(), payload))
  }

  send(name: string, fields: Fields, payload?: Buffer, channel = 0): void {
    if (name === "transfer") this.transfersOut++
    this.socket.write(Wire.frame(name, fields, payload, channel))
  }

  /** Takes the first such frame. Rejects with `NAME CONDITION` at a close, end or detach that comes instead. */
  async next(name: string, fits: (fields: Fields) => boolean = () => true, handle?: number): Promise<Frame> {
    for (const deadline = performance.now() + 20_000; performance.now() < deadline;) {
      const at = this.inbox.findIndex((frame) => frame.name === name && fits(frame.fields))
      if (at >= 0) return this.inbox.splice(at, 1)[0] as Frame
      const end = this.inbox.find(
        (one) => /^(close|end)$/.test(one.name) || (one.name === "detach" && one.fields.handle === handle)
      )
      if (end !== undefined) throw new Error(`${end.name} ${end.fields.error?.condition}: ${end.fields.error?.description}`)
      if (this.isClosed) throw new Error("disconnected")
      await new Promise<void>((resolve) => {
        const wake = (): void => {
          clearTimeout(timer)
          this.wakers.delete(wake)
          resolve()
        }
        const timer = setTimeout(wake, 1000)
        this.wakers.add(wake)
      })
    }
    throw new Error(`no ${name} came`)
  }

  of(name: string, handle: number, fits: (fields: Fields) => boolean = () => true): Promise<Frame> {
    return this.next(name, (fields) => fields.handle === handle && fits(fields), handle)
  }

  /** Waits for the end of the link, session or connection, and says which and why: `detach amqp:not-found`. */
  ending(handle?: number): Promise<string> {
    return this.next("nothing", undefined, handle).then(String, (error: Error) => error.message.replace(/: .*/s, ""))
  }

  closed(): Promise<void> {
    return until(() => this.isClosed, "the broker closes the socket")
  }

  async attach(isReceiver: boolean, terminus: Fields, fields: Fields = {}): Promise<{ handle: number; answer: Fields }> {
    const handle = this.nextHandle++
    const [source, target] = isReceiver ? [terminus, {}] : [{}, terminus]
    const ends = { source: termini.source(source).described(), target: termini.target(target).described() }
    const count = isReceiver ? {} : { initial_delivery_count: 0 }
    this.send("attach", { name: `link-${handle}`, handle, role: isReceiver, ...ends, ...count, ...fields })
    const { fields: answer } = await this.of("attach", handle)
    const own = isReceiver ? answer.source : answer.target
    if (own?.descriptor === undefined) await this.of("nothing", handle)
    return { handle, answer: { ...answer.toJSON(), terminus: own.descriptor.value === 0x30 ? own : termini.unwrap(own) } }
  }

  async sender(address: string | Fields | undefined, fields?: Fields): Promise<number> {
    const { handle } = await this.attach(false, typeof address === "object" ? address : { address }, fields)
    await this.of("flow", handle)
    return handle
  }

  async receiver(address: string | Fields, credit = 100, fields: Fields = {}): Promise<number> {
    const { handle } = await this.attach(true, typeof address === "object" ? address : { address }, {
      snd_settle_mode: 0,
      ...fields
    })
    if (credit > 0) this.flow(handle, credit)
    return handle
  }

  /** Without a handle it only renews the session's window. */
  flow(handle?: number, credit?: number, more: Fields = {}): void {
    const link = handle === undefined ? {} : { handle, delivery_count: this.countByHandle.get(handle) ?? 0, link_credit: credit }
    const session = { next_incoming_id: this.transfersIn, incoming_window: this.window, next_outgoing_id: this.transfersOut }
    this.send("flow", { ...session, outgoing_window: 100_000, ...link, ...more })
  }

  /** Returns the delivery's id. */
  transfer(handle: number, message: Partial<Message> | Buffer, fields: Fields = {}): number {
    const id = this.nextDeliveryId++
    const head = { handle, delivery_id: id, delivery_tag: Buffer.from(String(id)), message_format: 0 }
    this.send("transfer", { ...head, ...fields }, Buffer.isBuffer(message) ? message : encode(message))
    return id
  }

  /** Leaves the frame for the other deliveries of its range. */
  async disposition(id: number, handle?: number): Promise<Fields> {
    const frame = await this.next("disposition", ({ first, last, role }) => role && first <= id && id <= (last ?? first), handle)
    if ((frame.fields.last ?? id) > frame.fields.first) this.inbox.push(frame)
    return frame.fields
  }

  async outcome(id: number, handle?: number): Promise<string> {
    return outcomeOf((await this.disposition(id, handle)).state)
  }

  publish(handle: number, message: Partial<Message> | Buffer | string, fields?: Fields): Promise<string> {
    return this.outcome(this.transfer(handle, typeof message === "string" ? { body: data(message) } : message, fields), handle)
  }

  async take(handle: number): Promise<Received> {
    const parts = [await this.of("transfer", handle)]
    while (parts.at(-1)?.fields.more === true) parts.push(await this.of("transfer", handle))
    const { delivery_id: id, settled } = (parts[0] as Frame).fields
    const bytes = Buffer.concat(parts.map(({ payload }) => payload))
    const message = rhea.message.decode(bytes) as unknown as Message
    return {
      id,
      settled: settled === true,
      bytes,
      frameCount: parts.length,
      message,
      text: String(message.body?.content ?? message.body)
    }
  }

  /** Gives credit, has the broker use it or give it up, and returns what came. */
  async drain(handle: number, credit = 100): Promise<ReadonlyArray<Received>> {
    this.flow(handle, credit, { drain: true })
    await this.of("flow", handle, (flow) => flow.link_credit === 0)
    const all: Array<Received> = []
    while (this.inbox.some(({ fields, name }) => name === "transfer" && fields.handle === handle))
      all.push(await this.take(handle))
    return all
  }

  settle(first: number, state: unknown = outcomes.accepted(), more: Fields = {}): void {
    this.send("disposition", { role: true, first, settled: true, state, ...more })
  }

  async detach(handle: number): Promise<void> {
    this.send("detach", { handle, closed: true })
    await this.of("detach", handle)
  }

  async manage(method: string, to: string, body: unknown = null): Promise<{ status: number; body: Fields }> {
    const paired = { name: "management", snd_settle_mode: 1, properties: { paired: true } }
    const [source, target] = [
      termini.source({ address: "/management" }).described(),
      termini.target({ address: "/management" }).described()
    ]
    this.management ??= {
      requests: await this.sender("/management", { ...paired, source }),
      responses: await this.receiver("/management", 100_000, { ...paired, target })
    }
    this.transfer(
      this.management.requests,
      { message_id: "request", to, subject: method, reply_to: "$me", body },
      { settled: true }
    )
    const { message } = await this.take(this.management.responses)
    return { status: Number(message.subject), body: message.body }
  }

  /** Declares it, and returns its address. */
  async queue(name: string, given: Fields = {}): Promise<string> {
    const { body, status } = await this.manage("PUT", `/queues/${encodeURIComponent(name)}`, { arguments: given })
    if (status > 201) throw new Error(`${status} ${body}`)
    return `/queues/${encodeURIComponent(name)}`
  }

  async close(): Promise<void> {
    if (!this.isClosed && !this.inbox.some(({ name }) => name === "close")) {
      this.send("close", {})
      await this.next("close").catch(() => undefined)
    }
    this.socket.destroy()
  }

  private read(chunk: Buffer): void {
    let bytes = Buffer.concat([this.gathered, chunk])
    while (bytes.length >= 8) {
      const isHeader = bytes.toString("latin1", 0, 4) === "AMQP"
      const size = isHeader ? 8 : bytes.readUInt32BE(0)
      if (bytes.length < size) break
      if (isHeader) this.headers.push([...bytes.subarray(4, 8)].join("."))
      else if (size === 8) this.heartbeats++
      else this.arrive(frames.read_frame(bytes.subarray(0, size)))
      bytes = bytes.subarray(size)
    }
    this.gathered = bytes
    for (const wake of this.wakers) wake()
  }

  private arrive({ channel, payload = Buffer.alloc(0), performative: fields }: Fields): void {
    const name = fields.constructor.descriptor.symbolic.split(":")[1]
    if (name === "transfer") this.transfersIn++
    if (name === "transfer" && fields.more !== true)
      this.countByHandle.set(fields.handle, (this.countByHandle.get(fields.handle) ?? 0) + 1)
    if (name === "flow" && fields.drain === true) this.countByHandle.set(fields.handle, fields.delivery_count)
    this.inbox.push({ name, channel, fields, payload })
  }
}
