/**
 * One rule of who may do what. The rules of a tenant are tried by position, then by id; the first that matches decides.
 */
import * as Schema from "effect/Schema"
import { AclEffect } from "./Tenant.js"
import { Validity } from "./Validity.js"

/** As `user`, this stands for the clients without a user name. */
export const anonymousUser = "$anonymous"

/** Every given field must match; no field matches everybody. */
export const AclWho = Schema.Struct({
  user: Schema.optional(Schema.String),
  clientId: Schema.optional(Schema.String),
  /** An IP address or a block in CIDR notation. */
  address: Schema.optional(Schema.String),
  /** Those who hold this role. */
  role: Schema.optional(Schema.String)
})
export type AclWho = typeof AclWho.Type

/** `configure`: make and delete exchanges and queues. */
export const AclAction = Schema.Literals(["publish", "subscribe", "configure", "all"])
export type AclAction = typeof AclAction.Type

/** The operations of Kafka's ACLs. */
export const AclOperation = Schema.Literals([
  "all",
  "read",
  "write",
  "create",
  "delete",
  "alter",
  "describe",
  "describe-configs",
  "alter-configs",
  "idempotent-write"
])
export type AclOperation = typeof AclOperation.Type

export const AclRule = Schema.Struct({
  tenant: Schema.String,
  id: Schema.String,
  position: Schema.Int,
  effect: AclEffect,
  who: AclWho,
  action: AclAction,
  /** Set: the rule is only for publishes whose retain flag is this. */
  retain: Schema.optional(Schema.Boolean),
  /** A topic filter with `+` and `#`; `%c` stands for the client id and `%u` for the user name. */
  filter: Schema.String,
  /**
   * Set: the rule is for the exchanges and queues whose names this regular expression finds, and not for topics; its filter is `#` then.
   * Publish is to write to them, subscribe to read. A rule without it is for them as well where its filter is `#`.
   */
  names: Schema.optional(Schema.String),
  /**
   * Set, with `names`: the rule is only for the routing keys (publish) and binding keys (subscribe) of those topic exchanges that this
   * regular expression finds. `{username}`, `{vhost}` and `{client_id}` stand for plain text.
   */
  keys: Schema.optional(Schema.String),
  /** True: `filter` is plain text, and the rule is for every topic that begins with it. */
  prefix: Schema.optional(Schema.Boolean),
  /** Set: beside its action, the rule decides this operation of Kafka clients on the topics and groups that its filter names. */
  operation: Schema.optional(AclOperation),
  /** Absent: always. At other times the rule is skipped. */
  validity: Schema.optional(Validity)
})
export type AclRule = typeof AclRule.Type
