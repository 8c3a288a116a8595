/**
 * Client connections that another node has given to this one: to the protocols they are connections like those of a listener.
 */
import { parseChecked } from "@effectmq/schemas/json/CheckedJson"
import type { CloseReason } from "../../connections/Connection.js"
import {
  creditFrame,
  dataFrame,
  readRelayFrame,
  RelayKind,
  RelayOpening,
  relayWindowBytes,
  textFrame
} from "./core/RelayFrame.js"
import type { NodeLink, NodeLinkHandler } from "../NodeTransport.js"
import type { Carrier } from "../../connections/Carrier.js"
import { closeReasonOf } from "./closeReasonOf.js"
import { endInSteps } from "../../pacing/endInSteps.js"
import { pieceBytes, RelayOutput } from "./RelayOutput.js"
import type { StreamConnection } from "../../connections/StreamConnection.js"

/** Gives a connection to its protocol; undefined where nobody here speaks it. */
export type RelayAcceptor = (
  opening: RelayOpening,
  carrier: Carrier<StreamConnection>,
  end: HostedConnection
) => StreamConnection | undefined

/** The node's end of one. */
export class HostedConnection {
  readonly output: RelayOutput
  connection: StreamConnection | undefined
  private isReading = true
  /** Came while the protocol did not read; a reason is the end. */
  private held: Array<Buffer | CloseReason> = []
  /** The bytes that have arrived, and that the protocol has not been given. */
  heldBytes = 0
  /** Given to the protocol since the last credit. */
  private taken = 0
  private isOver = false
  private onRecalled: (() => void) | undefined
  /** Takes the place of the frame `close`. */
  private backFrame: Buffer | undefined

  constructor(
    private readonly number: number,
    private readonly host: RelayHost,
    readonly takesBack = false
  ) {
    this.output = new RelayOutput(host.link, number, () => this.connection?.onSent())
  }

  /** What the client sends, or how it has ended. */
  received(next: Buffer | CloseReason): void {
    if (typeof next !== "string") this.heldBytes += next.length
    if (this.held.length > 0 || !this.isReading) this.held.push(next)
    else this.give(next)
    if (typeof next === "string" && this.onRecalled !== undefined) this.giveHeld()
  }

  /** See `WayBack`. */
  recall(onRecalled: () => void): void {
    this.onRecalled = onRecalled
    this.host.link.send(textFrame(RelayKind.recall, this.number, ""))
    if (typeof this.held.at(-1) === "string") this.giveHeld()
  }

  recalled(): void {
    this.giveHeld()
    if (!this.isOver) this.onRecalled?.()
  }

  /** Gives the protocol all input that has arrived, even if it has paused. The window bounds that. */
  giveHeld(): void {
    for (const next of this.held.splice(0)) {
      this.connection?.handleWaitingInput()
      this.give(next)
    }
    this.connection?.handleWaitingInput()
  }

  handBack(word: unknown, unread: ReadonlyArray<Buffer>, placed: (() => void) | undefined): void {
    const { host, number } = this
    const bytes = Buffer.concat(unread)
    for (let at = 0; at < bytes.length; at += pieceBytes)
      host.link.send(dataFrame(number, bytes.subarray(at, at + pieceBytes), RelayKind.unread))
    this.backFrame = textFrame(RelayKind.back, number, JSON.stringify(word))
    if (placed !== undefined) host.placedByNumber.set(number, placed)
    // The remaining output of a slow reader waits on its own node, because this one may be stopping.
    this.output.credited(Number.POSITIVE_INFINITY)
    this.connection?.close("drain")
  }

  setReading(isReading: boolean): void {
    this.isReading = isReading
    if (isReading && this.held.length > 0) this.host.later(() => this.readOn())
  }

  private readOn(): void {
    while (this.isReading && !this.isOver) {
      const next = this.held.shift()
      if (next === undefined) return
      this.give(next)
    }
  }

