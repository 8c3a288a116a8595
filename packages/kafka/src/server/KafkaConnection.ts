/**
 * One connection: takes requests out of what is received, has each handled, and answers in the order in which they came.
 *
 * Invariants
 * - A request begins when all before it are answered, or when all of them are of its own API and that `overlaps`.
 * - While more than a few requests wait, or the client does not read its answers, nothing more is read from it.
 * - Produce requests that came whole are handled even if their client has left: with acks=0 it does not wait.
 * - Requests count in the memory budget until they are answered or with storage, and answers until they are sent.
 * - What breaks the protocol ends the connection: no answer would be understood.
 */
import { BytesError } from "@effectmq/bytes/BytesError"
import type { CloseReason, Connection, ConnectionHandler } from "@effectmq/network/connections/Connection"
import { actingAs, actorOf } from "@effectmq/security/audit/AuditActor"
import * as Effect from "effect/Effect"
import { unsupportedApiVersions } from "../apis/ApiVersions.js"
import { produce } from "../apis/Produce.js"
import { apiVersionsKey, type ApiTable, type RequestOf } from "../codec/ApiTable.js"
import { RequestFrames } from "../codec/RequestFrames.js"
import { readRequestHeader } from "../codec/RequestHeader.js"
import { WireReader } from "../codec/WireReader.js"
import { Exchange } from "./Exchange.js"
import { elementBytes, elementsSetting, isConsumerApi, limits, raisedWithElements, requestElementsMaxOf } from "../limits.js"
import { learnRights } from "./learnRights.js"
import { openNamed, openWaiting } from "./openNamed.js"
import { noteDropped } from "../produce/noteDropped.js"
import { noMemoryForRequest, SteppedRequest } from "./SteppedRequest.js"
import { TooManyElements } from "./TooManyElements.js"
import { PendingAnswer } from "../requests/PendingAnswer.js"
import type { ServedApi, ServerContext } from "./ServerContext.js"
import { Session } from "../sessions/Session.js"
import { LoginGate } from "./LoginGate.js"
import { tracePacket } from "./tracePacket.js"
import { writeResponse } from "./writeResponse.js"

/** Requests that wait before reading stops. */
const waitingMax = 64
const waitingBytesMax = 1024 * 1024
/** Longest request of a client that has not shown who it is. */
const strangerBytesMax = 64 * 1024
/** A longer request of a consumer is decoded in steps. */
const decodedAtOnceBytesMax = 128 * 1024

/** Work units of a request, and of each element in it. */
const requestUnits = 32
const elementUnits = 8

const pausedForRequests = 1
const pausedForAnswers = 2

const noBytes = Buffer.alloc(0)

const isProduce = (frame: Buffer): boolean => frame.length >= 2 && frame.readInt16BE(0) === produce.table.key

const unsupportedVersion = ({ name, versions: [first, last] }: ApiTable, version: number): BytesError => {
  const remedy =
    version < first
      ? "upgrade the client, or set its Kafka version to 0.10.2 or later"
      : "set the client's Kafka version to 4.3 or earlier"
  return new BytesError(`${name} has no version ${version} here, only ${first} to ${last}: ${remedy}`)
}

export class KafkaConnection implements ConnectionHandler {
  readonly session: Session
  private readonly frames: RequestFrames
  private readonly reader = new WireReader()
  private waiting: Array<Buffer> = []
  /** Begun and not answered, oldest first. */
  private begun: Array<Exchange> = []
  /** The first waiting request, while it is being decoded. */
  private stepped: SteppedRequest | undefined = undefined
  /** The first waiting request, once it has had to wait for its client's rights. */
  private parked: { readonly frame: Buffer; readonly request: RequestOf<ApiTable>; readonly elements: number } | undefined =
    undefined
  private isAdvancing = false
  private hasYielded = false
  private isStopping = false
  private readonly gate: LoginGate = new LoginGate(this)
  private readonly onFrame = (frame: Buffer): void => {
    if (!this.session.takeMemory(frame.length)) throw new BytesError(noMemoryForRequest)
    this.waiting.push(frame)
  }
  private readonly onTurn = (): void => {
    this.hasYielded = false
    this.advance()
  }

