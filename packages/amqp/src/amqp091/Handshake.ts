/**
 * The methods of channel 0 [AMQP 2.2.4]: start, secure, tune, open, close, and a new secret.
 */
import { ownCopy } from "@effectmq/runtime/memory/OwnCopies"
import { bool, tableOf, text, table, type FieldTable } from "../codec/FieldTable.js"
import { ByteReader } from "@effectmq/bytes/ByteReader"
import { ByteWriter } from "@effectmq/bytes/ByteWriter"
import { parsePlain } from "@effectmq/security/sasl/core/SaslPlain"
import { readTable, writeTable } from "../codec/FieldTable.js"
import type { Method, MethodOf } from "../codec/Methods.js"
import { AmqpError } from "../codec/ReplyCode.js"
import type { ConnectionHandler } from "@effectmq/network/connections/Connection"
import type { PacketTap } from "@effectmq/network/clients/PacketTap"
import type { ChannelConnection } from "./ChannelConnection.js"
import { tooManyLogins } from "../connections/tooManyLogins.js"
import { frameMin } from "../AmqpOptions.js"
import type { HostElsewhere, LoggedIn, LoginWaiter, OpenedHost, RelayedClient } from "../connections/ConnectionContext.js"
import { connectionOpened, loginRefused } from "../events/clientLifecycle.js"
import { followPacketTrace } from "./packetTrace.js"

/** What RabbitMQ lists, and what is true here. */
const capabilities = [
  "publisher_confirms",
  "exchange_exchange_bindings",
  "basic.nack",
  "consumer_cancel_notify",
  "connection.blocked",
  "consumer_priorities",
  "authentication_failure_close",
  "per_consumer_qos",
  "direct_reply_to"
]

type Stage = "start" | "login" | "tune" | "open" | "opening" | "running"

interface Secret {
  readonly username: string | undefined
  readonly password: Buffer | undefined
}

/** A field table without its length, with LOGIN and PASSWORD. */
const amqPlainSecret = (response: Buffer): Secret | undefined => {
  const size = Buffer.alloc(4)
  size.writeUInt32BE(response.length)
  const fields = readTable(new ByteReader(Buffer.concat([size, response])))
  const login = fields.get("LOGIN")
  const password = fields.get("PASSWORD")
  if (login?.type !== "S" || (password?.type !== "S" && password?.type !== "S-bytes")) return undefined
  return { username: login.value, password: ownCopy(Buffer.from(password.value)) }
}

interface OpeningConnection
  extends Pick<
    ChannelConnection<never>,
    "budget" | "can" | "context" | "fail" | "hold" | "isClosed" | "output" | "release" | "send"
  > {
  readonly channelMax: number
  readonly frameMax: number
  username: string | undefined
  clientId: string
  clientProperties: FieldTable
  clientCapabilities: FieldTable
  opened: OpenedHost | undefined
  tap: PacketTap | undefined
  tuned(channelMax: number, frameMax: number, heartbeatSeconds: number): void
  reviewRights(): void
  followAlarm(): void
  handTo(take: (first: ReadonlyArray<Buffer>) => ConnectionHandler): void
  closeOnRequest(): void
}

export class Handshake implements LoginWaiter {
  cancelLogin: LoginWaiter["cancelLogin"] = undefined
  private stage: Stage = "start"
  private loggedIn: LoggedIn | undefined = undefined
  private mechanism = ""
  private heartbeatSeconds = 0

  constructor(private readonly connection: OpeningConnection) {}

  begin(): void {
    const { options } = this.connection.context
    const clusterName = this.connection.context.clusterName()
    const serverProperties = tableOf({
      ...(clusterName !== undefined && { cluster_name: text(clusterName) }),
      capabilities: table(Object.fromEntries(capabilities.map((name) => [name, bool(true)]))),
      product: text(options.product),
      version: text(options.version),
      platform: text(options.platform),
      copyright: text("Apache-2.0"),
      information: text("EffectMQ speaks AMQP 0-9-1 as RabbitMQ does")
    })
    this.connection.send(0, "connection.start", {
      versionMajor: 0,
      versionMinor: 9,
      serverProperties,
      mechanisms: Buffer.from(this.mechanisms().join(" ")),
      locales: Buffer.from("en_US")
    })
  }

