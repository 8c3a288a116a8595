/**
 * A Kafka client that does what it is told and nothing else: requests by the broker's own tables, over TCP or TLS.
 */
import { createConnection, type Socket } from "node:net"
import { type ConnectionOptions, connect as connectTls } from "node:tls"
import { apis } from "@effectmq/kafka/Apis"
import { WireReader } from "@effectmq/kafka/codec/WireReader"
import { WireWriter } from "@effectmq/kafka/codec/WireWriter"
import { RecordBatchBuilder } from "@effectmq/schemas/record/RecordBatchBuilder"

// biome-ignore lint/suspicious/noExplicitAny: answers are read by name, as a client would
export type Fields = any

export const tableNamed = (name: string) => {
  const found = apis.find(({ table }) => table.name === name)
  if (found === undefined) throw new Error(`there is no API ${name}`)
  return found.table
}

export class RawKafkaClient {
  isClosed = false
  private received: Buffer = Buffer.alloc(0)
  private correlationId = 0
  private wake = () => {}

  private constructor(readonly socket: Socket) {
    socket.on("data", (chunk: Buffer) => {
      this.received = Buffer.concat([this.received, chunk])
      this.wake()
    })
    socket.on("close", () => {
      this.isClosed = true
      this.wake()
    })
    // A reset is a way of closing.
    socket.on("error", () => {})
  }

  static async open(port: number, isSecure = false, tls: ConnectionOptions = {}): Promise<RawKafkaClient> {
    const address = { port, host: "127.0.0.1", noDelay: true }
    const socket = isSecure ? connectTls({ ...address, ...tls, rejectUnauthorized: false }) : createConnection(address)
    await new Promise<void>((resolve, reject) => {
      socket.once(isSecure ? "secureConnect" : "connect", resolve).once("error", reject)
    })
    return new RawKafkaClient(socket)
  }

  /** Sends a request, and `more` behind it; returns its correlation id. */
  send(name: string, version: number, request: Fields = {}, more: Buffer = Buffer.alloc(0)): number {
    this.socket.write(Buffer.concat([this.encode(name, version, request), more]))
    return this.correlationId
  }

  /** The frame of the next request. */
  encode(name: string, version: number, request: Fields): Buffer {
    const table = tableNamed(name)
    const writer = new WireWriter().begin(version, version >= table.flexibleSince)
    writer.uint32(0)
    writer.uint16(table.key)
    writer.uint16(version)
    writer.uint32(++this.correlationId)
    writer.uint16(0)
    if (writer.flexible) writer.uint8(0)
    table.request.write(writer, request)
    const bytes = Buffer.from(writer.buffer.subarray(0, writer.position))
    bytes.writeInt32BE(bytes.length - 4)
    return bytes
  }

  /** The next answer, by default to the request that was sent last. */
  async answer(name: string, version: number, correlationId = this.correlationId): Promise<Fields> {
    const sizeBytes = () => (this.received.length < 4 ? Number.POSITIVE_INFINITY : 4 + this.received.readInt32BE(0))
    while (!this.isClosed && this.received.length < sizeBytes()) {
      await new Promise<void>((resolve, reject) => {
        const timer = setTimeout(
          () => reject(new Error(`${name} ${version} is not answered at port ${this.socket.remotePort}`)),
          20_000
        )
        this.wake = () => resolve(clearTimeout(timer))
      })
    }
    if (this.received.length < sizeBytes()) throw new Error(`the connection closed where an answer to ${name} was expected`)
    const table = tableNamed(name)
    const frame = this.received.subarray(4, sizeBytes())
    this.received = this.received.subarray(sizeBytes())
    const reader = new WireReader(frame).begin(version, version >= table.flexibleSince)
    if (reader.int32() !== correlationId) throw new Error("an answer to another request")
    if (reader.flexible && name !== "ApiVersions") reader.skipTags()
    return table.response.read(reader)
  }

  async call(name: string, version: number, request: Fields = {}): Promise<Fields> {
    this.send(name, version, request)
    return this.answer(name, version)
  }

  /** The topic as the broker tells it; it may be made for that. */
  async topic(name: string): Promise<Fields> {
    return (await this.call("Metadata", 9, { topics: [{ name }] })).topics[0]
  }

  /** The code that a batch of one record of so many bytes gets. */
  async produced(name: string, sizeBytes: number): Promise<number> {
    const batch = new RecordBatchBuilder()
    batch.append(Date.now(), undefined, Buffer.alloc(sizeBytes))
    const topicData = [{ name, partitionData: [{ index: 0, records: [batch.finish({})] }] }]
    const answer = await this.call("Produce", 9, { acks: -1, timeoutMs: 1000, topicData })
    return answer.responses[0].partitionResponses[0].errorCode
  }

  /** Asks to join a group, without waiting. */
  join(groupId: string, sessionTimeoutMs = 10_000): void {
    const protocols = [{ name: "range", metadata: Buffer.alloc(0) }]
    // A version whose members get their id with the answer.
    this.send("JoinGroup", 3, {
      groupId,
      sessionTimeoutMs,
      rebalanceTimeoutMs: 60_000,
      memberId: "",
      protocolType: "t",
      protocols
    })
  }

  async joined(groupId: string, sessionTimeoutMs?: number): Promise<number> {
    this.join(groupId, sessionTimeoutMs)
    return (await this.answer("JoinGroup", 3)).errorCode
  }
}