  constructor(
    readonly connection: Connection,
    readonly context: ServerContext,
    listenerName: string | undefined
  ) {
    this.session = new Session(connection, listenerName)
    this.frames = new RequestFrames(context.memory.shareOf(this.session.budget), (length) => this.allows(length))
    connection.setIdleTimeout(context.options.current.idleMs)
  }

  onData(chunk: Buffer): void {
    if (this.closeIfRevoked()) return
    try {
      this.frames.read(chunk, this.onFrame)
    } catch (error) {
      this.broken(error)
      return
    }
    this.advance()
    if (this.isBacklogOver(waitingMax)) this.connection.pause(pausedForRequests)
  }

  absorb(shared: Buffer, length: number): boolean {
    return this.frames.absorb(shared, length)
  }

  onDrain(): void {
    this.connection.resume(pausedForAnswers)
    this.advance()
  }

  onClose(reason: CloseReason): void {
    this.session.isClosed = true
    this.frames.clear()
    this.stepped = undefined
    const hasLeft = reason === "peer-closed" || reason === "peer-reset" || (reason === "drain" && this.isStopping)
    if (!hasLeft || this.session.sasl !== undefined) return this.release()
    if (this.session.droppedRequests !== undefined) this.context.finishing.add(this)
    this.waiting = this.waiting.filter(isProduce)
    if (this.begun[0]?.served.table !== produce.table) this.cancelBegun()
    this.advance()
  }

  /** The unfinished request is freed now, because `onClose` comes only after all other readable sockets have been read. */
  onEvicted(): void {
    this.frames.clear()
    this.log("warn", "disconnected a Kafka client: it held memory that the node needs", {})
  }

  /** Clients take a closed connection as a broker that goes away, and look for another. A producer with acks=0 is read until it notices. */
  onShutdown(): void {
    this.isStopping = this.session.droppedRequests !== undefined
    if (!this.isStopping || !this.connection.endOutput()) this.connection.close("drain")
  }

  log(level: "info" | "warn", message: string, fields: Record<string, unknown>): void {
    this.context.log(level, message, { address: this.connection.remoteAddress, ...fields })
  }

  close(reason: CloseReason): void {
    if (this.session.isClosed) this.release()
    else this.connection.close(reason)
  }

  /** Clients that lose their login are disconnected in steps. Until then, no request of theirs begins or is answered. */
  private closeIfRevoked(): boolean {
    if (this.context.login.admits(this.session)) return false
    this.close("closed-by-broker")
    return true
  }

  private release(): void {
    this.context.finishing.delete(this)
    noteDropped(this, this.waiting.filter(isProduce).length)
    this.waiting = []
    this.gate.cancel()
    this.cancelBegun()
    this.session.endFetches()
    for (const shares of this.session.shares?.values() ?? []) shares.close()
    this.context.login.left(this.session)
  }

  private cancelBegun(): void {
    for (const exchange of this.begun.splice(0)) exchange.cancel()
  }

  private isBacklogOver(count: number): boolean {
    return this.waiting.length > count || this.waiting.reduce((sum, { length }) => sum + length, 0) > waitingBytesMax
  }

  private allows(length: number): boolean {
    if (length > this.context.options.current.requestBytesMax)
      throw new BytesError(`a request of ${length} bytes: see kafka.maxRequestBytes`)
    if (length <= strangerBytesMax) return true
    const { client, sasl } = this.session
    if (client !== undefined) return true
    if (sasl !== undefined) return false
    // The first records of a producer that needs no password: whether it does is found out before they are all here.
    if (this.gate.isOpen) this.gate.loginWithoutSasl()
    return true
  }

  /** Begins what can begin. */
  advance(): void {
    if (this.isAdvancing) return
    this.isAdvancing = true
    try {
      while (this.waiting.length > 0 && this.gate.isOpen && (this.session.isClosed || !this.connection.saturated)) {
        if (this.hasYielded || this.closeIfRevoked()) break
        if (this.session.budget.charge(requestUnits)) {
          this.yieldTurn()
          break
        }
        if (!this.begin(this.waiting[0] as Buffer)) break
        this.waiting.shift()
      }
    } catch (error) {
      this.broken(error)
    }
    const { client } = this.session
    if (this.waiting.length > 0 && client?.topics.ahead.isActive === true) openWaiting(this.context, client, this.waiting)
    this.isAdvancing = false
    // Batches that are with their shard need the connection no more.
    if (this.session.isClosed && this.waiting.length === 0 && this.begun.every(({ isOverlapping }) => isOverlapping))
      this.release()
    if (!this.isBacklogOver(waitingMax / 2)) this.connection.resume(pausedForRequests)
    if (this.connection.saturated) this.connection.pause(pausedForAnswers)
  }

