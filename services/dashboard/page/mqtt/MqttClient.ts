/**
 * The part of MQTT 5 over WebSocket that the test client needs. It publishes with QoS 1, so that the broker says whether it has accepted a
 * message, and receives with QoS 0.
 */
const utf8 = new TextEncoder()
const text = new TextDecoder()

const keepAliveSeconds = 30

const lengthBytes = (length: number): Array<number> => {
  const bytes: Array<number> = []
  let rest = length
  do {
    bytes.push((rest % 128) | (rest > 127 ? 128 : 0))
    rest = Math.floor(rest / 128)
  } while (rest > 0)
  return bytes
}

const field = (value: string): Uint8Array => {
  const bytes = utf8.encode(value)
  return Uint8Array.of(bytes.length >> 8, bytes.length & 255, ...bytes)
}

const packet = (first: number, ...parts: ReadonlyArray<Uint8Array>): Uint8Array<ArrayBuffer> => {
  const head = [first, ...lengthBytes(parts.reduce((sum, part) => sum + part.length, 0))]
  const whole = new Uint8Array(head.length + parts.reduce((sum, part) => sum + part.length, 0))
  whole.set(head)
  let at = head.length
  for (const part of parts) {
    whole.set(part, at)
    at += part.length
  }
  return whole
}

export interface MqttEvents {
  readonly message: (topic: string, payload: Uint8Array) => void
  readonly state: (words: string, connected: boolean) => void
}

/** [MQTT5 2.4] */
const reasons: Readonly<Record<number, string>> = {
  133: "client id rejected",
  134: "wrong user name or password",
  135: "not authorized",
  136: "broker unavailable",
  138: "banned",
  139: "the broker is shutting down",
  143: "invalid topic filter",
  144: "invalid topic name",
  149: "too large",
  151: "quota exceeded",
  152: "disconnected by an administrator",
  153: "invalid payload",
  154: "retained messages are not supported"
}

const noMatchingSubscribers = 0x10
const reasonStringId = 0x1f
const noProperties = Uint8Array.of(0)

/** Where the properties that begin at `at` have their content, and where they end. */
const propertiesAt = (body: Uint8Array, at: number): readonly [start: number, end: number] => {
  let [length, start] = [0, at]
  for (let shift = 0; start < body.length; shift += 7) {
    const byte = body[start++]
    length += (byte & 127) << shift
    if (byte < 128) break
  }
  return [start, start + length]
}

/** The reason code in words, with the broker's reason string if the properties begin with one. */
const reasonOf = (code: number, body: Uint8Array, propertiesOffset: number): string => {
  const [start] = propertiesAt(body, propertiesOffset)
  const words = reasons[code] ?? `reason code 0x${code.toString(16)}`
  if (body[start] !== reasonStringId) return words
  return `${words} (${text.decode(body.subarray(start + 3, start + 3 + (body[start + 1] << 8) + body[start + 2]))})`
}

export class MqttClient {
  private readonly socket: WebSocket
  private readonly timer: ReturnType<typeof setInterval>
  private received = new Uint8Array()
  /** Why the broker has refused or ended the connection. */
  private ending: string | undefined
  private lastId = 0
  private readonly requestsById = new Map<number, { resolve(code: number): void; reject(error: Error): void }>()

  constructor(
    url: string,
    login: { readonly user: string; readonly password: string },
    private readonly events: MqttEvents
  ) {
    this.socket = new WebSocket(url, "mqtt")
    this.socket.binaryType = "arraybuffer"
    const named = login.user !== ""
    this.socket.onopen = () => {
      const flags = Uint8Array.of(5, named ? 0xc2 : 2, 0, keepAliveSeconds)
      const id = `dashboard-${crypto.getRandomValues(new Uint32Array(1))[0]?.toString(36)}`
      this.socket.send(
        packet(0x10, field("MQTT"), flags, noProperties, field(id), ...(named ? [field(login.user), field(login.password)] : []))
      )
    }
    this.socket.onmessage = (event: MessageEvent<ArrayBuffer>) => this.take(new Uint8Array(event.data))
    this.socket.onclose = () => {
      clearInterval(this.timer)
      for (const { reject } of this.requestsById.values())
        reject(new Error(this.ending ?? "the connection has ended without an answer"))
      events.state(this.ending === undefined ? "not connected" : `not connected: ${this.ending}`, false)
    }
    this.timer = setInterval(() => this.send(packet(0xc0)), (keepAliveSeconds * 1000) / 2)
  }

  async subscribe(filter: string): Promise<void> {
    await this.request((id) => packet(0x82, id, noProperties, field(filter), Uint8Array.of(0)))
  }

  async unsubscribe(filter: string): Promise<void> {
    await this.request((id) => packet(0xa2, id, noProperties, field(filter)))
  }

  /** Resolves to false if the broker has accepted the message, and reports that it has no subscriber. */
  async publish(topic: string, payload: string, retain: boolean): Promise<boolean> {
    const code = await this.request((id) => packet(retain ? 0x33 : 0x32, field(topic), id, noProperties, utf8.encode(payload)))
    return code !== noMatchingSubscribers
  }

  close(): void {
    this.send(packet(0xe0))
    this.socket.close()
  }

  /** Resolves to the reason code of the answer, and rejects if that is a refusal. */
  private request(packetWith: (id: Uint8Array) => Uint8Array<ArrayBuffer>): Promise<number> {
    return new Promise((resolve, reject) => {
      if (this.socket.readyState !== WebSocket.OPEN) return reject(new Error("not connected"))
      this.lastId = (this.lastId % 65_535) + 1
      this.requestsById.set(this.lastId, { resolve, reject })
      this.socket.send(packetWith(Uint8Array.of(this.lastId >> 8, this.lastId & 255)))
    })
  }

  private answer(body: Uint8Array, code: number, propertiesOffset: number): void {
    const id = (body[0] << 8) + body[1]
    const request = this.requestsById.get(id)
    this.requestsById.delete(id)
    if (code < 0x80) request?.resolve(code)
    else request?.reject(new Error(`The broker has refused it: ${reasonOf(code, body, propertiesOffset)}`))
  }

  private send(bytes: Uint8Array<ArrayBuffer>): void {
    if (this.socket.readyState === WebSocket.OPEN) this.socket.send(bytes)
  }

  private take(chunk: Uint8Array): void {
    const all = new Uint8Array(this.received.length + chunk.length)
    all.set(this.received)
    all.set(chunk, this.received.length)
    let at = 0
    for (;;) {
      let length = 0
      let factor = 1
      let head = at + 1
      while (head < all.length && head - at < 5) {
        const byte = all[head++] as number
        length += (byte & 127) * factor
        factor *= 128
        if (byte < 128) break
      }
      if (head === at + 1 || (all[head - 1] as number) > 127 || head + length > all.length) break
      this.packet(all[at] as number, all.subarray(head, head + length))
      at = head + length
    }
    this.received = all.slice(at)
  }

  private packet(first: number, body: Uint8Array): void {
    if (first === 0x20) {
      if (body[1] === 0) this.events.state("connected", true)
      else this.ending = reasonOf(body[1], body, 2)
    } else if (first >> 4 === 3) {
      const end = 2 + (body[0] << 8) + body[1]
      this.events.message(text.decode(body.subarray(2, end)), body.subarray(propertiesAt(body, end)[1]))
    } else if (first === 0x40) this.answer(body, body[2] ?? 0, 3)
    else if (first === 0x90 || first === 0xb0) this.answer(body, body[propertiesAt(body, 2)[1]], 2)
    else if (first === 0xe0) this.ending = reasonOf(body[0] ?? 0, body, 1)
  }
}
