/**
 * A message that is only imagined, and what the interceptors would say of it. Those that may have side effects are not run.
 */
import type { Finding, Interceptor, MessageReach, MessageSource } from "@effectmq/messaging/Interceptor"
import { Draft } from "@effectmq/messaging/pipeline/Draft"
import type { TrialPublisher } from "@effectmq/schemas/admin/Routing"
import type { RecordHeader } from "@effectmq/schemas/record/RecordHeaders"

export interface TrialMessage {
  readonly publisher: TrialPublisher
  /** undefined: not known. */
  readonly payload: Buffer | undefined
  readonly headers: ReadonlyArray<RecordHeader>
  /** As in `AmqpTrial`, for a message that is published over AMQP. */
  readonly headersJson?: string | undefined
}

/** The parts of an interceptor's view that depend on the protocol. */
export interface TrialAddress {
  readonly key: string | undefined
  readonly topic: string
  readonly retain?: boolean | undefined
  readonly reach?: MessageReach
}

class TrialDraft extends Draft {
  constructor(
    private readonly message: TrialMessage,
    private readonly address: TrialAddress
  ) {
    super()
  }

  protected readKey(): Buffer | undefined {
    return this.address.key === undefined ? undefined : Buffer.from(this.address.key)
  }

  protected readPayload(): Buffer | undefined {
    return this.message.payload
  }

  protected readHeaders(): ReadonlyArray<RecordHeader> {
    return this.message.headers
  }

  get topic(): string {
    return this.address.topic
  }

  override get isTombstone(): boolean {
    return this.address.retain === true && this.payload?.length === 0
  }

  override reach(): MessageReach | undefined {
    return this.address.reach
  }

  check(): undefined {
    return undefined
  }
}

const findingsOfOne = (
  one: Interceptor,
  source: MessageSource,
  message: TrialMessage,
  address: TrialAddress
): ReadonlyArray<Finding> => {
  if (source.isForwarded === true && one.guardsDestinations !== true) return []
  if (one.isActive?.() === false || one.appliesTo?.(source) === false) return []
  if (one.explain !== undefined) return one.explain(source, new TrialDraft(message, address))
  const name = `interceptor ${one.name}`
  if (one.isPure !== true) return [{ name, verdict: "unknown", reason: "not run, since it may have side effects" }]
  const draft = new TrialDraft({ ...message, payload: message.payload ?? Buffer.from(" ") }, address)
  one.intercept({ ...source, messages: [draft] })
  if (draft.refusal !== undefined) {
    return [{ name, verdict: message.payload === undefined ? "unknown" : "stops", reason: draft.refusal.reason }]
  }
  return draft.isChanged ? [{ name, verdict: "unknown", reason: "changes the message; the route is that of the original" }] : []
}

export const findingsOf = (
  interceptors: ReadonlyArray<Interceptor>,
  source: MessageSource,
  message: TrialMessage,
  address: TrialAddress
) =>
  interceptors.flatMap((one): ReadonlyArray<Finding> => {
    try {
      return findingsOfOne(one, source, message, address)
    } catch (error) {
      return [{ name: `interceptor ${one.name}`, verdict: "stops", reason: `it fails: ${String(error)}` }]
    }
  })
