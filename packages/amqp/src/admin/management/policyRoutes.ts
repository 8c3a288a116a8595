/** `/api/policies` and `/api/operator-policies`. */
import { notFound } from "@effectmq/admin/http/AdminRequest"
import { AmqpArguments, type AmqpPolicyList } from "@effectmq/schemas/admin/Amqp"
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import { bodyOf, deleted, escaped, type Host, integer, put, type ViewRequest, type ViewRoutes } from "./ViewRequest.js"

type Kind = "policies" | "operator-policies"

export const policiesOf = (kind: Kind) => (host: Host) =>
  Effect.map(host.get<typeof AmqpPolicyList.Type>(`/amqp/${kind}`), (all) =>
    all.map(({ appliesTo, ...policy }) => ({ vhost: host.vhost, ...policy, "apply-to": appliesTo }))
  )

const PutBody = Schema.Struct({
  pattern: Schema.String,
  definition: AmqpArguments,
  priority: Schema.optional(integer),
  "apply-to": Schema.optional(Schema.String)
})

const routesOf = (kind: Kind): ViewRoutes => {
  const pathOf = (request: ViewRequest) => `/amqp/${kind}/${escaped(request.part("name"))}`
  const named = (request: ViewRequest) =>
    Effect.flatMap(policiesOf(kind)(request.host), (all) => {
      const policy = all.find(({ name }) => name === request.part("name"))
      return policy === undefined ? Effect.fail(notFound("no such policy")) : Effect.succeed(policy)
    })
  return {
    [`GET /${kind}`]: (request) => request.ofHosts(policiesOf(kind)),
    [`GET /${kind}/:vhost`]: (request) => request.ofHosts(policiesOf(kind)),
    [`GET /${kind}/:vhost/:name`]: named,
    [`PUT /${kind}/:vhost/:name`]: (request) =>
      Effect.flatMap(bodyOf(PutBody), ({ "apply-to": appliesTo, ...given }) =>
        put(named(request), request.host.call("PUT", pathOf(request), { ...given, appliesTo: appliesTo || undefined }))
      ),
    [`DELETE /${kind}/:vhost/:name`]: (request) => deleted(request.host.call("DELETE", pathOf(request)))
  }
}

export const policyRoutes: ViewRoutes = { ...routesOf("policies"), ...routesOf("operator-policies") }
