/**
 * A binding of `amq.topic` is a subscription of those who made it: it routes nothing while the ACL forbids its topics to all of them.
 */
import { Cache } from "@effectmq/runtime/caches/Cache"
import { ownPrefix } from "@effectmq/runtime/memory/OwnCopies"
import type { ExternalIdentity } from "@effectmq/schemas/metadata/ExternalIdentity"
import { type AuthorizerService, deniesName, deniesTopic, mayUseName } from "@effectmq/security/Authorizer"
import { isStillAllowed } from "@effectmq/security/login/isStillAllowed"
import { filterOfKey } from "@effectmq/schemas/RoutingKey"
import type { Binder, Binding } from "../exchanges/Binding.js"
import { work, workUnits } from "@effectmq/queues/scheduling/Work"

const bindersMax = 4
const topicVerdictsBytes = 256
/** No key is longer, so no rule can fill a longer id into one that it allows. */
const clientIdLengthMax = 256

export const binderOf = (user: string | undefined, clientId: string, external?: ExternalIdentity): Binder => ({
  ...(external === undefined ? {} : { external }),
  ...(user === undefined ? {} : { user }),
  clientId: ownPrefix(clientId, clientIdLengthMax)
})

/** `known` as it is once `given` was made too. What is bound without a binder stays so. */
export const boundAgain = ({ binders: before, ...known }: Binding, { binders: added }: Binding): Binding => {
  if (before === undefined || added === undefined) return known
  const others = before.filter(({ user }) => !added.some((one) => one.user === user))
  return { ...known, binders: [...added, ...others].slice(0, bindersMax) }
}

/** With `topic`, it checks that one topic in place of the filter of the binding's key. */
export type MayBind = (binder: Binder, binding: Binding, topic?: string) => boolean

/** The rights of users who have left bindings or delayed messages behind. */
export const absentRights = (authorizer: AuthorizerService, tenant: string) => ({
  mayBind: (binder: Binder, { destination, destinationKind, routingKey }: Binding, topic?: string): boolean => {
    const filter = topic ?? filterOfKey(routingKey)
    return isStillAllowed(
      authorizer,
      { ...binder, tenant, user: binder.user },
      {
        isAllowed: (permissions) => permissions.subscribe(filter),
        isDenied: (permissions) => deniesTopic(permissions, "subscribe", filter),
        mayTakeOver: (permissions) =>
          permissions.subscribe(filter) && mayUseName(permissions, "subscribe", destination, destinationKind),
        isUnjudged: topic !== undefined,
        recordsDenial: true
      }
    )
  },
  mayPublish: (publisher: Binder, exchange: string): boolean =>
    isStillAllowed(
      authorizer,
      { ...publisher, tenant, user: publisher.user },
      {
        isAllowed: (permissions) => mayUseName(permissions, "publish", exchange, "exchange"),
        isDenied: (permissions) => deniesName(permissions, "publish", exchange)
      }
    ),
  /** For a spelling of a routing key, which the publisher's node has not checked. No other user takes this right over. */
  mayWriteTopic: (publisher: Binder, topic: string): boolean =>
    isStillAllowed(
      authorizer,
      { ...publisher, tenant, user: publisher.user },
      {
        isAllowed: (permissions) => permissions.publish(topic, false),
        isDenied: () => true,
        isUnjudged: true,
        isAddressUnjudged: true
      }
    )
})

/** A binding is judged when a message first comes to it, and again after each change of rights. */
export class Suspensions {
  private verdicts = new WeakMap<ReadonlyArray<Binder>, boolean>()
  private readonly verdictsByTopic = new Cache<string, WeakMap<ReadonlyArray<Binder>, boolean>>({ bytesMax: 8 * 1024 * 1024 })
  /** Outlives the verdicts, so that a suspension is reported once. */
  private readonly reported = new WeakSet<ReadonlyArray<Binder>>()

  constructor(
    private readonly mayBind: MayBind,
    private readonly onSuspended?: (binding: Binding) => void
  ) {}

  has(binding: Binding): boolean {
    const { binders } = binding
    if (binders === undefined) return false
    let isSuspended = this.verdicts.get(binders)
    if (isSuspended === undefined) {
      work.units += workUnits.method * binders.length
      isSuspended = !binders.some((binder) => this.mayBind(binder, binding))
      this.verdicts.set(binders, isSuspended)
      if (!isSuspended) this.reported.delete(binders)
      else if (!this.reported.has(binders)) {
        this.reported.add(binders)
        this.onSuspended?.(binding)
      }
    }
    return isSuspended
  }

  /** For a topic that the key matches and its filter does not. */
  mayRead(binding: Binding, topic: string): boolean {
    const { binders } = binding
    if (binders === undefined) return true
    const verdicts = this.verdictsByTopic.get(topic) ?? new WeakMap<ReadonlyArray<Binder>, boolean>()
    let mayRead = verdicts.get(binders)
    if (mayRead === undefined) {
      work.units += workUnits.method * binders.length
      mayRead = binders.some((binder) => this.mayBind(binder, binding, topic))
      this.verdictsByTopic.set(topic, verdicts.set(binders, mayRead), topic.length + topicVerdictsBytes)
    }
    return mayRead
  }

  forget(): void {
    this.verdictsByTopic.clear()
    this.verdicts = new WeakMap()
  }
}
