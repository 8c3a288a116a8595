/**
 * The rights of a publisher who is only imagined, from the node's own `Authorizer`, and the rule that denies it something.
 */
import { aclOf, type Image, userOf } from "@effectmq/metadata/core/image/Image"
import { aclTarget } from "@effectmq/schemas/admin/aclTarget"
import type { RouteStep, TrialPublisher } from "@effectmq/schemas/admin/Routing"
import type { AuthorizerService, Denial, Permissions } from "@effectmq/security/Authorizer"

/** The client id and address that an imagined publisher has, with their defaults. */
export const connectionOf = ({ address, clientId, isRule, user }: TrialPublisher) => ({
  clientId: clientId ?? user ?? "client",
  address: address ?? (isRule === true ? "" : "127.0.0.1")
})

export class TrialRights {
  /** undefined: it has all rights. */
  readonly permissions: Permissions | undefined
  private denial: Denial | undefined

  constructor(
    authorizer: AuthorizerService,
    private readonly image: Image,
    private readonly tenant: string,
    private readonly publisher: TrialPublisher,
    virtualHost?: string
  ) {
    const { groups = [], isRule = false, user } = publisher
    if (isRule && user === undefined) return
    const known = user === undefined ? undefined : userOf(image, tenant, user)
    const external = known === undefined && groups.length > 0 ? { provider: "", groups, roles: [] } : undefined
    const subject = {
      principal: { tenant, user, external, superuser: !isRule && known?.superuser === true },
      ...connectionOf(publisher),
      ...(virtualHost !== undefined && { virtualHost })
    }
    const denied = (denial: Denial) => {
      this.denial = denial
    }
    this.permissions = authorizer.trial?.(subject, denied) ?? authorizer.permissions(subject)
  }

  /** Explains the question that `permissions` has just answered with no. `deed`: as in "may not publish to a/b". */
  refusal(deed: string): Omit<RouteStep, "depth"> {
    const { denial } = this
    const rule = denial?.ruleId === undefined ? undefined : aclOf(this.image, this.tenant).get(denial.ruleId)
    const who = this.publisher.user === undefined ? "an anonymous client" : `user ${this.publisher.user}`
    const name = rule !== undefined ? `ACL rule ${rule.id}` : denial === undefined ? "Authorization" : "ACL default"
    const why =
      rule !== undefined
        ? ` (${rule.effect} ${rule.action} ${aclTarget(rule)})`
        : denial === undefined
          ? ""
          : " (no rule allows it)"
    return { kind: "acl", name, verdict: "stops", detail: `${who} may not ${deed}${why}` }
  }
}
