/**
 * One connection of the remoting protocol: finds commands, logs their sender in, and answers in any order.
 *
 * Invariants
 * - Requests are begun in the order in which they came, also over a login and when the work budget is spent.
 * - A request counts against the memory budget from its first byte until it is answered.
 * - A request that waits while its client logs in again, as it does with its first heartbeat, continues under the new login.
 * - Only a pull ends with its connection: clients send their last offsets one way, and close.
 */
import { holdWhileWaiting } from "@effectmq/runtime/memory/holdWhileWaiting"
import { Fifo } from "@effectmq/runtime/collections/Fifo"
import { FairQueue, inTurns } from "@effectmq/runtime/scheduler/FairQueue"
import type { Connection, ConnectionHandler } from "@effectmq/network/connections/Connection"
import type { ConnectionBudget } from "@effectmq/network/budgets/ConnectionBudget"
import { FrameReader, FrameTooLarge, frameHeaderBytes } from "@effectmq/network/connections/core/FrameReader"
import { containFault } from "@effectmq/network/clients/containFault"
import { type Broker, fiberUnits, requestBytesMax, workUnitsOf } from "../broker/Broker.js"
import { type Client, checkClientId, ConnectionClients, signatureOf } from "../broker/Clients.js"
import { learnRights, unansweredRights } from "../broker/learnRights.js"
import {
  type Command,
  commandFlag,
  isOneWay,
  decodeCommand,
  fieldText,
  MalformedCommand,
  type Outgoing,
  signedText,
  writeHead
} from "../codec/Command.js"
import { hostBytes } from "../codec/WireMessage.js"
import { Refusal, refuse } from "../core/Refusal.js"
import { adminHandlers } from "./admin/handlers.js"
import { readHeartbeat } from "./bodies.js"
import { commitOffset, groupOffset, noRoomToWait, offsetAtTime, pull, queueEnd } from "./consume.js"
import { checkSubscription, groupMembers, heartbeat, lockQueues, unregister } from "./membership.js"
import { clusterInfo, route } from "./nameServer.js"
import { endTransaction, recall, send, sendCode, shortNames, transactionCheck } from "./produce.js"
import { sendBack } from "./sendBack.js"
import { reply, replyCode } from "./reply.js"
import { type Handler, Request, type Session } from "./Request.js"

const handlers = new Map<number, Handler>([
  [14, groupOffset],
  [15, commitOffset],
  [29, offsetAtTime],
  [30, queueEnd("endOffset")],
  [31, queueEnd("startOffset")],
  [34, heartbeat],
  [35, unregister],
  [36, sendBack],
  [37, endTransaction],
  [38, groupMembers],
  [41, lockQueues(true)],
  [42, lockQueues(false)],
  [46, checkSubscription],
  [105, route],
  [106, clusterInfo],
  [replyCode.long, reply],
  [replyCode.short, reply],
  [370, recall],
  ...adminHandlers
])

const pullCode = { plain: 11, lite: 361 } as const
const membersChangedCode = 40
const pause = { login: 1, output: 2, backlog: 8 } as const
const readsAtOnceMax = 8
/** Reading stops while so much is unanswered. A request counts as at least `requestBytesMin`. */
const usualBacklogBytesMax = 32 * 1024 * 1024
const requestBytesMin = 1024

/** A connection may have so many pending pulls whatever the others hold. */
const guaranteedPulls = 8
/** About what the objects of a pending pull take. */
const pullBytes = 3 * 1024

const isSend = (code: number): boolean => code === sendCode.short || code === sendCode.batch || code === sendCode.long

const signatureIn = ({ body, fields }: Command) => {
  const keyId = fieldText(fields["AccessKey"])
  if (keyId === undefined || keyId === "") return undefined
  return signatureOf(keyId, Buffer.from(fieldText(fields["Signature"]) ?? "", "base64"), signedText(fields), body)
}

export class RemotingConnection implements ConnectionHandler {
  private readonly frames = new FrameReader(requestBytesMax)
  private readonly clients: ConnectionClients
  private readonly session: Session
  private readonly budget: ConnectionBudget
  /** How to cancel each. */
  private readonly pulls = new Set<() => void>()
  /** The frames that came during a login, or after the work budget was spent. */
  private readonly waiting = new Fifo<Buffer>()
  /** The pulls that were admitted although they may not wait. */
  private lookingPulls = 0
  private isLoggingIn = false
  private hasYielded = false
  /** By the latest heartbeat, also one that was refused. */
  private namedId = ""
  private backlogBytes = 0
  private readonly backlogBytesMax: number
  private readonly pullsMax: number
  private opaque = 0
  private isClosed = false
  private sendsOneWay = false
  /** The node stops. Requests that need an answer are ignored, because their client repeats them elsewhere. */
  private isOutputEnded = false

