/**
 * A connection until it is open: protocol headers [AMQP-1.0 2.2], SASL [5.3], and open [2.7.1], whose `hostname` names the virtual host.
 *
 * A client that skips SASL is anonymous, and is served where the mechanism ANONYMOUS is offered.
 */
import { rabbitProfile } from "@effectmq/schemas/RabbitProfile"
import { ByteReader } from "@effectmq/bytes/ByteReader"
import type { Connection, ConnectionHandler } from "@effectmq/network/connections/Connection"
import { parsePlain } from "@effectmq/security/sasl/core/SaslPlain"
import { tooManyLogins } from "../connections/tooManyLogins.js"
import type {
  HostElsewhere,
  LoggedIn,
  LoginRequest,
  LoginWaiter,
  OpenedHost,
  RelayedClient
} from "../connections/ConnectionContext.js"
import { loginRefused } from "../events/clientLifecycle.js"
import { Amqp10Error } from "../codec/amqp10/Amqp10Error.js"
import { type Composite, composite, compositeOf } from "../codec/amqp10/Composite.js"
import { amqpHeader, encodeFrame, frameHeadBytes, frameMin, frameSizeAt, FrameType, saslHeader } from "../codec/amqp10/Frames.js"
import { boolean, lookUp, pairsOf, string, symbol, textOf } from "../codec/amqp10/Value.js"
import { readValue } from "../codec/amqp10/ValueReader.js"
import { limits } from "../codec/amqp10/limits.js"
import { type Amqp10Context, nodeNameOf } from "./Peer.js"

/** The name under which connections are relayed between nodes. */
export const relayedProtocol = "amqp-1.0"

/** What the node that a client came to tells the one that has its virtual host. */
export interface RelayedPeer {
  readonly client: Pick<RelayedClient, "principal" | "clientId">
  /** The client's open frame, in base64. */
  readonly open: string
}

export interface OpeningPeer {
  readonly output: Connection
  readonly context: Amqp10Context
  readonly isClosed: boolean
  username: string | undefined
  clientId: string
  hold(): void
  release(): void
  reviewRights(): void
  failConnection(error: Amqp10Error): void
  /** The client is in, and the broker's open is written. */
  begin(opened: OpenedHost, open: Composite<"open">): void
  handTo(take: (first: ReadonlyArray<Buffer>) => ConnectionHandler): void
}

type Stage = "header" | "init" | "response" | "login" | "second-header" | "open" | "opening" | "answered"

const SaslCode = { ok: 0, auth: 1, sysTemp: 4 } as const
const hostPrefix = "vhost:"

const outOfTurn = (what: string) => new Amqp10Error("amqp:illegal-state", `unexpected ${what}`, "connection")

export class Opening implements LoginWaiter {
  cancelLogin: LoginWaiter["cancelLogin"] = undefined
  private stage: Stage = "header"
  private loggedIn: LoggedIn | undefined = undefined
  /** Its `clientId` is replaced at open, where the client first says its name. */
  private request: { -readonly [Key in keyof LoginRequest]: LoginRequest[Key] } | undefined = undefined

  constructor(private readonly peer: OpeningPeer) {}

  /** All up to open was said on another node. */
  relayed({ client, open }: RelayedPeer): void {
    const { context, output } = this.peer
    this.peer.username = client.principal.user
    this.loggedIn = context.relayed(client, output.remoteAddress, output.transport)
    this.stage = "open"
    const frame = Buffer.from(open, "base64")
    this.performative(compositeOf(readValue(new ByteReader(frame, frameHeadBytes))) as Composite, client.clientId)
  }

  header(header: Buffer): void {
    const { output } = this.peer
    const isFirst = this.stage === "header"
    if (isFirst && header.equals(saslHeader)) {
      this.stage = "init"
      output.write(saslHeader)
      output.write(encodeFrame(FrameType.sasl, 0, composite("saslMechanisms", { saslServerMechanisms: this.mechanisms() })))
    } else if (!header.equals(amqpHeader) || !(isFirst || this.stage === "second-header")) throw outOfTurn("this protocol header")
    else if (!isFirst) this.greet()
    else if (!this.mechanisms().includes("ANONYMOUS")) this.demandSasl()
    else this.login("ANONYMOUS", undefined, (isIn) => (isIn ? this.greet() : this.demandSasl()))
  }

  sasl(frame: Composite): void {
    if (frame.kind === "saslResponse" && this.stage === "response") return this.authenticate("PLAIN", frame.response)
    if (frame.kind !== "saslInit" || this.stage !== "init") throw outOfTurn(frame.kind)
    if (frame.mechanism !== "PLAIN" || frame.initialResponse !== undefined)
      return this.authenticate(frame.mechanism, frame.initialResponse)
    this.stage = "response"
    this.peer.output.write(encodeFrame(FrameType.sasl, 0, composite("saslChallenge", { challenge: Buffer.alloc(0) })))
  }

