import type { Socket } from "node:net"

export declare const openReceiver: (port: number, address: string, credit: number, onMessages: (count: number) => void) => Socket

export declare class Sender {
  constructor(port: number, address: string, body: Buffer, onRead: () => void)
  readonly socket: Socket
  readonly sent: number
  readonly confirmed: number
  readonly room: number
  send(count: number): void
}
