/**
 * Limits a client to the rights that its token lists. The token never allows more than the broker's ACL does, because nobody has chosen to let
 * the issuer decide. What the token does not list needs an ACL rule.
 */
import { defaultTenant } from "@effectmq/schemas/Ids"
import { hostOfTenant } from "@effectmq/schemas/VirtualHostName"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { listedInToken } from "../../acl/Roles.js"
import { Audit } from "../../Audit.js"
import { Authorizer, type AuthorizerService, type Denial, type Permissions, type Subject } from "../../Authorizer.js"
import { asBuiltIn, isBuiltIn } from "../../guards/PartGuard.js"
import type { AbsentSubject } from "../AbsentSubject.js"
import { LoginRules } from "../core/LoginRules.js"
import { ServicePermissions } from "../http/ServicePermissions.js"
import { judgeByScopes, type TokenRights } from "./TokenRights.js"

const permissionsOf = (
  subject: AbsentSubject,
  ofBroker: (subject: Subject) => Permissions,
  onDenied: (denial: Denial) => void
): Permissions => {
  const { external, grant, tenant, user } = subject.principal
  if (external?.roles.includes(listedInToken) !== true) return ofBroker(subject)
  const { clientId, isAway, principal, virtualHost = hostOfTenant(tenant, defaultTenant) } = subject
  const roles = external.roles.filter((role) => role !== listedInToken)
  const unlimited = { ...subject, principal: { ...principal, external: { ...external, roles } } }
  // The token has allowed a will, a delayed message or a binding when the client made it.
  if (isAway === true && subject.isUnjudged !== true) return ofBroker(unlimited)
  if (grant === undefined) return ofBroker(subject)
  const { rules, scopes }: TokenRights = JSON.parse(grant)
  const strict = ofBroker({ ...subject, defaultEffect: "deny" })
  let lastDenied = ""
  return new ServicePermissions({
    allowsAll: false,
    rules: new LoginRules(rules, { username: user, clientid: clientId }),
    questions: { verdictOf: (use) => judgeByScopes(scopes, virtualHost, use) },
    limitsKeys: scopes.some(([, , , keys]) => keys !== "*"),
    limitsNames: true,
    limitsTopics: true,
    usual: strict,
    lenient: ofBroker(unlimited),
    strict,
    denied: (action, target) => {
      if (lastDenied !== action + target) onDenied({ action, target, ruleId: listedInToken })
      lastDenied = action + target
    }
  })
}

/** Wraps `AclAuthorizer`, which by itself allows such a client only what a rule allows. */
export const layer: Layer.Layer<Authorizer, never, Authorizer | Audit> = Layer.effect(
  Authorizer,
  Effect.map(Effect.all([Authorizer, Audit]), ([inner, audit]) => {
    const service: AuthorizerService = {
      ...inner,
      permissions: (subject) =>
        permissionsOf(
          subject,
          (one) => inner.permissions(one),
          (denial) => {
            const { address, clientId, principal } = subject
            audit.record({
              kind: "denied",
              subject: { tenant: principal.tenant, user: principal.user, clientId, address },
              ...denial
            })
          }
        ),
      trial: (subject, denied) => permissionsOf(subject, (one) => inner.trial?.(one, denied) ?? inner.permissions(one), denied)
    }
    return isBuiltIn(inner) ? asBuiltIn(service) : service
  })
)
