/** `/api/users`, `/api/whoami`, `/api/user-limits`, `/api/permissions` and `/api/topic-permissions`. */
import { nullAsAbsent, nullAsDefault } from "@effectmq/schemas/json/fields"
import { badRequest, notFound } from "@effectmq/admin/http/AdminRequest"
import { AmqpPermission, AmqpTopicPermission, type AmqpUser } from "@effectmq/schemas/admin/AmqpDetails"
import { AdminRole } from "@effectmq/schemas/metadata/User"
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import {
  type Answer,
  bodyOf,
  deleted,
  escaped,
  integer,
  put,
  Tags,
  unlessMissing,
  type ViewRequest,
  type ViewRoutes
} from "./ViewRequest.js"

/** `management` and `policymaker` give no role: the admin API reads them from the stored tags. */
const tagByRole: Readonly<Record<AdminRole, string>> = {
  viewer: "monitoring",
  operator: "effectmq-operator",
  administrator: "administrator"
}

export const roleOfTags = (tags: ReadonlyArray<string>): AdminRole | null =>
  AdminRole.literals.filter((role) => tags.includes(tagByRole[role])).at(-1) ?? null

/** As they were given, unless the role has been changed in another way since. */
export const tagsOf = ({ role, tags }: Pick<AmqpUser, "role" | "tags">): ReadonlyArray<string> =>
  roleOfTags(tags) === role
    ? tags
    : [...(role === null ? [] : [tagByRole[role]]), ...tags.filter((tag) => roleOfTags([tag]) === null)]

export const limitsOfUser = ({ limits }: AmqpUser) => ({
  "max-connections": limits?.connectionsMax,
  "max-channels": limits?.channelsMax
})

const userOf = (user: AmqpUser) => ({ name: user.name, tags: tagsOf(user), limits: limitsOfUser(user) })

const pathOf = (name: string) => `/amqp-users/${escaped(name)}`
const named = (request: ViewRequest) => request.call<AmqpUser>("GET", pathOf(request.part("user")))
const everybody = (request: ViewRequest) => request.call<ReadonlyArray<AmqpUser>>("GET", "/amqp-users")

type Place = AmqpUser["tenants"][number]

/** Of the user and the virtual host of the path, as far as it names them. */
export const rightsIn = <A extends object>(
  request: ViewRequest,
  users: ReadonlyArray<AmqpUser>,
  of: (place: Place) => ReadonlyArray<A>
) =>
  users.flatMap(({ name, tenants }) =>
    tenants
      .filter(({ tenant }) => !("vhost" in request.params) || tenant === request.host.tenant)
      .flatMap((place) => of(place).map((right) => ({ user: name, vhost: request.vhostOf(place.tenant), ...right })))
  )

export const permissionsAt = ({ permission }: Place) => (permission === null ? [] : [permission])
export const topicsAt = ({ topics }: Place) => topics

const listed =
  <A extends object>(of: (place: Place) => ReadonlyArray<A>) =>
  (request: ViewRequest) =>
    Effect.gen(function* () {
      if ("vhost" in request.params) yield* request.tenants
      return rightsIn(request, "user" in request.params ? [yield* named(request)] : yield* everybody(request), of)
    })

const some = <A>(answer: Answer<ReadonlyArray<A>>) =>
  Effect.filterOrFail(
    answer,
    (all) => all.length > 0,
    () => notFound("no such permission")
  )

const permissionOf = (request: ViewRequest) => Effect.map(some(listed(permissionsAt)(request)), ([one]) => one as object)
const topicsOf = (request: ViewRequest) => some(listed(topicsAt)(request))

const change = (request: ViewRequest, wish: object) =>
  Effect.mapError(request.host.call("PATCH", `${pathOf(request.part("user"))}/permissions`, wish), (error) =>
    error.status === 404 ? badRequest("vhost_or_user_not_found") : error
  )

const limitsOf = (users: ReadonlyArray<AmqpUser>) =>
  users.filter(({ limits }) => limits !== undefined).map((user) => ({ user: user.name, value: limitsOfUser(user) }))

const keyByLimit: ReadonlyMap<string, string> = new Map([
  ["max-connections", "connectionsMax"],
  ["max-channels", "channelsMax"]
])

