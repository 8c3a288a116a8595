/**
 * Makes connections to other nodes: the same `Connection` as those that are accepted, with the same bounds and deadlines.
 */
import { connect as connectTcp, type Socket } from "node:net"
import { connect as connectTls, type SecureContextOptions } from "node:tls"
import { lookupInTurn } from "../sockets/lookupInTurn.js"
import type { MetersService } from "@effectmq/metrics/Meters"
import { Ticker } from "@effectmq/runtime/clock/Ticks"
import * as Effect from "effect/Effect"
import type { Scope } from "effect/Scope"
import type { ConnectionAcceptor } from "../connections/Connection.js"
import type { ConnectionOptions } from "../connections/ConnectionOptions.js"
import { calledOverTls } from "./core/TlsTrouble.js"
import type { TlsOptions } from "../listeners/tls/TlsOptions.js"
import { readCertificates } from "../listeners/tls/Certificates.js"
import { chosenHandles } from "../sockets/chosenHandles.js"
import { ConnectionHome, scanIntervalMs } from "../connections/ConnectionHome.js"
import { carryHandle } from "../sockets/HandleCarrier.js"
import { listenedTime } from "../connections/listenedTime.js"
import { carrySocket } from "../sockets/SocketCarrier.js"
import type { TcpHandles } from "../sockets/TcpHandles.js"
import { socketFlush } from "../pacing/TickFlush.js"

export interface DialerOptions {
  readonly connection: ConnectionOptions
  readonly tls: TlsOptions | undefined
  readonly timeoutMs: number
  /** A handler threw: a bug. Its connection is ended. */
  readonly onHandlerFault: (error: unknown) => void
}

/** TLS sockets take it too; their types do not say so. */
const halfOpen: object = { allowHalfOpen: true }

/** Where all of a name's addresses failed, the error has a code and no text. */
const textOf = (error: NodeJS.ErrnoException, isTls: boolean): string => {
  const text = error.message || error.code || String(error)
  return isTls ? calledOverTls(error.code, text) : text
}

/** A socket throws where it is to go beyond. */
const portMax = 65_535
const addressForm = /^(?:\[([^\]]+)\]|([^:]+)):(\d+)$/

export class Dialer {
  private constructor(
    private readonly options: DialerOptions,
    private readonly meters: MetersService,
    private readonly homes: Set<ConnectionHome>,
    private readonly handles: TcpHandles | undefined
  ) {}

  /** Its connections end with the scope. */
  static make(options: DialerOptions, meters: MetersService): Effect.Effect<Dialer, never, Scope> {
    const homes = new Set<ConnectionHome>()
    return Effect.acquireRelease(
      Effect.sync(() => {
        const listenedMs = listenedTime(() => Math.floor(performance.now()))
        return new Ticker(scanIntervalMs, () => {
          const nowMs = listenedMs()
          for (const home of homes) home.scan(nowMs)
        }).unref()
      }),
      (ticker) =>
        Effect.sync(() => {
          ticker.stop()
          for (const home of homes) home.destroyAll()
        })
    ).pipe(
      Effect.andThen(options.tls === undefined ? chosenHandles : Effect.succeed(undefined)),
      Effect.map((handles) => new Dialer(options, meters, homes, handles))
    )
  }

  /** Calls one of the two, once. Gives how to break it off while it is under way. */
  dial(address: string, acceptor: ConnectionAcceptor, failed: (message: string, isRefused?: boolean) => void): () => void {
    const { timeoutMs, tls } = this.options
    const [, ipv6, name, port] = addressForm.exec(address) ?? []
    const host = ipv6 ?? name
    if (host === undefined || port === undefined || Number(port) > portMax) {
      failed(`invalid address ${address}: expected host:port`)
      return () => {}
    }
    let socket: Socket | undefined
    let over = false
    const timer = setTimeout(() => fail(`no answer within ${timeoutMs} ms`), timeoutMs)
    const fail = (message: string, isRefused?: boolean) => {
      if (over) return
      over = true
      clearTimeout(timer)
      socket?.destroy()
      failed(message, isRefused)
    }
    const ready = (made: Socket) => {
      if (over) return
      over = true
      clearTimeout(timer)
      made.removeAllListeners("error")
      made.removeAllListeners("close")
      this.carry(made, address, Number(port), acceptor)
    }
    const begin = (context: SecureContextOptions | undefined) => {
      if (over) return
      const at = { host, port: Number(port), lookup: lookupInTurn }
      const made =
        context === undefined
          ? connectTcp({ ...at, allowHalfOpen: true, noDelay: true }, () => ready(made))
          : connectTls({ ...context, ...at, ...halfOpen, rejectUnauthorized: true }, () => {
              made.setNoDelay(true)
              ready(made)
            })
      socket = made
      made.once("error", (error: NodeJS.ErrnoException) =>
        fail(textOf(error, context !== undefined), error.code === "ECONNREFUSED")
      )
      made.once("close", () => fail("the connection was closed"))
    }
    if (tls === undefined) begin(undefined)
    else readCertificates(tls).then(begin, (error: Error) => fail(error.message))
    return () => fail("broken off")
  }

  private carry(socket: Socket, address: string, port: number, acceptor: ConnectionAcceptor): void {
    const home = new ConnectionHome(
      this.options.tls === undefined ? "tcp" : "tls",
      this.options.connection,
      socketFlush,
      acceptor,
      this.meters,
      this.options.onHandlerFault
    )
    this.homes.add(home)
    const { handles } = this
    const peer = { remoteAddress: address.slice(0, address.lastIndexOf(":")), remotePort: port, localPort: 0 }
    if (handles === undefined) carrySocket(home, socket, peer, undefined)
    else carryHandle({ handles, home }, handles.detach(socket), peer)
    home.whenEmptyOrAfter(undefined, () => this.homes.delete(home))
  }
}