  private yieldTurn(): void {
    this.hasYielded = true
    this.session.budget.yield(this.onTurn)
  }

  /** False where the request must wait. */
  private begin(frame: Buffer): boolean {
    const { apisByKey } = this.context
    if (this.session.sasl?.isBare === true && this.session.client === undefined) return this.bareToken(frame)
    const reader = this.reader.reset(frame) as WireReader
    const { apiKey, clientId, correlationId, version } = readRequestHeader(reader)
    const served = apisByKey[apiKey]
    const last = this.begun[this.begun.length - 1]
    if (last !== undefined && !(last.served === served && last.isOverlapping)) return false
    if (this.begun.length >= limits.overlappingMax) return false
    this.session.clientId = clientId
    if (served === undefined) throw new BytesError(`API ${apiKey} is not known`)
    const { groups, requestElementsMax: elementsMax = limits.requestElementsMax } = this.context.options.current
    if (frame.length > raisedWithElements(limits.controlRequestBytesMax, elementsMax) && !isProduce(frame)) {
      throw new BytesError(`a ${served.table.name} request of ${frame.length} bytes: see ${elementsSetting}`)
    }
    this.session.elementsMax = elementsMax
    if (!served.table.has(version)) {
      if (apiKey !== apiVersionsKey) throw unsupportedVersion(served.table, version)
      this.session.budget.memory.give(frame.length)
      this.write(served.table, 0, correlationId, unsupportedApiVersions)
      return true
    }
    if (this.session.client === undefined && served.options.beforeLogin !== true) {
      this.gate.loginWithoutSasl()
      if (this.session.client === undefined) return false
    }
    const parked = this.parked?.frame === frame ? this.parked : undefined
    if (this.stepped === undefined && parked === undefined) served.requests++
    // Clients open connections ahead and leave them silent: it may stay for as long as any other.
    if (apiKey === apiVersionsKey) this.connection.established()
    reader.elementsMax = requestElementsMaxOf(
      served.table.name,
      elementsMax,
      this.topicCountFor(frame),
      groups.partitionsPerGroupMax
    )
    if (version >= served.table.flexibleSince) reader.begin(version, true).skipTags()
    if (parked !== undefined) reader.elements = parked.elements
    const request = parked?.request ?? this.readRequest(served, version, frame.length)
    if (request === undefined) {
      this.yieldTurn()
      return false
    }
    this.parked = undefined
    if (parked === undefined && !(request instanceof TooManyElements) && this.awaitsRights(served, frame, request)) return false
    const exchange = new Exchange(this, served, version, correlationId, clientId)
    if (request instanceof TooManyElements) this.refuse(exchange, request, frame.length)
    else this.handle(served, exchange, request, frame.length)
    return true
  }

  private awaitsRights({ table }: ServedApi, frame: Buffer, request: RequestOf<ApiTable>): boolean {
    const learning = this.session.client && learnRights(this.session.client, table.name, request)
    if (learning === undefined) return false
    this.parked = { frame, request, elements: this.reader.elements }
    this.gate.awaitRights(learning)
    return true
  }

  /** A short request is below every limit on elements, and is spared the lookup. */
  private topicCountFor(frame: Buffer): number {
    return frame.length < this.session.elementsMax ? 0 : (this.session.client?.topics.count ?? 0)
  }

  /** Returns undefined if the request needs another turn. */
  private readRequest({ table }: ServedApi, version: number, frameBytes: number) {
    if (frameBytes > decodedAtOnceBytesMax && isConsumerApi(table.name))
      this.stepped ??= new SteppedRequest(table, version, this.reader, this.session)
    const reader = this.stepped?.reader ?? this.reader
    try {
      return this.stepped === undefined ? table.readRequest(reader, version) : this.stepped.read()
    } catch (error) {
      if (reader.elements > reader.elementsMax) return new TooManyElements(table, reader.elementsMax)
      throw error
    }
  }

