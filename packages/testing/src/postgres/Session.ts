/**
 * One connection to the simulated PostgreSQL. It answers the login itself, and groups the client's messages into batches for the backend.
 *
 * All sessions share one backend, so a session keeps what a backend of its own would keep: the names of its prepared statements, its
 * settings and the channels on which it listens.
 */
import { int32 } from "../clients/wire.js"
import type { SimulatedWire } from "../network/SimulatedWire.js"
import { finished, type SocketOwner } from "../sockets/SimulatedSocket.js"
import { decode, encode, type Message, message, text, textAt, valuesOf } from "./messages.js"
import type { Settings } from "./Settings.js"
import { type Statement, statementOf } from "./Statement.js"

/** The messages up to a `Query`, a `Sync` or a `Flush`. */
export interface Batch {
  readonly messages: Array<Message>
  readonly statements: Array<Statement>
}

const protocolVersion3 = 3
/** `SSLRequest` and `GSSENCRequest`. */
const encryptionRequests = [80877103, 80877104]

const listens = /(?:^|;)\s*(un)?listen\s+(?:"((?:[^"]|"")+)"|([^\s;]+))/gi

export class Session {
  /** The settings that differ from those of the server. */
  settings: Settings = new Map()
  readonly channels = new Set<string>()
  private readonly preparedByName = new Map<string, { readonly alias: string; sql: string }>()
  private readonly incarnation: number
  private unread: Buffer = Buffer.alloc(0)
  private batch: Batch = { messages: [], statements: [] }
  private phase: "login" | "open" | "ended" = "login"

  constructor(
    private readonly id: number,
    readonly client: SocketOwner,
    private readonly toClient: SimulatedWire,
    /** The end of the session is submitted as undefined. */
    private readonly submit: (batch: Batch | undefined) => void,
    private readonly serverParameters: Readonly<Record<string, string>>
  ) {
    this.incarnation = client.process.incarnation
  }

  get isClientAlive(): boolean {
    return this.client.process.incarnation === this.incarnation
  }

  /** The messages that remove its prepared statements from the backend. */
  get cleanup(): ReadonlyArray<Message> {
    return [...this.preparedByName.values()].map(({ alias }) => message("C", text(`S${alias}`)))
  }

  receive(bytes: Uint8Array): void {
    this.unread = Buffer.concat([this.unread, bytes])
    try {
      if (this.phase === "login") this.logIn()
      if (this.phase !== "open") return
      const { messages, rest } = decode(this.unread)
      this.unread = rest
      for (const one of messages) if (this.phase === "open") this.take(one)
    } catch (error) {
      if (!(error instanceof RangeError)) throw error
      this.send([message("E", ["SFATAL", "C08P01", `Minvalid message: ${error.message}`, ""].map(text))])
      this.end()
    }
  }

  send(messages: ReadonlyArray<Message>): void {
    if (messages.length > 0) this.toClient.send({ frame: encode(messages) })
  }

  end(): void {
    if (this.phase === "ended") return
    this.phase = "ended"
    this.submit(undefined)
  }

  /** Called once the backend has run everything that came before the end. */
  disconnect(): void {
    this.toClient.send(finished)
  }

  /** Called for each statement that has succeeded. */
  remember({ sql }: Statement): void {
    for (const [, isUnlisten, quoted, plain] of sql.matchAll(listens)) {
      const channel = quoted?.replaceAll('""', '"') ?? plain.toLowerCase()
      if (!isUnlisten) this.channels.add(channel)
      else if (plain === "*") this.channels.clear()
      else this.channels.delete(channel)
    }
  }

  /** Every user and every name of a database is accepted. */
  private logIn(): void {
    const { unread } = this
    if (unread.length < 8 || unread.length < unread.readUInt32BE(0)) return
    this.unread = unread.subarray(unread.readUInt32BE(0))
    if (encryptionRequests.includes(unread.readUInt32BE(4))) return this.toClient.send({ frame: Buffer.from("N") })
    // The remaining kind is a request to cancel a statement, and no statement takes time.
    if (unread.readUInt16BE(4) !== protocolVersion3) return this.end()
    const options = /\0options\0([^\0]*)/.exec(unread.toString("utf8", 7, unread.readUInt32BE(0)))?.[1] ?? ""
    const settings = [...options.matchAll(/(?:-c\s*|--)([\w.]+)=(\S+)/g)]
    this.settings = new Map(settings.map(([, name, value]) => [name, value]))
    const parameters = Object.entries(this.serverParameters).map((entry) => message("S", entry.map(text)))
    this.send([message("R", int32(0)), ...parameters, message("K", int32(this.id), int32(0)), message("Z", Buffer.from("I"))])
    this.phase = "open"
  }

  private take(one: Message): void {
    if (one.type === "X") return this.end()
    const { batch } = this
    batch.messages.push(this.translate(one))
    if (!"QSH".includes(one.type)) return
    this.batch = { messages: [], statements: [] }
    this.submit(batch)
  }

  /** Gives prepared statements names that no other session uses, and collects the statements of the batch. */
  private translate(one: Message): Message {
    const { body, type } = one
    if (type === "Q") this.batch.statements.push(statementOf(textAt(body)[0]))
    if (type === "P") {
      const [name, rest] = textAt(body)
      const prepared = this.prepared(name)
      prepared.sql = textAt(rest)[0]
      return message(type, text(prepared.alias), rest)
    }
    if (type === "B") {
      const [portal, afterPortal] = textAt(body)
      const [name, rest] = textAt(afterPortal)
      const { alias, sql } = this.prepared(name)
      this.batch.statements.push(statementOf(sql, valuesOf(rest.subarray(2 + 2 * rest.readUInt16BE(0)))))
      return message(type, text(portal), text(alias), rest)
    }
    const namesStatement = (type === "D" || type === "C") && body.toString("latin1", 0, 1) === "S"
    return namesStatement ? message(type, text(`S${this.prepared(textAt(body, 1)[0]).alias}`)) : one
  }

  private prepared(name: string) {
    const { preparedByName } = this
    const prepared = preparedByName.get(name) ?? { alias: `session${this.id}_${preparedByName.size}`, sql: "" }
    // The unnamed statement is replaced by each Parse, which a named one is not.
    preparedByName.set(name, name === "" ? { ...prepared, alias: "" } : prepared)
    return preparedByName.get(name) as typeof prepared
  }
}
