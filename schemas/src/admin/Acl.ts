/**
 * `/api/v1/acl`: `GET` shows rules and default, `POST /rules` adds one at the end, `PUT` and `DELETE /rules/<id>`, `PUT /default`.
 * `POST /rules/<id>/move` changes the order.
 * `POST /try` answers whether somebody may do something, `POST /try/rule` whom a rule would shut out; neither changes anything.
 */
import * as Effect from "effect/Effect"
import * as Schema from "effect/Schema"
import { AclAction, AclRule, AclWho } from "../metadata/AclRule.js"
import { AclEffect } from "../metadata/Tenant.js"

/** A warning, which is present if the broker's authorizer does not say that it applies the rules and the default. */
const notInForce = Schema.optional(Schema.String)

export const StoredAclRule = Schema.Struct({ ...AclRule.fields, notInForce })

export const AclView = Schema.Struct({
  /** What holds where no rule matches. */
  default: AclEffect,
  /** Whether the default was set here (`acl`) or comes from the configuration. */
  defaultFrom: Schema.Literals(["acl", "configuration"]),
  notInForce,
  /** In the order in which they are tried. */
  rules: Schema.Array(AclRule)
})
export type AclView = typeof AclView.Type

export const PutAclBody = Schema.Struct({
  /** Absent: after all others. */
  position: Schema.optional(Schema.Int),
  effect: AclEffect,
  who: AclWho.pipe(Schema.withDecodingDefaultType(Effect.sync(() => ({})))),
  action: AclAction,
  retain: Schema.optional(Schema.Boolean),
  filter: Schema.String,
  /** For exchanges and queues of these names instead of topics: a regular expression. */
  names: Schema.optional(Schema.String),
  /** With `names`: for these routing and binding keys of topic exchanges instead: a regular expression. */
  keys: Schema.optional(Schema.String),
  prefix: AclRule.fields.prefix,
  operation: AclRule.fields.operation,
  validity: AclRule.fields.validity
})
export type PutAclBody = typeof PutAclBody.Type

/** Exactly one of the two is given: the id of the rule that becomes the neighbour. */
export const MoveAclBody = Schema.Struct({ before: Schema.optional(Schema.String), after: Schema.optional(Schema.String) })
export type MoveAclBody = typeof MoveAclBody.Type

export const ImportAclBody = Schema.Struct({
  /** The text of Mosquitto's `acl_file`. */
  mosquitto: Schema.String
})

export const AclImportReport = Schema.Struct({
  /** The rules that the file has become. */
  rules: Schema.Int,
  /** The rules of an earlier import that the file no longer has. */
  removed: Schema.Int
})

/** null: the configuration decides again. */
export const PutAclDefaultBody = Schema.Struct({ effect: Schema.NullOr(AclEffect) })

/** "May alice publish to a/b?" */
export const TryAclBody = Schema.Struct({
  action: Schema.Literals(["publish", "subscribe", "configure"]),
  /** A topic, a topic filter, or with `isName` the name of an exchange or queue. */
  target: Schema.String.check(Schema.isMinLength(1)),
  isName: Schema.Boolean.pipe(Schema.withDecodingDefaultType(Effect.succeed(false))),
  /** A routing key (publish) or binding key (subscribe); `target` is a topic exchange then. */
  key: Schema.optional(Schema.String),
  retain: Schema.Boolean.pipe(Schema.withDecodingDefaultType(Effect.succeed(false))),
  /** Absent: a client without a user name. */
  user: Schema.optional(Schema.String),
  /** As its token or LDAP would name them. */
  groups: Schema.optional(Schema.Array(Schema.String)),
  roles: Schema.optional(Schema.Array(Schema.String)),
  /** Absent: one that is called like its user. */
  clientId: Schema.optional(Schema.String),
  /** Absent: the broker's own machine. */
  address: Schema.optional(Schema.String)
})
export type TryAclBody = typeof TryAclBody.Type

export const AclVerdict = Schema.Struct({
  allowed: Schema.Boolean,
  /** `superuser`: no rule applies to the user. `default`: no rule decided. `authorizer`: a user's own authorizer has decided. */
  by: Schema.Literals(["rule", "default", "superuser", "authorizer"]),
  /** True if a default of allow does not apply, because the target has Kafka ACLs or belongs to a connector. */
  isClosed: Schema.optional(Schema.Boolean),
  /** True if the filter is refused as a whole, but an MQTT client can subscribe to it and gets the topics that it may read. */
  isAllowedInPart: Schema.optional(Schema.Boolean),
  rule: Schema.NullOr(AclRule),
  /** Whom it was judged for. */
  user: Schema.NullOr(Schema.String),
  clientId: Schema.String,
  address: Schema.String,
  /** False: there is no such user now. */
  userExists: Schema.Boolean
})
export type AclVerdict = typeof AclVerdict.Type

/** A rule as it would be put, in place of the one with `id` where there is one. `before` or `after` replaces `position`. */
export const TryRuleBody = Schema.Struct({
  ...PutAclBody.fields,
  ...MoveAclBody.fields,
  id: Schema.optional(Schema.String),
  /** Tries the deletion of the rule with `id` instead. */
  isDeleted: Schema.optional(Schema.Boolean)
})
export type TryRuleBody = typeof TryRuleBody.Type

/** What a client has now and would lose. */
export const ShutOutClient = Schema.Struct({
  /** Absent for MQTT. */
  protocol: Schema.optional(Schema.String),
  clientId: Schema.String,
  user: Schema.NullOr(Schema.String),
  connected: Schema.Boolean,
  /** The first of its subscriptions that it would lose, and how many they are. */
  subscriptions: Schema.Array(Schema.String),
  subscriptionCount: Schema.Int,
  /** The topic that it published to last, where it could do so no more. */
  publishes: Schema.NullOr(Schema.String)
})
export type ShutOutClient = typeof ShutOutClient.Type

export const ShutOut = Schema.Struct({ clients: Schema.Array(ShutOutClient), more: Schema.Boolean, notInForce })
export type ShutOut = typeof ShutOut.Type
