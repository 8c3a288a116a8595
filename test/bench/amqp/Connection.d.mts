import type { Socket } from "node:net"

export declare class Connection {
  static open(port: number, isTls?: boolean): Promise<Connection>
  readonly socket: Socket
  onFrame: ((type: number, bytes: Buffer, payloadStart: number, payloadEnd: number) => void) | undefined
  onChunk: (() => void) | undefined
  ask(bytes: Buffer): Promise<Buffer>
}