  constructor(
    private readonly broker: Broker,
    private readonly connection: Connection
  ) {
    this.clients = new ConnectionClients(broker.clients, connection)
    this.budget = connection.budget
    this.pullsMax = broker.capacities.max("rocketmq.connection.pullsMax")
    // Pending pulls alone must not stop the reading.
    this.backlogBytesMax = Math.max(usualBacklogBytesMax, 2 * requestBytesMin * this.pullsMax)
    this.session = {
      storeHost: hostBytes(connection.localAddress, connection.localPort),
      subscriptions: new WeakMap(),
      turns: new FairQueue({ runningMax: readsAtOnceMax }),
      inAdminTurn: inTurns(1),
      nodeIdsByRequester: new Map(),
      messageBytes: 1024
    }
  }

  onData(chunk: Buffer): void {
    if (!this.budget.memory.take(chunk.length)) return this.end("output-overflow", "the node has no memory for the request")
    try {
      this.frames.read(chunk, this.onFrame)
    } catch (error) {
      if (!(error instanceof FrameTooLarge)) throw error
      this.end("frame-too-large", error.message)
    }
  }

  onDrain(): void {
    this.connection.resume(pause.output)
  }

  onClose(): void {
    this.isClosed = true
    for (const cancel of this.pulls) cancel()
    this.clients.close()
  }

  onShutdown(): void {
    this.isOutputEnded = this.sendsOneWay && this.connection.endOutput()
    if (!this.isOutputEnded) this.connection.close("drain")
  }

  private end(reason: Parameters<Connection["close"]>[0], why: string): void {
    this.isClosed = true
    this.broker.refused(this.connection, "frame", why)
    this.connection.close(reason)
  }

  private readonly onFrame = (frame: Buffer): boolean => {
    if (this.isClosed) return false
    if (!this.isLoggingIn && !this.hasYielded) return this.take(frame)
    this.waiting.push(frame)
    return true
  }

  private takeWaiting(): void {
    while (this.waiting.length > 0 && !this.isLoggingIn && !this.hasYielded) {
      const frame = this.waiting.shift() as Buffer
      if (!this.isClosed) this.take(frame)
    }
  }

  private take(frame: Buffer): boolean {
    let command: Command
    try {
      command = decodeCommand(frame)
    } catch (error) {
      if (!(error instanceof MalformedCommand)) throw error
      this.end("protocol-error", error.message)
      return false
    }
    const sizeBytes = frameHeaderBytes + frame.length
    // Nothing that clients are sent asks for an answer.
    if ((command.flag & commandFlag.response) !== 0 || (this.isOutputEnded && !isOneWay(command)))
      this.budget.memory.give(sizeBytes)
    else this.begin(command, sizeBytes)
    if (this.budget.charge(workUnitsOf(sizeBytes))) {
      this.hasYielded = true
      this.budget.yield(() => {
        this.hasYielded = false
        this.takeWaiting()
      })
    }
    return true
  }

  private begin(command: Command, sizeBytes: number): void {
    const { backlogBytesMax, broker, connection } = this
    const countedBytes = Math.max(sizeBytes, requestBytesMin)
    this.backlogBytes += countedBytes
    if (this.backlogBytes > backlogBytesMax) connection.pause(pause.backlog)
    const isOneWaySend = isOneWay(command) && isSend(command.code)
    this.sendsOneWay ||= isOneWaySend
    if (isOneWaySend) broker.oneWaySends.value++
    const done = (result: Outgoing | Refusal) => {
      if (isOneWaySend) broker.oneWaySends.value--
      this.budget.memory.give(sizeBytes)
      if (this.backlogBytes > backlogBytesMax && this.backlogBytes - countedBytes <= backlogBytesMax)
        connection.resume(pause.backlog)
      this.backlogBytes -= countedBytes
      if (result instanceof Refusal) broker.refused(connection, `code ${command.code}`, result.summary ?? result.message)
      if (isOneWay(command)) return
      const response = result instanceof Refusal ? { code: result.codes.remoting, remark: result.message } : result
      this.write(response, command.opaque, commandFlag.response)
    }
    try {
      const signature = signatureIn(command)
      const key = signature?.keyId ?? ""
      const client = this.clients.find(key, signature)
      // A client says its id only in heartbeats, and logs in again with it then.
      const isHeartbeat = handlers.get(command.code) === heartbeat
      if (isHeartbeat) this.namedId = checkClientId(readHeartbeat(command.body, broker.capacities).clientID)
      const clientId = isHeartbeat || client === undefined ? this.namedId : client.clientId
      if (client?.clientId === clientId) return this.dispatch(client, command, done)
      this.isLoggingIn = true
      connection.pause(pause.login)
      broker.run(
        () => this.clients.logIn(key, signature, clientId),
        (result) => {
          // If the new id is banned, the former login must not serve on.
          if (result instanceof Refusal && client !== undefined) this.clients.logOut(key)
          const report = (stack: string) => broker.refused(connection, "frame", `internal error: ${stack}`)
          containFault(connection, () => this.loggedIn(result, key, command, done), report)
        }
      )
    } catch (error) {
      if (!(error instanceof Refusal)) throw error
      done(error)
    }
  }

