import type { Duplex } from "node:stream"

export declare class MqttClient {
  constructor(socket: Duplex)
  readonly socket: Duplex
  onMessages: ((count: number) => void) | undefined
  ask(bytes: Buffer, answers?: number): Promise<Buffer>
  close(): Promise<void>
}
