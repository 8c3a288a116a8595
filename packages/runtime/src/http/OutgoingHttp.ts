/**
 * The client for requests to other servers. Use it instead of `fetch`, which is made for browsers.
 *
 * Invariants
 * - It speaks only HTTP/1.1. With HTTP/2, all requests share one connection, which a timeout does not close and a GOAWAY fails together.
 * - It follows no redirect, because requests carry secrets. It blocks no port, drops no header, and adds only a default `user-agent`.
 * - Every request has a time limit, and every body that is read into memory has a size limit.
 * - Undici is loaded by the first request.
 */
import type { ConnectionOptions } from "node:tls"
import type { Dispatcher } from "undici"
import type { HttpAnswer, HttpRequest, OpenAnswer } from "./HttpMessages.js"
import { exchange } from "./exchange.js"
import { processDispatcher } from "./processDispatcher.js"
import { readAnswer } from "./readAnswer.js"

export interface DirectOptions {
  /** Without `ca`, Node's authorities are trusted, including those of `NODE_EXTRA_CA_CERTS`. */
  readonly tls?: Pick<ConnectionOptions, "ca" | "cert" | "key" | "passphrase" | "servername"> | undefined
  /** For each origin. Further requests wait. Default: no limit. */
  readonly connectionsMax?: number
  /** Default: 10 s. */
  readonly connectMsMax?: number
  /** With false, each connection closes after its request, so the client does not have to be closed. Default: true. */
  readonly keepsAlive?: boolean
  /** With false, `content-encoding` is ignored, as an object store needs: there it describes the stored bytes. Default: true. */
  readonly decompresses?: boolean
}

export class OutgoingHttp {
  /** Uses the connections of the process, and its proxy if Node is configured for one. */
  static readonly shared = new OutgoingHttp({}, processDispatcher)

  /** A client with connections of its own, which never go through a proxy. */
  static direct(options: DirectOptions = {}): OutgoingHttp {
    return new OutgoingHttp(options, () => undefined)
  }

  private agent: Promise<Dispatcher> | undefined
  private isClosed = false

  private constructor(
    private readonly options: DirectOptions,
    private readonly borrowedDispatcher: () => Dispatcher | undefined
  ) {}

  /** Resolves with the whole answer, whatever its status. */
  async send(request: HttpRequest & { readonly answerBytesMax: number }): Promise<HttpAnswer> {
    const { headers, read, status } = await this.open(request)
    return { status, headers, body: await read(request.answerBytesMax) }
  }

  /** Resolves when the answer begins. */
  async open(request: HttpRequest): Promise<OpenAnswer> {
    if (this.isClosed) throw new Error("the HTTP client is closed")
    const answer = await exchange(this.borrowedDispatcher() ?? (await (this.agent ??= this.makeAgent())), request)
    const encoding = this.options.decompresses === false ? undefined : answer.headers.get("content-encoding")
    return { ...answer, read: (bytesMax) => readAnswer(answer.stream, bytesMax, encoding) }
  }

  /** Closes the connections of a direct client. Its unfinished requests fail. */
  async close(): Promise<void> {
    this.isClosed = true
    await (await this.agent)?.destroy()
  }

  private async makeAgent(): Promise<Dispatcher> {
    const { Agent } = await import("./directAgent.js")
    const { connectionsMax = null, connectMsMax = 10_000, keepsAlive = true, tls } = this.options
    return new Agent({ connections: connectionsMax, pipelining: keepsAlive ? 1 : 0, connect: { ...tls, timeout: connectMsMax } })
  }
}
