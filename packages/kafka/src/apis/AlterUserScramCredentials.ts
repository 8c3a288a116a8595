/**
 * AlterUserScramCredentials: creates users of the client's tenant, and sets or removes their SCRAM keys.
 *
 * A password that is replaced must stop working everywhere. So each change drops the password hash that `effectmq user` stored, and new keys
 * also drop the other keys that were made from that password.
 */
import { sameUser } from "@effectmq/metadata/core/deciders/preconditions"
import { type Image, userOf } from "@effectmq/metadata/core/image/Image"
import { inTurns } from "@effectmq/runtime/scheduler/FairQueue"
import type { User } from "@effectmq/schemas/metadata/User"
import { iterationsMin, keysOf } from "@effectmq/security/sasl/core/Scram"
import { mayHaveAdminRole, tenantRoleOf } from "@effectmq/security/acl/Roles"
import * as Effect from "effect/Effect"
import { api, type Call, type Handler } from "../requests/Api.js"
import { ApiTable, type RequestOf } from "../codec/ApiTable.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import { array, bytes, int16, int32, int8, nullable, optional, string } from "../codec/Field.js"
import { Administration, type Change, failed, notAdministrator, type Outcome } from "../admin/Administration.js"
import { scramMechanisms } from "../admin/scramMechanisms.js"
import { answerList } from "../requests/answerList.js"
import { distinct, repeatsIn } from "../requests/repeats.js"

const table = new ApiTable({
  key: 51,
  name: "AlterUserScramCredentials",
  versions: [0, 0],
  flexibleSince: 0,
  request: {
    deletions: array({ name: string, mechanism: int8 }),
    upsertions: array({ name: string, mechanism: int8, iterations: int32, salt: bytes, saltedPassword: bytes })
  },
  response: {
    throttleTimeMs: optional(int32),
    results: array({ user: string, errorCode: int16, errorMessage: nullable(string) })
  }
})

type Request = RequestOf<typeof table>
type Wish = Request["deletions" | "upsertions"][number]
type Keys = Pick<User, "scram" | "scram512">

/** Kafka's bound. Every login with PLAIN costs the broker that many rounds. */
const iterationsMax = 16_384

const base64 = (value: Uint8Array) => Buffer.from(value).toString("base64")

const keysAfter = (before: User | undefined, wish: Wish): Keys | Outcome => {
  const known = scramMechanisms.find(({ mechanism }) => mechanism === wish.mechanism)
  if (wish.name === "") return failed(ErrorCode.unacceptableCredential, "the user has no name")
  if (known === undefined) return failed(ErrorCode.unsupportedSaslMechanism, "the mechanisms are SCRAM-SHA-256 and SCRAM-SHA-512")
  const otherField = known.field === "scram" ? "scram512" : "scram"
  const other = before?.[otherField] === undefined ? {} : { [otherField]: before[otherField] }
  if (!("salt" in wish)) return before?.[known.field] ? other : failed(ErrorCode.resourceNotFound, "the user has no such keys")
  const { iterations, salt, saltedPassword } = wish
  if (iterations < iterationsMin || iterations > iterationsMax) {
    return failed(ErrorCode.unacceptableCredential, `iterations must be from ${iterationsMin} to ${iterationsMax}`)
  }
  if (salt.length === 0 || salt.length > 256 || saltedPassword.length !== known.keyBytes) {
    return failed(ErrorCode.unacceptableCredential, `the salt has 1 to 256 bytes, and the salted password ${known.keyBytes}`)
  }
  const { serverKey, storedKey } = keysOf(known.hash, saltedPassword)
  const keys = { salt: base64(salt), iterations, storedKey: base64(storedKey), serverKey: base64(serverKey) }
  return { ...(before?.passwordHash === undefined ? other : {}), [known.field]: keys }
}

export const alterUserScramCredentials = api(
  table,
  Effect.gen(function* () {
    const admin = yield* Administration
    const oneAtATime = inTurns(1)

    const changeOf = (image: Image, wish: Wish, call: Call): Change | Outcome => {
      const { name } = wish
      const { tenant } = call.client.principal
      const before = userOf(image, tenant, name)
      // An ACL must not be a way to become a superuser.
      if (before?.superuser === true && !admin.mayAdministerTenant(call.client)) {
        return failed(ErrorCode.clusterAuthorizationFailed, "only superusers and administrators may change a superuser")
      }
      // Its password opens the admin API.
      const isAdministrator =
        admin.mayAdministerCluster(call.client) || tenantRoleOf(image, call.client.principal, Date.now()) === "administrator"
      if (mayHaveAdminRole(image, tenant, name) && !isAdministrator) {
        return failed(ErrorCode.clusterAuthorizationFailed, "only administrators may change a user that has a role")
      }
      const keys = keysAfter(before, wish)
      if ("errorCode" in keys) return keys
      const { role, superuser = false } = before ?? {}
      const preconditions = [sameUser(tenant, name, before)]
      if (Object.keys(keys).length === 0 && !superuser && role === undefined) {
        return { command: { _tag: "DeleteUser", tenant, name, preconditions }, audited: { change: "user-delete", target: name } }
      }
      const replacing = before === undefined ? null : before.passwordHash
      const given = { ...(role === undefined ? {} : { role }), ...(replacing === undefined ? {} : { replacing }) }
      const command = { _tag: "PutUser", tenant, name, superuser, ...keys, ...given, preconditions } as const
      return { command, audited: { change: "user-put-password", target: name } }
    }

    const alter = (wish: Wish, call: Call) =>
      Effect.andThen(
        admin.freshImage,
        admin.update(call, (image) => changeOf(image, wish, call))
      )

    const handler: Handler<typeof table> = ({ deletions, upsertions }, call) => {
      // Asked once: the first user of an open broker ends that right.
      const isAllowed = admin.mayAdministerTenant(call.client, "alter")
      const wishes: ReadonlyArray<Wish> = [...deletions, ...upsertions]
      const isRepeated = repeatsIn(wishes, ({ name }) => name)
      const each = (wish: Wish) => {
        if (!isAllowed) return { user: wish.name, ...notAdministrator }
        if (isRepeated(wish)) return { user: wish.name, ...failed(ErrorCode.duplicateResource, "duplicate user in the request") }
        return Effect.map(oneAtATime(alter(wish, call)), (outcome) => ({ user: wish.name, ...outcome }))
      }
      return answerList(call, table, { field: "results", rest: {}, items: distinct(wishes, ({ name }) => name), each })
    }
    return handler
  })
)