  /** All up to connection.open was said on another node. */
  relayed(client: RelayedClient): void {
    const { context, output } = this.connection
    this.restore(client)
    this.loggedIn = context.relayed(client, output.remoteAddress, output.transport)
    this.open(client.virtualHost)
  }

  /** Another process has answered connection.open too. */
  moved(client: RelayedClient, opened: OpenedHost): void {
    this.restore(client)
    this.run(opened)
  }

  /** The result of the handshake, for another node or process. */
  describe(virtualHost: string, principal: RelayedClient["principal"]): RelayedClient {
    const { connection, heartbeatSeconds } = this
    const { channelMax, clientId, frameMax } = connection
    const clientProperties = tableText(connection.clientProperties)
    return { principal, clientId, virtualHost, clientProperties, channelMax, frameMax, heartbeatSeconds }
  }

  private restore({ channelMax, clientId, clientProperties, frameMax, heartbeatSeconds, principal }: RelayedClient): void {
    const { connection } = this
    this.knowClient(readTable(new ByteReader(Buffer.from(clientProperties, "base64"))))
    connection.username = principal.user
    connection.clientId = clientId
    followPacketTrace(connection)
    connection.tuned(channelMax, frameMax, heartbeatSeconds)
  }

  private run(opened: OpenedHost): void {
    const { connection } = this
    connection.opened = opened
    connection.budget.tenant = opened.tenant ?? ""
    connection.followAlarm()
    this.stage = "running"
    connection.output.established()
  }

  method(method: Method): void {
    switch (method.name) {
      case "connection.start-ok":
        return this.at("start", method.name, () => this.login(method))
      case "connection.tune-ok":
        return this.at("tune", method.name, () => this.tune(method))
      case "connection.open":
        return this.at("open", method.name, () => this.open(method.virtualHost))
      case "connection.close":
        return this.connection.closeOnRequest()
      case "connection.update-secret":
        return this.at("running", method.name, () => this.updateSecret(method.newSecret))
      default:
        throw new AmqpError("commandInvalid", `unexpected method ${method.name} on channel 0`, method.name)
    }
  }

  private updateSecret(secret: Buffer): void {
    const { connection } = this
    const answer = (isAccepted: boolean, isOverloaded = false): void => {
      if (isAccepted) connection.reviewRights()
      else if (isOverloaded)
        connection.fail(undefined, new AmqpError("connectionForced", tooManyLogins), "connection.update-secret")
      else connection.fail(undefined, new AmqpError("notAllowed", "the new secret was refused"), "connection.update-secret")
      if (connection.opened !== undefined) connection.send(0, "connection.update-secret-ok", {})
      connection.release()
    }
    connection.hold()
    if (connection.opened === undefined) answer(false)
    else connection.opened.updateSecret(secret, answer)
  }

  private mechanisms(): ReadonlyArray<string> {
    const { context, output } = this.connection
    const offered = ["PLAIN", "AMQPLAIN"]
    if (context.options.anonymous) offered.push("ANONYMOUS")
    if (output.peerCertificate !== undefined && context.options.external !== false) offered.push("EXTERNAL")
    return offered
  }

  private at(stage: Stage, name: Method["name"], act: () => void): void {
    if (this.stage !== stage) throw new AmqpError("commandInvalid", `unexpected method ${name}`, name)
    act()
  }

  private login({ clientProperties, mechanism, response }: MethodOf<"connection.start-ok">): void {
    const { connection } = this
    const { context, output } = connection
    this.knowClient(clientProperties)
    if (!this.mechanisms().includes(mechanism)) {
      throw new AmqpError("commandInvalid", `unknown authentication mechanism '${mechanism}'`, "connection.start-ok")
    }
    this.mechanism = mechanism
    const certificate = mechanism === "EXTERNAL" ? output.peerCertificate : undefined
    const secret: Secret | undefined =
      mechanism === "PLAIN"
        ? parsePlain(response)
        : mechanism === "AMQPLAIN"
          ? amqPlainSecret(response)
          : { username: certificate && context.userOfCertificate(certificate), password: undefined }
    if (secret === undefined)
      throw new AmqpError("syntaxError", `the response of ${mechanism} cannot be read`, "connection.start-ok")
    connection.username = secret.username
    connection.clientId = nameOf(clientProperties) ?? `amqp-${output.id}`
    followPacketTrace(connection)
    this.stage = "login"
    connection.hold()
    context.login(
      {
        ...secret,
        mechanism,
        certificate,
        address: output.remoteAddress,
        transport: output.transport,
        clientId: connection.clientId,
        waiter: this
      },
      (loggedIn, isOverloaded = false) => {
        if (!connection.isClosed) this.answerLogin(loggedIn, isOverloaded)
        connection.release()
      }
    )
  }

