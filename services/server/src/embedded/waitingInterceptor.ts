/**
 * Adapts the function `intercept` of `startBroker`, which may be asynchronous. It works on copies, and its decisions are applied afterwards.
 */
import type { MessageBatch, MessageSource, MessageView } from "@effectmq/messaging/Interceptor"
import { copiedHeader } from "@effectmq/messaging/messages/MessageHeaders"
import { Draft } from "@effectmq/messaging/pipeline/Draft"
import type { Decision, WaitingInterceptor } from "@effectmq/messaging/pipeline/Pipeline"
import type { BrokerOptions } from "../BrokerTypes.js"

type Intercept = NonNullable<BrokerOptions["intercept"]>
type Content = Pick<MessageView, "headers" | "payload" | "qos" | "retain">

/** The function is called for this many records of a Kafka batch at once. */
const concurrentRecordsMax = 100

const contentOf = ({ headers, payload, qos, retain }: MessageView): Content => ({
  qos,
  retain,
  headers: headers.map(({ name, value }) => copiedHeader(name, value)),
  payload: payload && Buffer.from(payload)
})

class CopiedMessage extends Draft {
  constructor(
    readonly topic: string,
    private readonly content: Content
  ) {
    super()
  }

  get qos(): Content["qos"] {
    return this.content.qos
  }

  get retain(): boolean {
    return this.content.retain === true
  }

  /** `InterceptedMessage` has no key. */
  protected readKey(): undefined {}

  protected readPayload(): Content["payload"] {
    return this.content.payload
  }

  protected readHeaders(): Content["headers"] {
    return this.content.headers
  }

  /** The pipeline checks the original once the changes are applied to it. */
  check(): undefined {}

  applyTo(original: MessageView): void {
    const { newHeaders = [], newKey: key, newPayload: payload, refusal } = this
    original.change({ ...(key && { key }), ...(payload && { payload }), headers: Object.fromEntries(newHeaders) })
    if (refusal?.divert !== undefined) original.divert(refusal.reason, refusal.divert)
    else if (refusal !== undefined) original.refuse(refusal.code === "denied" ? "denied" : "invalid", refusal.reason)
  }
}

/** The pipeline shows the originals in the same order. It leaves out the keys in CC and BCC if those headers were removed. */
const decisionOf = (copies: ReadonlyArray<CopiedMessage>): Decision => {
  let at = 0
  return ({ messages }) => {
    for (const original of messages) {
      while (at < copies.length && copies[at].topic !== original.topic) at++
      if (at === copies.length) throw new Error("intercept has not seen the message under this key")
      copies[at++].applyTo(original)
    }
  }
}

const failureOf =
  (error: unknown): Decision =>
  () => {
    throw error
  }

const isThenable = (value: unknown): boolean => typeof (value as PromiseLike<unknown> | undefined)?.then === "function"

/** Returns a function that collects items, which are visited at the end of the turn. */
const atTurnEnd = <Item>(visit: (item: Item) => void): ((item: Item) => void) => {
  const items: Array<Item> = []
  const visitAll = () => items.splice(0).forEach(visit)
  return (item) => void (items.push(item) === 1 && setImmediate(visitAll))
}

/** A decision that the function has not made yet. */
interface Wait {
  isOver: boolean
  timer: NodeJS.Timeout | undefined
  fail(error: unknown): void
}

/** `limit` is given the wait, if there is one, and fails it when it takes too long. */
const ask = (intercept: Intercept, batch: MessageBatch, limit: (wait: Wait) => void): Decision | Promise<Decision> => {
  const { clientId, messages, protocol, user } = batch
  const asked: Array<CopiedMessage> = []
  let failure: Decision | undefined
  const fail = (error: unknown): Decision => (failure ??= failureOf(error))
  const call = (copy: CopiedMessage): Promise<unknown> | undefined => {
    asked.push(copy)
    const result = intercept(copy, { protocol, clientId, user })
    if (!isThenable(result)) return undefined
    // Among several calls, a failure must neither end the wait for the others nor be left unhandled.
    return messages.length === 1 ? Promise.resolve(result) : Promise.resolve(result).catch(fail)
  }
  const callInTurn = (copies: ReadonlyArray<CopiedMessage>): Promise<unknown> | undefined => {
    while (asked.length < copies.length && failure === undefined && asked.at(-1)?.refusal === undefined) {
      const pending = call(copies[asked.length])
      if (pending !== undefined) return pending.then(() => callInTurn(copies))
    }
    return undefined
  }
  const callTogether = (copies: ReadonlyArray<CopiedMessage>): Promise<unknown> | undefined => {
    const calls = copies.map(call)
    return calls.some(isThenable) ? Promise.all(calls) : undefined
  }
  try {
    // An AMQP batch is one message under each of its keys, and a client can name a thousand.
    const shared = protocol === "amqp" ? contentOf(messages[0]) : undefined
    const copies = messages.map((message) => new CopiedMessage(message.topic, shared ?? contentOf(message)))
    const pending = copies.length === 1 ? call(copies[0]) : shared === undefined ? callTogether(copies) : callInTurn(copies)
    if (pending === undefined) return decisionOf(asked)
    return new Promise((resolve) => {
      const end = (decision: Decision): void => {
        wait.isOver = true
        clearTimeout(wait.timer)
        resolve(decision)
      }
      const wait: Wait = { isOver: false, timer: undefined, fail: (error) => end(fail(error)) }
      pending.then(() => end(failure ?? decisionOf(asked)), wait.fail)
      limit(wait)
    })
  } catch (error) {
    return fail(error)
  }
}

/**
 * A connection waits for each decision, but wills and dead letters have none. Decisions with the same key take effect in order, so that
 * a will cannot overwrite the status that its client publishes after reconnecting.
 */
const orderKeyOf = ({ cause, clientId, destination, protocol }: MessageSource): string | undefined =>
  protocol === "mqtt" ? `client ${clientId}` : cause === "dead-letter" ? `exchange ${destination}` : undefined

/** The latest decision with a key. */
interface Ordered {
  readonly key: string
  readonly decision: Promise<Decision>
  isMade: boolean
}

export const waitingInterceptor = (intercept: Intercept, timeoutMs = 10_000): WaitingInterceptor => {
  const latestByKey = new Map<string, Ordered>()
  // The key outlasts the callbacks that route the message.
  const forget = atTurnEnd<Ordered>((made) => latestByKey.get(made.key) === made && latestByKey.delete(made.key))
  // Many functions finish within their turn, and need no timer.
  const limit = atTurnEnd<Wait>((wait) => {
    if (wait.isOver) return
    wait.timer = setTimeout(() => wait.fail(new Error(`intercept did not finish within ${timeoutMs} ms`)), timeoutMs)
  })
  return {
    name: "intercept",
    appliesTo: ({ isFromBroker }) => isFromBroker !== true,
    runLengthMax: () => concurrentRecordsMax,
    intercept: failureOf(new Error("the source of this message cannot wait for intercept")),
    decide: (batch) => {
      const own = ask(intercept, batch, limit)
      const key = orderKeyOf(batch)
      if (key === undefined) return own
      const earlier = latestByKey.get(key)
      // A new promise resolves after one that has resolved already.
      const couldOvertake = earlier !== undefined && (!earlier.isMade || typeof own === "function")
      const decision = couldOvertake ? earlier.decision.then(() => own) : own
      if (typeof decision === "function") return decision
      const ordered = { key, decision, isMade: false }
      latestByKey.set(key, ordered)
      void decision.then(() => {
        ordered.isMade = true
        forget(ordered)
      })
      return decision
    }
  }
}
