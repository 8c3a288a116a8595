/**
 * The file of `effectmq apply` and `effectmq export`. Its objects have the fields of the admin API's request bodies, and take them from there.
 */
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import * as SchemaGetter from "effect/SchemaGetter"
import * as Struct from "effect/Struct"
import { PutAclBody } from "../admin/Acl.js"
import { AmqpBindingBody, PutAmqpExchangeBody, PutAmqpPolicyBody, PutAmqpQueueBody } from "../admin/Amqp.js"
import { PutAuthorityBody } from "../admin/Authorities.js"
import { SchemaBody } from "../admin/Registry.js"
import { PutGrantBody, PutRoleBody } from "../admin/Roles.js"
import { PutConnectorBody, PutRuleBody } from "../admin/Rules.js"
import { CreateTopicBody } from "../admin/Topics.js"
import { PutUserBody } from "../admin/Users.js"
import { issuesOf, issueText } from "../json/issuesOf.js"
import { Compatibility, SchemaBinding } from "../metadata/Registry.js"
import { GranteeKind } from "../metadata/Role.js"
import { AclEffect, defaultQueueType, TenantQuota } from "../metadata/Tenant.js"
import { ApplyError } from "./AdminPort.js"

/** YAML reads a key without a value as null. */
const orEmpty = <S extends Schema.Top>(schema: S, empty: object) =>
  Schema.Any.pipe(
    Schema.decodeTo(schema, { decode: SchemaGetter.transform((given) => given ?? empty), encode: SchemaGetter.passthrough() })
  )

const byName = <S extends Schema.Top>(schema: S) => orEmpty(Schema.Record(Schema.String, orEmpty(schema, {})), {})
const mapOf = <S extends Schema.Top>(schema: S) => Schema.optionalKey(byName(schema))
const listOf = <S extends Schema.Top>(schema: S) => Schema.optionalKey(orEmpty(Schema.Array(schema), []))

/** The order of the list takes the place of positions. */
const AclEntry = Schema.Struct({ id: Schema.optional(Schema.String), ...Struct.omit(PutAclBody.fields, ["position"]) })
export type AclEntry = typeof AclEntry.Type

const RoleEntry = Schema.Struct({
  ...PutRoleBody.fields,
  grants: listOf(Schema.Struct({ kind: GranteeKind, name: Schema.String, ...PutGrantBody.fields }))
})

const TopicEntry = Schema.Struct({
  ...CreateTopicBody.fields,
  settings: Schema.optional(Schema.Record(Schema.String, Schema.Union([Schema.String, Schema.Finite, Schema.Boolean])))
})
export type TopicEntry = typeof TopicEntry.Type

const VersionEntry = Schema.Struct({
  ...Struct.omit(SchemaBody.fields, ["id", "version"]),
  /** An Avro or JSON schema may be written as a part of the file instead of as text. */
  schema: Schema.Union([Schema.String, Schema.Record(Schema.String, Schema.Unknown)])
})

const SubjectEntry = Schema.Struct({
  compatibility: Schema.optional(Compatibility),
  /** The oldest comes first. */
  versions: Schema.Array(VersionEntry).check(Schema.isMinLength(1))
})
export type SubjectEntry = typeof SubjectEntry.Type

export const TenantEntry = Schema.Struct({
  quotas: Schema.optionalKey(orEmpty(TenantQuota, {})),
  defaultQueueType,
  roles: mapOf(RoleEntry),
  acl: listOf(AclEntry),
  aclDefault: Schema.optional(AclEffect),
  users: mapOf(PutUserBody),
  authorities: mapOf(PutAuthorityBody),
  topics: mapOf(TopicEntry),
  exchanges: mapOf(PutAmqpExchangeBody),
  queues: mapOf(PutAmqpQueueBody),
  bindings: listOf(AmqpBindingBody),
  policies: mapOf(PutAmqpPolicyBody),
  schemas: mapOf(SubjectEntry),
  schemaBindings: listOf(SchemaBinding),
  connectors: mapOf(PutConnectorBody),
  rules: mapOf(PutRuleBody)
})
export type TenantEntry = typeof TenantEntry.Type

export const ClusterFile = Schema.Struct({ tenants: byName(TenantEntry) })
export type ClusterFile = typeof ClusterFile.Type

const issuesShownMax = 10

/** The whole type of a section would fill a screen, so only the field that selects a kind of connector or action is named. */
const briefly = (message: string): string => {
  if (message.startsWith("Expected ReadonlyArray")) return "Expected a list"
  if (!message.startsWith("Expected {")) return message.replace(/ \| undefined$/, "")
  const choices = [...message.matchAll(/(?:^Expected|\|) \{ readonly (type|to): ("\w+");/g)]
  const values = choices.map(([, , value]) => value).join(" | ")
  return choices.length === 0 ? "Expected a map of names and values" : `Expected a map whose "${choices[0][1]}" is ${values}`
}

/** Unknown fields are refused, because a misspelled one would be ignored. The message quotes no values, which may be secrets. */
const decoderOf =
  <A>(schema: Schema.Codec<A, unknown>) =>
  (document: unknown): Effect.Effect<A, ApplyError> =>
    Effect.mapError(Schema.decodeUnknownEffect(schema, { onExcessProperty: "error", errors: "all" })(document), (error) => {
      const issues = issuesOf(error).map(({ message, path }) => issueText({ message: briefly(message), path }))
      const more = issues.length > issuesShownMax ? [`and ${issues.length - issuesShownMax} more`] : []
      return new ApplyError({ message: [...issues.slice(0, issuesShownMax), ...more].join("\n") })
    })

/** Validates the parsed YAML or JSON of a file. */
export const decodeClusterFile = (document: unknown) => decoderOf<ClusterFile>(ClusterFile)(document ?? {})

export const decodeTenantEntry = decoderOf<TenantEntry>(TenantEntry)