  private loggedIn(result: Client | Refusal, key: string, command: Command, done: (result: Outgoing | Refusal) => void): void {
    this.isLoggingIn = false
    this.connection.resume(pause.login)
    if (result instanceof Refusal) done(result)
    else {
      result.changed = (consumerGroup) => this.tell({ code: membersChangedCode, fields: { consumerGroup } })
      // Closing would only bring a client whose id is banned back without one. This way each request is refused.
      result.expel = () => this.clients.logOut(key)
      result.tell = (request) => this.tell(request)
      result.ask = (transaction) => this.tell(transactionCheck(this.session.storeHost, transaction))
      this.dispatch(result, command, done)
    }
    this.takeWaiting()
  }

  /** While a request waits for its client's rights, later requests wait as they do during a login. */
  private dispatch(client: Client, command: Command, done: (result: Outgoing | Refusal) => void): void {
    const learning = client.permissions.learn && this.learn(client, command)
    if (learning === undefined) this.handle(client, command, done)
    else
      this.holdUntil(learning, (isAnswered) => {
        if (isAnswered && !this.isClosed) this.handle(client, command, done)
        else done(new Refusal("unavailable", unansweredRights))
      })
  }

  private learn(client: Client, { code, fields }: Command): Promise<boolean> | undefined {
    const use = isSend(code) ? "write" : code === pullCode.plain || code === pullCode.lite ? "read" : "any"
    const name = fieldText(fields["topic"] ?? fields["originTopic"] ?? fields[shortNames.topic])
    return learnRights(this.broker.topics, client, name, use)
  }

  private holdUntil(learning: Promise<boolean>, then: (isAnswered: boolean) => void): void {
    const { broker, connection } = this
    this.isLoggingIn = true
    connection.pause(pause.login)
    const goOn = (isAnswered: boolean) => {
      this.isLoggingIn = false
      connection.resume(pause.login)
      then(isAnswered)
      this.takeWaiting()
    }
    const report = (stack: string) => broker.refused(connection, "frame", `internal error: ${stack}`)
    void learning.then((isAnswered) => containFault(connection, () => goOn(isAnswered), report))
  }

  private handle(client: Client, command: Command, done: (result: Outgoing | Refusal) => void): void {
    const { code } = command
    const request = new Request(this.broker, this.session, client, command)
    try {
      if (isSend(code)) return send(request, done)
      if (code === pullCode.plain || code === pullCode.lite) return this.pull(request, done)
      const handler = handlers.get(code) ?? refuse("unsupported", `request code ${code} is not supported`)
      this.budget.charge(fiberUnits)
      this.broker.run(() => handler(request), done)
    } catch (error) {
      if (!(error instanceof Refusal)) throw error
      done(error)
    }
  }

  private pull(request: Request, done: (result: Outgoing | Refusal) => void): void {
    this.broker.capacities.check(
      "rocketmq.connection.pullsMax",
      this.pulls.size + 1,
      "pending pulls of a connection",
      this.pullsMax
    )
    const mayWait = this.pulls.size < guaranteedPulls || !this.broker.budget.of.waitingRequests.isFull
    // A few pulls may still look for messages, so that idle queues do not keep the others from being read.
    if (!mayWait && this.lookingPulls >= guaranteedPulls) refuse("busy", noRoomToWait)
    let interrupt: (() => void) | undefined
    let uncount: (() => void) | undefined
    const cancel = () => {
      uncount?.()
      interrupt?.()
    }
    let isAnswered = false
    interrupt = pull(request, mayWait, (result) => {
      if (!mayWait && uncount !== undefined) this.lookingPulls--
      isAnswered = true
      uncount?.()
      this.pulls.delete(cancel)
      done(result)
    })
    if (isAnswered) return
    this.pulls.add(cancel)
    uncount = holdWhileWaiting(this.broker.budget.of.waitingRequests, pullBytes)
    if (!mayWait) this.lookingPulls++
    this.budget.charge(fiberUnits)
  }

  private tell(request: Outgoing): void {
    this.opaque = (this.opaque + 1) | 0
    this.write(request, this.opaque, commandFlag.oneWay)
  }

  private write(outgoing: Outgoing, opaque: number, flag: number): void {
    const { connection } = this
    if (this.isClosed) return
    writeHead(connection, outgoing, opaque, flag)
    if (outgoing.body !== undefined) connection.write(outgoing.body)
    if (connection.saturated) connection.pause(pause.output)
  }
}