  /** A correct client can exceed the limit. It gets an error where the response can carry one, and is disconnected otherwise. */
  private refuse(exchange: Exchange, refusal: TooManyElements, frameBytes: number): void {
    const { clientId, correlationId, served, version } = exchange
    this.stepped = undefined
    this.reader.reset(noBytes)
    this.session.budget.charge(frameBytes >> 4)
    this.session.budget.memory.give(frameBytes)
    this.log("warn", refusal.message, { clientId })
    const answer = refusal.answer(version)
    if (answer === undefined || this.begun.length > 0 || this.session.client === undefined) throw new BytesError(refusal.message)
    this.write(served.table, version, correlationId, answer)
  }

  private handle(served: ServedApi, exchange: Exchange, request: RequestOf<ApiTable>, frameBytes: number): void {
    const { reader, session } = this
    const { elements } = this.stepped?.reader ?? reader
    this.stepped = undefined
    tracePacket(this, "in", served.table, exchange.version, exchange.correlationId, request, frameBytes + 4)
    // An idle connection must not hold its last request.
    reader.reset(noBytes)
    session.budget.charge(elements * elementUnits + (frameBytes >> 10))
    if (!session.takeMemory(elements * elementBytes)) throw new BytesError(noMemoryForRequest)
    exchange.heldBytes = frameBytes + elements * elementBytes
    const answer = served.handler(request, exchange)
    const mayOpen = answer instanceof PendingAnswer ? answer.isBlocking : Effect.isEffect(answer)
    if (mayOpen && session.client !== undefined) openNamed(this.context, session.client, served.table, request)
    if (answer instanceof PendingAnswer) {
      if (served.options.overlaps === true && !answer.isBlocking) {
        // Storage has limits of its own.
        session.budget.memory.give(frameBytes)
        exchange.heldBytes -= frameBytes
      }
      this.begun.push(exchange)
      exchange.follow(answer)
    } else if (Effect.isEffect(answer)) {
      this.begun.push(exchange)
      // Produce and Fetch change no metadata.
      const actor =
        served.table.key > 1
          ? actorOf("Kafka", session.client?.principal.user, this.connection.remoteAddress, exchange.clientId)
          : undefined
      exchange.stop = this.context.run(actingAs(actor, answer as Effect.Effect<unknown>), (result, died) => {
        if (died) this.close("handler-fault")
        else exchange.answered(result)
      })
    } else if (this.begun.length > 0) {
      this.begun.push(exchange)
      exchange.answered(answer)
    } else {
      session.budget.memory.give(exchange.heldBytes)
      if (answer !== undefined) this.write(served.table, exchange.version, exchange.correlationId, answer)
    }
  }

  /** Told by an exchange: those at the head that have their answers are written. */
  answered(): void {
    let count = 0
    for (const exchange of this.begun) {
      const { answer, correlationId, isAnswered, served, version } = exchange
      if (!isAnswered) break
      exchange.answer = undefined
      count++
      this.session.budget.memory.give(exchange.heldBytes)
      if (answer !== undefined) this.write(served.table, version, correlationId, answer)
    }
    if (count === 0) return
    this.begun.splice(0, count)
    this.advance()
  }

  private write(table: ApiTable, version: number, correlationId: number, answer: unknown): void {
    if (this.session.isClosed || this.closeIfRevoked()) return
    writeResponse(this, table, version, correlationId, answer)
  }

  /** Takes a SASL token that has no request around it. Always false, because nothing else begins before the token is checked. */
  private bareToken(token: Buffer): boolean {
    if (this.begun.length > 0) return false
    this.waiting.shift()
    this.session.budget.memory.give(token.length)
    this.gate.checkBareToken(token)
    return false
  }

  private broken(error: unknown): void {
    if (error instanceof BytesError) {
      this.log("info", "protocol error from a Kafka client", {
        clientId: this.session.clientId.slice(0, 256),
        problem: error.message
      })
      this.close("protocol-error")
    } else {
      // Waiting requests are begun from callbacks, so throwing the error would disturb other clients and leave this connection stuck.
      this.log("warn", "a request of a Kafka client failed", { error: (error as Error).stack ?? String(error) })
      this.close("handler-fault")
    }
  }
}
