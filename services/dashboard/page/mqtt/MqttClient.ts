/**
 * As much of MQTT 3.1.1 over WebSocket as a look at a topic needs: QoS 0 both ways.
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

const refusals = [
  "",
  "unsupported protocol version",
  "client id rejected",
  "broker unavailable",
  "wrong user name or password",
  "not authorized"
]

export class MqttClient {
  private readonly socket: WebSocket
  private readonly timer: ReturnType<typeof setInterval>
  private received = new Uint8Array()
  private refused = false
  private nextId = 1

  constructor(
    url: string,
    login: { readonly user: string; readonly password: string },
    private readonly events: MqttEvents
  ) {
    this.socket = new WebSocket(url, "mqtt")
    this.socket.binaryType = "arraybuffer"
    const named = login.user !== ""
    this.socket.onopen = () => {
      const flags = Uint8Array.of(4, named ? 0xc2 : 2, 0, keepAliveSeconds)
      const id = `dashboard-${crypto.getRandomValues(new Uint32Array(1))[0]?.toString(36)}`
      this.socket.send(
        packet(0x10, field("MQTT"), flags, field(id), ...(named ? [field(login.user), field(login.password)] : []))
      )
    }
    this.socket.onmessage = (event: MessageEvent<ArrayBuffer>) => this.take(new Uint8Array(event.data))
    this.socket.onclose = () => {
      clearInterval(this.timer)
      if (!this.refused) events.state("not connected", false)
    }
    this.timer = setInterval(() => this.send(packet(0xc0)), (keepAliveSeconds * 1000) / 2)
  }

  subscribe(filter: string): void {
    this.send(packet(0x82, Uint8Array.of(0, this.nextId++ % 255 || 1), field(filter), Uint8Array.of(0)))
  }

  publish(topic: string, payload: string, retain: boolean): void {
    this.send(packet(retain ? 0x31 : 0x30, field(topic), utf8.encode(payload)))
  }

  close(): void {
    this.send(packet(0xe0))
    this.socket.close()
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
      const code = body[1] ?? 0
      this.refused = code !== 0
      this.events.state(code === 0 ? "connected" : (refusals[code] ?? `refused: ${code}`), code === 0)
    } else if (first >> 4 === 3) {
      const end = 2 + ((body[0] as number) << 8) + (body[1] as number)
      this.events.message(text.decode(body.subarray(2, end)), body.subarray(end))
    } else if (first === 0x90 && body[2] === 0x80) this.events.state("subscription refused", true)
  }
}
