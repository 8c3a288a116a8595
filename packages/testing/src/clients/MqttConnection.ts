/**
 * As much of MQTT 5 as the simulated clients use.
 */
import { ByteReader } from "@effectmq/bytes/ByteReader"
import { type ClientSocket, Disconnected, type FrameSize } from "../network/ClientSocket.js"
import type { Client } from "../cluster/Run.js"
import { type Bytes, int8, int16, int32, sized, text16 } from "./wire.js"

export const packetTypes = { connack: 2, publish: 3, puback: 4, pubrec: 5, pubrel: 6, pubcomp: 7, suback: 9, disconnect: 14 }

export interface Packet {
  readonly type: number
  readonly id: number
  /** The reason code; of a SUBACK the worst. */
  readonly code: number
  readonly qos: number
  readonly payload: string
  readonly isRetained: boolean
  readonly hasSession: boolean
}

const noProperties = int8(0)
const varint = (value: number) => (value < 128 ? int8(value) : int8(value | 128, value >> 7))

const frameSize: FrameSize = (bytes) => {
  const last = bytes.findIndex((byte, at) => at > 0 && byte < 128)
  return last < 0 ? undefined : last + 1 + new ByteReader(bytes, 1).unsignedVarint()
}

const decode = (frame: Buffer): Packet => {
  const reader = new ByteReader(frame)
  const first = reader.uint8()
  const length = reader.unsignedVarint()
  const packet = {
    type: first >> 4,
    id: 0,
    code: 0,
    qos: (first >> 1) & 3,
    payload: "",
    isRetained: (first & 1) === 1,
    hasSession: false
  }
  const rest = () => {
    reader.skip(reader.unsignedVarint())
    return frame.subarray(reader.position)
  }
  switch (packet.type) {
    case packetTypes.disconnect:
      throw new Disconnected(`DISCONNECT ${length > 0 ? reader.uint8() : 0}`)
    case packetTypes.connack:
      return { ...packet, hasSession: reader.uint8() === 1, code: reader.uint8() }
    case packetTypes.publish:
      reader.skip(reader.uint16())
      return { ...packet, id: packet.qos > 0 ? reader.uint16() : 0, payload: rest().toString() }
    case packetTypes.suback:
      return { ...packet, id: reader.uint16(), code: Math.max(...rest()) }
    default:
      return { ...packet, id: reader.uint16(), code: length > 2 ? reader.uint8() : 0 }
  }
}

export class MqttConnection {
  private constructor(
    private readonly socket: ClientSocket,
    readonly hasSession: boolean,
    private readonly version: 4 | 5 = 5
  ) {}

  /** A clean session of MQTT 3.1.1, which can only publish. */
  static async openVersion4(client: Client, clientId: string): Promise<MqttConnection> {
    const connection = new MqttConnection(client.connect(1883, frameSize), false, 4)
    connection.send(0x10, text16("MQTT"), int8(4, 2), int16(0), text16(clientId))
    const { code } = await connection.next()
    if (code !== 0) throw new Disconnected(`CONNACK ${code}`)
    return connection
  }

  static async open(
    client: Client,
    clientId: string,
    options: {
      readonly isClean: boolean
      readonly isKept: boolean
      /** The expiry of a session that is not kept for ever. */
      readonly expirySeconds?: number
      readonly receiveMaximum?: number
      readonly username?: string
      readonly will?: { readonly topic: string; readonly payload: string; readonly isRetained?: boolean }
    }
  ) {
    const socket = client.connect(1883, frameSize)
    const username = options.username === undefined ? [] : [text16(options.username)]
    const will = options.will === undefined ? [] : [noProperties, text16(options.will.topic), text16(options.will.payload)]
    const { expirySeconds = options.isKept ? -1 : 0, receiveMaximum } = options
    const properties = [
      expirySeconds === 0 ? [] : [int8(0x11), int32(expirySeconds)],
      receiveMaximum === undefined ? [] : [int8(0x21), int16(receiveMaximum)]
    ]
    // A retained will has QoS 1.
    const willFlags = options.will === undefined ? 0 : options.will.isRetained === true ? 0x2c : 4
    const flags = (options.isClean ? 2 : 0) | willFlags | (username.length << 7)
    const header = [text16("MQTT"), int8(5, flags), int16(0), sized(int8, properties)]
    new MqttConnection(socket, false).send(0x10, header, text16(clientId), will, username)
    const { code, hasSession } = decode(await socket.next())
    if (code !== 0) throw new Disconnected(`CONNACK ${code}`)
    return new MqttConnection(socket, hasSession)
  }

  get nodeId(): number {
    return this.socket.nodeId
  }

  subscribe(filters: ReadonlyArray<string>, qos: number): void {
    this.send(
      0x82,
      int16(1),
      noProperties,
      filters.map((filter) => [text16(filter), int8(qos)])
    )
  }

  unsubscribe(filter: string): void {
    this.send(0xa2, int16(1), noProperties, text16(filter))
  }

  publish(id: number, topic: string, payload: string, { qos = 1, isRetained = false, isAgain = false }): void {
    this.send(
      0x30 | (isAgain ? 8 : 0) | (qos << 1) | Number(isRetained),
      text16(topic),
      int16(id),
      this.version === 5 ? noProperties : [],
      Buffer.from(payload)
    )
  }

  /** For a connection that receives nothing else meanwhile. */
  async publishAndWait(
    id: number,
    topic: string,
    payload: string,
    options: { qos?: number; isRetained?: boolean }
  ): Promise<void> {
    this.publish(id, topic, payload, options)
    const { code, type } = await this.next()
    if (code >= 0x80) throw new Disconnected(`${payload} is refused with ${code}`)
    if (type !== packetTypes.pubrec) return
    this.acknowledge(packetTypes.pubrel, id)
    await this.next()
  }

  close(): void {
    this.socket.close()
  }

  acknowledge(type: number, id: number): void {
    this.send((type << 4) | (type === packetTypes.pubrel ? 2 : 0), int16(id))
  }

  async poll(waitMs: number): Promise<Packet | undefined> {
    const frame = await this.socket.poll(waitMs)
    return frame && decode(frame)
  }

  async next(): Promise<Packet> {
    return decode(await this.socket.next())
  }

  private send(first: number, ...parts: ReadonlyArray<Bytes>): void {
    this.socket.write(Buffer.concat([int8(first), sized(varint, parts)]))
  }
}
