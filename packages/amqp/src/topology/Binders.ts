/**
 * A binding of `amq.topic` is a subscription of those who made it: it routes nothing while none of them may subscribe to its topics.
 */
import { ownPrefix } from "@effectmq/runtime/memory/OwnCopies"
import type { ExternalIdentity } from "@effectmq/schemas/metadata/ExternalIdentity"
import { Actor } from "@effectmq/security/login/Actor"
import { type AuthorizerService, mayUseName, type Permissions } from "@effectmq/security/Authorizer"
import type { RightsPorts } from "@effectmq/security/login/Rights"
import { filterOfKey } from "@effectmq/schemas/RoutingKey"
import { agreedNowMs } from "@effectmq/runtime/clock/NodeClock"
import type { Binder, Binding } from "../exchanges/Binding.js"
import { work, workUnits } from "@effectmq/queues/scheduling/Work"

const bindersMax = 4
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

export interface Admission {
  readonly ports: RightsPorts
  /** Asks for the tenant's bindings to be judged again in a moment: no port reports that a ban has ended or a user is back. */
  reviewSoon(tenant: string): void
}

/** The rights of users who have left bindings or delayed messages behind. They are judged as clients that are away. */
export const absentRights = (authorizer: AuthorizerService, admission: Admission | undefined, tenant: string) => {
  /** Undefined if the user is banned or deleted. */
  const permissionsOf = ({ clientId, external, user }: Binder): Permissions | undefined => {
    const subject = { principal: { tenant, user, external, superuser: false }, clientId, address: "", isAway: true }
    if (admission === undefined) return authorizer.permissions(subject)
    const actor = new Actor(admission.ports, subject)
    const loss = actor.loss(agreedNowMs())
    if (loss !== undefined) admission.reviewSoon(tenant)
    return loss === undefined ? actor.permissions : undefined
  }
  return {
    mayBind: (binder: Binder, routingKey: string): boolean => permissionsOf(binder)?.subscribe(filterOfKey(routingKey)) === true,
    mayPublish: (publisher: Binder, exchange: string): boolean => {
      const permissions = permissionsOf(publisher)
      return permissions !== undefined && mayUseName(permissions, "publish", exchange)
    }
  }
}

/** A binding is judged when a message first comes to it, and again after each change of rights. */
export class Suspensions {
  private verdicts = new WeakMap<ReadonlyArray<Binder>, boolean>()
  /** Outlives the verdicts, so that a suspension is reported once. */
  private readonly reported = new WeakSet<ReadonlyArray<Binder>>()

  constructor(
    private readonly mayBind: (binder: Binder, routingKey: string) => boolean,
    private readonly onSuspended?: (binding: Binding) => void
  ) {}

  has(binding: Binding): boolean {
    const { binders, routingKey } = binding
    if (binders === undefined) return false
    let isSuspended = this.verdicts.get(binders)
    if (isSuspended === undefined) {
      work.units += workUnits.method * binders.length
      isSuspended = !binders.some((binder) => this.mayBind(binder, routingKey))
      this.verdicts.set(binders, isSuspended)
      if (!isSuspended) this.reported.delete(binders)
      else if (!this.reported.has(binders)) {
        this.reported.add(binders)
        this.onSuspended?.(binding)
      }
    }
    return isSuspended
  }

  forget(): void {
    this.verdicts = new WeakMap()
  }
}
