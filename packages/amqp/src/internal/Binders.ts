/**
 * A binding of `amq.topic` is a subscription of those who made it: it routes nothing while none of them may subscribe to its topics.
 */
import type { ExternalIdentity } from "@effectmq/schemas/metadata/ExternalIdentity"
import type { AuthorizerService } from "@effectmq/security/Authorizer"
import { filterOfKey } from "@effectmq/schemas/RoutingKey"
import type { Binder, Binding } from "../exchanges/Binding.js"
import { work, workUnits } from "./Work.js"

const bindersMax = 4
/** No key is longer, so no rule can fill a longer id into one that it allows. */
const clientIdLengthMax = 256

export const binderOf = (user: string | undefined, clientId: string, external?: ExternalIdentity): Binder => ({
  ...(external === undefined ? {} : { external }),
  ...(user === undefined ? {} : { user }),
  clientId: clientId.slice(0, clientIdLengthMax)
})

/** `known` as it is once `given` was made too. What is bound without a binder stays so. */
export const boundAgain = ({ binders: before, ...known }: Binding, { binders: added }: Binding): Binding => {
  if (before === undefined || added === undefined) return known
  const others = before.filter(({ user }) => !added.some((one) => one.user === user))
  return { ...known, binders: [...added, ...others].slice(0, bindersMax) }
}

/** Binders are judged as clients that are away. */
export const mayBind =
  (authorizer: AuthorizerService, tenant: string) =>
  ({ clientId, external, user }: Binder, routingKey: string): boolean =>
    authorizer
      .permissions({ principal: { tenant, user, external, superuser: false }, clientId, address: "", isAway: true })
      .subscribe(filterOfKey(routingKey))

/** A binding is judged when a message first comes to it, and again after each change of rights. */
export class Suspensions {
  private verdicts = new WeakMap<ReadonlyArray<Binder>, boolean>()

  constructor(private readonly mayBind: (binder: Binder, routingKey: string) => boolean) {}

  has({ binders, routingKey }: Binding): boolean {
    if (binders === undefined) return false
    let isSuspended = this.verdicts.get(binders)
    if (isSuspended === undefined) {
      work.units += workUnits.method * binders.length
      isSuspended = !binders.some((binder) => this.mayBind(binder, routingKey))
      this.verdicts.set(binders, isSuspended)
    }
    return isSuspended
  }

  forget(): void {
    this.verdicts = new WeakMap()
  }
}