  private knowClient(clientProperties: FieldTable): void {
    const { connection } = this
    connection.clientProperties = clientProperties
    const given = clientProperties.get("capabilities")
    if (given?.type === "F") connection.clientCapabilities = given.value
  }

  private answerLogin(loggedIn: LoggedIn | undefined, isOverloaded: boolean): void {
    const { connection } = this
    const { channelMax, frameMax, heartbeatSeconds } = connection.context.options
    if (loggedIn !== undefined) {
      this.loggedIn = loggedIn
      this.stage = "tune"
      connection.send(0, "connection.tune", { channelMax, frameMax, heartbeat: heartbeatSeconds })
      return
    }
    if (isOverloaded) return connection.fail(undefined, new AmqpError("connectionForced", tooManyLogins), undefined)
    loginRefused(connection, this.mechanism)
    const explanation = `Login was refused using authentication mechanism ${this.mechanism}. For details see the broker logfile.`
    // A client that does not know better takes a closed socket for a refused login.
    if (connection.can("authentication_failure_close"))
      connection.fail(undefined, new AmqpError("accessRefused", explanation), undefined)
    else connection.output.close("closed-by-broker")
  }

  /** The client may ask for less than was offered, not for more; 0 is no limit, and so more. */
  private tune({ channelMax, frameMax, heartbeat }: MethodOf<"connection.tune-ok">): void {
    const { options } = this.connection.context
    const check = (name: string, value: number, most: number): void => {
      if (most === 0 || (value !== 0 && value <= most)) return
      throw new AmqpError(
        "notAllowed",
        `negotiated ${name} = ${value} is higher than the maximum allowed value (${most})`,
        "connection.tune-ok"
      )
    }
    check("channel_max", channelMax, options.channelMax)
    check("frame_max", frameMax, options.frameMax)
    if (frameMax < frameMin) {
      throw new AmqpError(
        "notAllowed",
        `negotiated frame_max = ${frameMax} is lower than the minimum allowed value (${frameMin})`,
        "connection.tune-ok"
      )
    }
    this.connection.tuned(channelMax, frameMax, heartbeat)
    this.heartbeatSeconds = heartbeat
    this.stage = "open"
  }

  private open(virtualHost: string): void {
    const { connection, loggedIn } = this
    this.stage = "opening"
    connection.hold()
    const answer: Parameters<LoggedIn["open"]>[1] = (opened) => {
      if ("refused" in opened) {
        const error = new AmqpError(opened.isPassing === true ? "connectionForced" : "notAllowed", opened.refused)
        if (!connection.isClosed) connection.fail(undefined, error, "connection.open")
      } else if ("home" in opened) {
        if (!connection.isClosed) this.relay(virtualHost, opened)
        return
      } else if (connection.isClosed) {
        opened.left()
      } else {
        // The name beside a token is not checked, and `user_id` is checked against this one.
        const principal = opened.principal()
        if (principal?.external !== undefined) connection.username = principal.user
        this.run(opened)
        connectionOpened(connection, "AMQP 0-9-1")
        connection.send(0, "connection.open-ok", { knownHosts: "" })
      }
      connection.release()
    }
    loggedIn?.open(virtualHost, answer, () => connection.reviewRights())
  }

  /** From here on the client speaks with the node that has the virtual host. */
  private relay(virtualHost: string, { home, principal }: HostElsewhere): void {
    const { connection } = this
    const { context, output } = connection
    const word = this.describe(virtualHost, principal)
    const { relay } = context
    if (relay === undefined) return
    // The frame that asked for it is still being taken, and those behind it are not held yet.
    context.afterTick(() => {
      if (connection.isClosed) return
      connection.handTo((first) => relay.pass(output, home, { protocol: "amqp", word, first, answered: () => {} }))
    })
  }
}

const tableText = (fields: FieldTable): string => {
  const writer = new ByteWriter()
  writeTable(writer, fields)
  return writer.view().toString("base64")
}

const nameOf = (clientProperties: FieldTable): string | undefined => {
  const name = clientProperties.get("connection_name")
  return name?.type === "S" && name.value !== "" ? name.value : undefined
}
