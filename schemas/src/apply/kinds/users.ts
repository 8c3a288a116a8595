/**
 * Users. A password is never read back, so the broker compares it. A user without one in the file keeps its password.
 */
import * as Effect from "effect/Effect"
import { ApplyError } from "../AdminPort.js"
import { differenceText, type Kind, named, type PlanScope, planObjects } from "../Kind.js"
import type { PutUserBody } from "../../admin/Users.js"
import { acl } from "./acl.js"
import { grants } from "./roles.js"

/** A reference that stayed unresolved would become the password itself. */
const resolved = (password: string, environment: PlanScope["environment"]) => {
  if (!/\$\{(env|file):/.test(password)) return Effect.succeed(password)
  const name = /^\$\{env:(\w+)\}$/.exec(password)?.[1]
  const value = name !== undefined && Object.hasOwn(environment, name) ? environment[name] : undefined
  if (value) return Effect.succeed(value)
  const message =
    name === undefined
      ? `a password is either plain text or \${env:NAME} alone`
      : `the environment variable ${name} is not set, or is empty`
  return Effect.fail(new ApplyError({ message }))
}

/** A deleted user's ACL rules and grants go with it. The file may still have them, for a user of that name from an identity provider. */
const restoreRights = Effect.fnUntraced(function* (scope: PlanScope, user: string) {
  const { acl: rules = [], roles = {} } = scope.entry
  const grantees = Object.values(roles).flatMap((role) => role.grants ?? [])
  if (!rules.some(({ who }) => who.user === user) && !grantees.some(({ name }) => name === user)) return
  for (const kind of [acl, grants]) for (const step of yield* kind.plan(scope)) if (step.action !== "remove") yield* step.run({})
})

export const users: Kind = {
  section: "users",
  export: ({ admin, query }) =>
    Effect.map(admin("GET /users", { query }), (all) => ({
      users: Object.fromEntries(
        all.map(({ hasPassword, hasScram, name, role, superuser }) => [
          name,
          { superuser: superuser || undefined, role, scram: hasPassword && !hasScram ? false : undefined }
        ])
      )
    })),
  plan: (scope) => {
    const { admin, entry, environment, query } = scope
    const bodyOf = Effect.fnUntraced(function* ({ password, role = null, scram, superuser = false }: PutUserBody) {
      const secret = password === undefined ? {} : { password: password && (yield* resolved(password, environment)) }
      const body: PutUserBody = { role, scram, superuser, ...secret }
      return body
    })
    const put = (name: string, body: PutUserBody) => () => admin("PUT /users/:name", { params: { name }, query, body })
    const stored = Effect.map(admin("GET /users", { query }), named)
    return planObjects(scope, {
      kind: "user",
      wanted: Object.entries(entry.users ?? {}),
      stored,
      create: (name, wanted) =>
        Effect.map(bodyOf(wanted), (body) => ({
          details: body.password ? undefined : "without a password",
          run: put(name, { password: null, ...body })
        })),
      change: Effect.fnUntraced(function* (name, wanted, { hasScram, role, superuser }) {
        const body = yield* bodyOf(wanted)
        const { differences } =
          body.password === undefined
            ? { differences: [] }
            : yield* admin("POST /users/:name/compare", { params: { name }, query, body })
        const visible = differenceText(
          { role, superuser, scram: hasScram },
          { role: body.role, superuser: body.superuser, scram: body.scram ?? hasScram }
        )
        const details = [...differences.filter((field) => field === "password"), ...(visible === undefined ? [] : [visible])]
        return details.length === 0 ? undefined : { details: details.join(", "), run: put(name, body) }
      }),
      remove: (name) => (consent) =>
        Effect.andThen(
          admin("DELETE /users/:name", { params: { name }, query: { ...query, ...consent } }),
          restoreRights(scope, name)
        )
    })
  }
}