  performative(open: Composite, relayedId?: string): void {
    const { loggedIn, peer } = this
    if (open.kind !== "open" || this.stage !== "open" || loggedIn === undefined) throw outOfTurn(open.kind)
    const { containerId, hostname, idleTimeOut = 0, maxFrameSize, properties } = open
    if (maxFrameSize < frameMin)
      throw new Amqp10Error("amqp:frame-size-too-small", `max-frame-size is below ${frameMin}`, "connection")
    if (idleTimeOut > 0 && idleTimeOut < limits.idleTimeoutMsMin)
      throw new Amqp10Error("amqp:not-allowed", `idle-time-out is below ${limits.idleTimeoutMsMin} ms`, "connection")
    peer.clientId = relayedId ?? ((textOf(lookUp(properties, "connection_name")) || containerId).slice(0, 255) || peer.clientId)
    if (this.request !== undefined) this.request.clientId = peer.clientId
    this.stage = "opening"
    peer.hold()
    const answer: Parameters<LoggedIn["open"]>[1] = (opened) => {
      if ("home" in opened) return this.relay(opened, open)
      if ("refused" in opened)
        peer.failConnection(
          new Amqp10Error(opened.isPassing === true ? "amqp:connection:forced" : "amqp:not-allowed", opened.refused)
        )
      else if (peer.isClosed || this.stage !== "opening") opened.left()
      else {
        // The name beside a token is not checked, and `user-id` is checked against this one.
        const principal = opened.principal()
        if (principal?.external !== undefined) peer.username = principal.user
        this.answerOpen(false)
        peer.begin(opened, open)
      }
      peer.release()
    }
    loggedIn.open(hostname?.startsWith(hostPrefix) === true ? hostname.slice(hostPrefix.length) : "/", answer, () =>
      peer.reviewRights()
    )
  }

  /** Before an error: whether close can be sent. It must follow an open. */
  prepareClose(): boolean {
    if (this.stage === "open" || this.stage === "opening") this.answerOpen(true)
    return this.stage === "answered"
  }

  private answerOpen(isFailing: boolean): void {
    const { context, output } = this.peer
    const { channelMax, frameMax, heartbeatSeconds, platform, product, version10 = rabbitProfile.version } = context.options
    const properties = pairsOf(symbol, {
      product: string(product),
      version: string(version10),
      platform: string(platform),
      node: string(nodeNameOf(context)),
      ...(isFailing && { "amqp:connection-establishment-failed": boolean(true) })
    })
    const open = composite("open", {
      containerId: nodeNameOf(context),
      maxFrameSize: frameMax,
      channelMax,
      // Half of the real one, as the standard advises.
      idleTimeOut: heartbeatSeconds === 0 ? undefined : heartbeatSeconds * 500,
      offeredCapabilities: ["LINK_PAIR_V1_0", "ANONYMOUS-RELAY"],
      properties
    })
    this.stage = "answered"
    output.write(encodeFrame(FrameType.amqp, 0, open))
  }

  private mechanisms(): ReadonlyArray<string> {
    const { context, output } = this.peer
    const offered = ["PLAIN"]
    if (context.options.anonymous || context.isOpen()) offered.push("ANONYMOUS")
    if (output.peerCertificate !== undefined && context.options.external !== false) offered.push("EXTERNAL")
    return offered
  }

  private greet(): void {
    this.stage = "open"
    this.peer.output.write(amqpHeader)
  }

  private demandSasl(): void {
    this.peer.output.write(saslHeader)
    this.peer.failConnection(new Amqp10Error("amqp:unauthorized-access", "the client must authenticate with SASL"))
  }

  private authenticate(mechanism: string, response: Buffer | undefined): void {
    const { peer } = this
    const answer = (isIn: boolean, isOverloaded = false): void => {
      const code = isIn ? SaslCode.ok : isOverloaded ? SaslCode.sysTemp : SaslCode.auth
      peer.output.write(encodeFrame(FrameType.sasl, 0, composite("saslOutcome", { code })))
      if (isIn) this.stage = "second-header"
      else if (isOverloaded) peer.failConnection(new Amqp10Error("amqp:connection:forced", tooManyLogins))
      else peer.failConnection(new Amqp10Error("amqp:unauthorized-access", `login with ${mechanism.slice(0, 20)} was refused`))
    }
    const secret = mechanism === "PLAIN" && response !== undefined ? parsePlain(response) : undefined
    if (this.mechanisms().includes(mechanism) && (mechanism !== "PLAIN" || secret !== undefined))
      return this.login(mechanism, secret, answer)
    loginRefused(peer, mechanism)
    answer(false)
  }

  private login(
    mechanism: string,
    secret: Pick<LoginRequest, "username" | "password"> | undefined,
    done: (isIn: boolean, isOverloaded: boolean) => void
  ): void {
    const { peer } = this
    const { context, output } = peer
    const certificate = mechanism === "EXTERNAL" ? output.peerCertificate : undefined
    const username = secret?.username ?? (certificate && context.userOfCertificate(certificate))
    const { clientId } = peer
    this.request = {
      username,
      password: secret?.password,
      mechanism,
      certificate,
      address: output.remoteAddress,
      transport: output.transport,
      clientId,
      waiter: this
    }
    peer.username = username
    this.stage = "login"
    peer.hold()
    context.login(this.request, (loggedIn, isOverloaded = false) => {
      this.loggedIn = loggedIn
      if (loggedIn === undefined && !isOverloaded) loginRefused(peer, mechanism)
      if (!peer.isClosed) done(loggedIn !== undefined, isOverloaded)
      peer.release()
    })
  }

  /** From here on the client speaks with the node that has the virtual host. */
  private relay({ home, principal }: HostElsewhere, open: Composite<"open">): void {
    const { peer } = this
    const { clientId, context, output } = peer
    const frame = encodeFrame(FrameType.amqp, 0, composite("open", open))
    const word: RelayedPeer = { client: { principal, clientId }, open: frame.toString("base64") }
    // The frame that asked for it may still be being taken, and those behind it are not held yet.
    context.afterTick(() => {
      const { relay } = context
      if (peer.isClosed || relay === undefined || this.stage !== "opening") return
      const offer = { protocol: relayedProtocol, word, answered: () => {}, packetSizeAt: frameSizeAt }
      peer.handTo((first) => relay.pass(output, home, { ...offer, first }))
    })
  }
}
