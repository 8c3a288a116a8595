/**
 * Holds back the requests of a connection while its client is authenticated outside a request, or while its rights are looked up.
 */
import { BytesError } from "@effectmq/bytes/BytesError"
import type { CloseReason } from "@effectmq/network/connections/Connection"
import * as Effect from "effect/Effect"
import type { Session } from "../sessions/Session.js"
import type { ServerContext } from "./ServerContext.js"

export interface LoginGateHost {
  readonly context: Pick<ServerContext, "log" | "login" | "run" | "sasl">
  readonly session: Session
  /** Begins the requests that can begin. */
  advance(): void
  close(reason: CloseReason): void
}

export class LoginGate {
  /** Set while requests must wait. */
  private stop: (() => void) | undefined = undefined

  constructor(private readonly host: LoginGateHost) {}

  get isOpen(): boolean {
    return this.stop === undefined
  }

  /** Abandons the login or the lookup, because the connection has ended. */
  cancel(): void {
    this.stop?.()
  }

  /** A client that sends a request without SASL is authenticated by its certificate, or anonymously. */
  loginWithoutSasl(): void {
    const { context, session } = this.host
    if (session.sasl !== undefined) throw new BytesError("request received before SASL authentication completed")
    let isDone = false
    const stop = context.run(Effect.result(context.login.plain(session)), (result) => {
      isDone = true
      this.stop = undefined
      if (result?._tag !== "Success") {
        const reason = result?._tag === "Failure" ? result.failure.message : "the login failed"
        context.log("debug", "refused a Kafka client without SASL", { address: session.connection.remoteAddress, reason })
        this.host.close("closed-by-broker")
        return
      }
      this.host.advance()
    })
    if (!isDone) this.stop = stop
  }

  /** After version 0 of SaslHandshake, a token and its answer have only a length, and no header. */
  checkBareToken(token: Buffer): void {
    const { context, session } = this.host
    const { connection } = session
    let isDone = false
    const stop = context.run(Effect.result(context.sasl.step(session, token)), (result) => {
      isDone = true
      this.stop = undefined
      if (result?._tag !== "Success") {
        connection.close("closed-by-broker")
        return
      }
      const length = Buffer.alloc(4)
      length.writeInt32BE(result.success.length)
      connection.write(length)
      connection.write(result.success)
      setImmediate(() => this.host.advance())
    })
    if (!isDone) this.stop = stop
  }

  awaitRights(lookup: Promise<unknown>): void {
    let isStopped = false
    this.stop = () => (isStopped = true)
    void lookup.then(() => {
      if (isStopped) return
      this.stop = undefined
      this.host.advance()
    })
  }
}