/** A negative value is no limit. */
const setLimit = (request: ViewRequest, value: number) => {
  const key = keyByLimit.get(request.part("name"))
  if (key === undefined) return Effect.fail(badRequest(`the limit ${request.part("name")} is not supported`))
  const patch = request.call("PATCH", `${pathOf(request.part("user"))}/limits`, { [key]: value < 0 ? null : value })
  return deleted(Effect.mapError(patch, (error) => (error.status === 404 ? badRequest("no_such_user") : error)))
}

const text = nullAsAbsent(Schema.String)
const PutBody = Schema.Struct({
  // A message about another type would repeat it.
  password: Schema.optional(Schema.Unknown),
  password_hash: text,
  hashing_algorithm: text,
  tags: nullAsDefault(Tags, [])
})

export const userRoutes: ViewRoutes = {
  "GET /whoami": (request) =>
    Effect.map(request.overview, ({ tags }) => {
      const { role, tag, user } = request.caller
      return { name: user ?? "guest", tags: tagsOf({ role: tag === undefined ? role : null, tags }) }
    }),
  "GET /users": (request) => Effect.map(everybody(request), (all) => all.map(userOf)),
  "GET /users/without-permissions": (request) =>
    Effect.map(everybody(request), (all) => all.filter(({ tenants }) => tenants.flatMap(permissionsAt).length === 0).map(userOf)),
  "POST /users/bulk-delete": (request) =>
    deleted(
      Effect.flatMap(bodyOf(Schema.Struct({ users: Schema.Array(Schema.String) })), ({ users }) =>
        Effect.forEach(users, (name) => unlessMissing(request.call("DELETE", pathOf(name))))
      )
    ),
  "GET /users/:user": (request) => Effect.map(named(request), userOf),
  "PUT /users/:user": (request) =>
    Effect.flatMap(bodyOf(PutBody), ({ hashing_algorithm: hashingAlgorithm, password, password_hash: passwordHash, tags }) => {
      const wish = { password: password ?? undefined, passwordHash, hashingAlgorithm, tags, role: roleOfTags(tags) }
      return put(named(request), request.call("PUT", pathOf(request.part("user")), wish))
    }),
  "DELETE /users/:user": (request) => deleted(request.call("DELETE", pathOf(request.part("user")))),

  "GET /user-limits": (request) => Effect.map(everybody(request), limitsOf),
  "GET /user-limits/:user": (request) => Effect.map(named(request), (user) => limitsOf([user])),
  "PUT /user-limits/:user/:name": (request) =>
    Effect.flatMap(bodyOf(Schema.Struct({ value: integer })), ({ value }) => setLimit(request, value)),
  "DELETE /user-limits/:user/:name": (request) => setLimit(request, -1),

  "GET /permissions": listed(permissionsAt),
  "GET /users/:user/permissions": listed(permissionsAt),
  "GET /vhosts/:vhost/permissions": listed(permissionsAt),
  "GET /permissions/:vhost/:user": permissionOf,
  "PUT /permissions/:vhost/:user": (request) =>
    Effect.flatMap(bodyOf(AmqpPermission), (permission) => put(permissionOf(request), change(request, { permission }))),
  "DELETE /permissions/:vhost/:user": (request) =>
    deleted(Effect.andThen(permissionOf(request), change(request, { permission: null }))),

  "GET /topic-permissions": listed(topicsAt),
  "GET /users/:user/topic-permissions": listed(topicsAt),
  "GET /vhosts/:vhost/topic-permissions": listed(topicsAt),
  "GET /topic-permissions/:vhost/:user": topicsOf,
  "PUT /topic-permissions/:vhost/:user": (request) =>
    Effect.flatMap(bodyOf(AmqpTopicPermission), (topic) => put(topicsOf(request), change(request, { topic }))),
  "DELETE /topic-permissions/:vhost/:user": (request) =>
    deleted(Effect.andThen(topicsOf(request), change(request, { withoutTopics: true }))),
  "DELETE /topic-permissions/:vhost/:user/:exchange": (request) =>
    deleted(Effect.andThen(topicsOf(request), change(request, { withoutTopic: request.part("exchange") })))
}
