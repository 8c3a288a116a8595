/**
 * The remoting protocol written out, apart from the broker's codec. Apache's own client is in test/peers/rocketmq.
 */
import { createHmac } from "node:crypto"
import { once } from "node:events"
import { connect, type Socket } from "node:net"
import { connect as connectTls } from "node:tls"

export type Fields = Readonly<Record<string, string | number | boolean>>

export interface Answer {
  readonly code: number
  readonly remark?: string
  readonly extFields: Readonly<Record<string, string>>
  readonly body: Buffer
}

export interface AccessKey {
  readonly accessKey: string
  readonly secretKey: string
}

export interface Pulled {
  readonly body: string
  readonly offset: number
  readonly locator: string
  readonly retries: number
  readonly properties: Readonly<Record<string, string>>
}

export const frameOf = (header: object, body: Buffer = Buffer.alloc(0)): Buffer => {
  const json = Buffer.from(JSON.stringify(header))
  const lengths = Buffer.alloc(8)
  lengths.writeUInt32BE(4 + json.length + body.length)
  lengths.writeUInt32BE(json.length, 4)
  return Buffer.concat([lengths, json, body])
}

export const messagesIn = (bytes: Buffer): Array<Pulled> => {
  const messages: Array<Pulled> = []
  for (let at = 0; at < bytes.length; at += bytes.readUInt32BE(at)) {
    const bodyEnd = at + 88 + bytes.readUInt32BE(at + 84)
    const pairs = bytes.toString("utf8", bodyEnd + 1 + bytes.readUInt8(bodyEnd) + 2, at + bytes.readUInt32BE(at)).split("\u0002")
    messages.push({
      body: bytes.toString("utf8", at + 88, bodyEnd),
      offset: Number(bytes.readBigInt64BE(at + 20)),
      locator: String(bytes.readBigInt64BE(at + 28)),
      retries: bytes.readInt32BE(at + 72),
      properties: Object.fromEntries(pairs.filter(Boolean).map((pair) => pair.split("\u0001")))
    })
  }
  return messages
}

/** Of the answer to a send. */
export const locatorOf = ({ extFields }: Answer): string => String(BigInt(`0x${extFields["msgId"]?.slice(16)}`))

export class RemotingClient {
  isClosed = false
  /** What the broker has sent unasked. */
  readonly requests: Array<Answer> = []
  private readonly waiting = new Map<number, (answer: Answer) => void>()
  private received = Buffer.alloc(0)
  private opaque = 0

  private constructor(
    readonly socket: Socket,
    public key: AccessKey | undefined
  ) {
    socket.setNoDelay().on("error", () => undefined)
    socket.on("data", (chunk: Buffer) => this.read(chunk))
    socket.on("close", () => {
      this.isClosed = true
      for (const resolve of this.waiting.values()) resolve(closed)
    })
  }

  static async open(port: number, key?: AccessKey, tls?: object): Promise<RemotingClient> {
    const host = "127.0.0.1"
    const socket = tls === undefined ? connect(port, host) : connectTls({ port, host, rejectUnauthorized: false, ...tls })
    await once(socket, tls === undefined ? "connect" : "secureConnect")
    return new RemotingClient(socket, key)
  }

  /** The code is -1 if the connection ends first. */
  call(code: number, fields: Fields = {}, content: Buffer | object = Buffer.alloc(0)): Promise<Answer> {
    if (this.isClosed) return Promise.resolve(closed)
    const body = Buffer.isBuffer(content) ? content : Buffer.from(JSON.stringify(content))
    const extFields: Record<string, string> = Object.fromEntries(
      Object.entries(fields).map(([name, value]) => [name, String(value)])
    )
    if (this.key !== undefined) {
      extFields["AccessKey"] = this.key.accessKey
      const values = Object.keys(extFields)
        .sort()
        .map((name) => extFields[name])
      extFields["Signature"] = createHmac("sha1", this.key.secretKey).update(values.join("")).update(body).digest("base64")
    }
    const opaque = ++this.opaque
    this.socket.write(frameOf({ code, opaque, flag: 0, language: "JAVA", version: 453, extFields }, body))
    return new Promise((resolve) => this.waiting.set(opaque, resolve))
  }

  send(topic: string, body: string | Buffer, properties: Fields = {}, more: Fields = {}): Promise<Answer> {
    const i = Object.entries(properties).map(([name, value]) => `${name}\u0001${value}\u0002`)
    return this.call(
      310,
      { a: "producers", b: topic, e: 0, f: 0, g: Date.now(), h: 0, i: i.join(""), ...more },
      Buffer.from(body)
    )
  }

  /** Waits at the end of the queue, unless `more` has another `sysFlag`. */
  async pull(consumerGroup: string, topic: string, queueOffset: number, more: Fields = {}) {
    const fields = { consumerGroup, topic, queueId: 0, queueOffset, maxMsgNums: 1000, sysFlag: 6, suspendTimeoutMillis: 15_000 }
    const answer = await this.call(11, { ...fields, subscription: "*", ...more })
    return { ...answer, messages: messagesIn(answer.body), next: Number(answer.extFields["nextBeginOffset"]) }
  }

  heartbeat(clientID: string, group?: string): Promise<Answer> {
    const consumerDataSet = group === undefined ? [] : [{ groupName: group, subscriptionDataSet: [] }]
    return this.call(34, {}, { clientID, producerDataSet: [{ groupName: "producers" }], consumerDataSet })
  }

  endTransaction(commitLogOffset: string, isCommitted: boolean): Promise<Answer> {
    return this.call(37, { producerGroup: "producers", commitLogOffset, commitOrRollback: isCommitted ? 8 : 12 })
  }

  private read(chunk: Buffer): void {
    this.received = Buffer.concat([this.received, chunk])
    while (this.received.length >= 4 && this.received.length >= 4 + this.received.readUInt32BE(0)) {
      const [end, headerEnd] = [4 + this.received.readUInt32BE(0), 8 + this.received.readUInt32BE(4)]
      const header = JSON.parse(this.received.toString("utf8", 8, headerEnd))
      const answer = { ...header, body: this.received.subarray(headerEnd, end) }
      this.received = this.received.subarray(end)
      if ((header.flag & 1) === 0) this.requests.push(answer)
      else {
        this.waiting.get(header.opaque)?.(answer)
        this.waiting.delete(header.opaque)
      }
    }
  }
}

const closed: Answer = { code: -1, remark: "closed", extFields: {}, body: Buffer.alloc(0) }