  private give(next: Buffer | CloseReason): void {
    const { connection } = this
    if (connection === undefined || this.isOver) return
    if (typeof next === "string") {
      if (connection.handleWaitingInput() && !this.isReading) return void this.held.unshift(next)
      connection.onFailed(next)
      this.finish()
      return
    }
    this.heldBytes -= next.length
    this.taken += next.length
    connection.onReceived(next)
    if (this.taken < relayWindowBytes / 4 || this.isOver) return
    this.host.link.send(creditFrame(this.number, this.taken))
    this.taken = 0
  }

  /** The protocol has ended it, and all that it said has left. */
  close(): void {
    this.output.end(this.backFrame ?? textFrame(RelayKind.close, this.number, this.connection?.reasonGiven() ?? ""))
    this.host.later(() => this.finish())
  }

  destroy(): void {
    this.host.placed(this.number)
    if (!this.isOver) this.host.link.send(textFrame(RelayKind.destroy, this.number, this.connection?.reasonGiven() ?? ""))
    this.host.later(() => this.finish())
  }

  /** Nothing more comes or goes. */
  finish(): void {
    if (this.isOver) return
    this.isOver = true
    this.held = []
    this.host.gone(this.number)
    this.connection?.onClosed()
  }
}

const relayCarrier: Carrier<StreamConnection> = {
  send: (connection, bytes) => (connection.socket as HostedConnection).output.write(bytes),
  end: (connection) => (connection.socket as HostedConnection).close(),
  abort: (connection) => (connection.socket as HostedConnection).destroy(),
  unreadBytes: (connection) => (connection.socket as HostedConnection).heldBytes,
  pauseReading: (connection) => (connection.socket as HostedConnection).setReading(false),
  resumeReading: (connection) => (connection.socket as HostedConnection).setReading(true)
}

export class RelayHost implements NodeLinkHandler {
  private readonly hostedByNumber = new Map<number, HostedConnection>()
  /** The callbacks of connections that were handed back. */
  readonly placedByNumber = new Map<number, () => void>()

  constructor(
    readonly link: NodeLink,
    private readonly accept: RelayAcceptor,
    /** Runs a task after this turn. */
    readonly later: (task: () => void) => void
  ) {}

  get size(): number {
    return this.hostedByNumber.size
  }

  gone(number: number): void {
    this.hostedByNumber.delete(number)
  }

  placed(number: number): void {
    this.placedByNumber.get(number)?.()
    this.placedByNumber.delete(number)
  }

  onFrame(bytes: Uint8Array): void {
    const frame = readRelayFrame(bytes)
    if (frame === undefined) return this.link.close("a frame of a relay that cannot be read")
    const { body, connection: number, kind } = frame
    if (kind === RelayKind.open) return this.open(number, body)
    if (kind === RelayKind.close) this.placed(number)
    const hosted = this.hostedByNumber.get(number)
    // It was ended here meanwhile.
    if (hosted === undefined) return
    if (kind === RelayKind.data) hosted.received(body)
    else if (kind === RelayKind.credit) hosted.output.credited(body.readUInt32BE(0))
    else if (kind === RelayKind.recall) hosted.recalled()
    else if (kind === RelayKind.shutdown) {
      hosted.giveHeld()
      hosted.connection?.onShutdown()
    } else hosted.received(closeReasonOf(body.toString()))
  }

  private open(number: number, body: Buffer): void {
    let opening: RelayOpening
    try {
      opening = parseChecked(RelayOpening, body)
    } catch (error) {
      return this.link.close(`the opening of a relayed connection cannot be read: ${(error as SyntaxError).message}`)
    }
    const hosted = new HostedConnection(number, this, opening.takesBack)
    this.hostedByNumber.set(number, hosted)
    const connection = this.accept(opening, relayCarrier, hosted)
    hosted.connection = connection
    if (connection !== undefined) return
    this.gone(number)
    this.link.send(textFrame(RelayKind.destroy, number, "drain"))
  }

  onDrain(): void {
    for (const { output } of this.hostedByNumber.values()) output.goOn()
  }

  onClose(): void {
    for (const number of this.placedByNumber.keys()) this.placed(number)
    const end = (hosted: HostedConnection) => {
      hosted.connection?.onFailed("peer-reset")
      hosted.finish()
    }
    endInSteps(this.hostedByNumber.values(), end, this.later)
  }
}
