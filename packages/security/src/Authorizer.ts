/**
 * The port that says what a client may do. Synchronous, because it stands on the hot path: an adapter answers from memory.
 * Adapters: `AclAuthorizer.layer` (rules in metadata), `AclAuthorizer.layerAllowAll`.
 */
import type { AclOperation } from "@effectmq/schemas/metadata/AclRule"
import * as Context from "effect/Context"
import type { Principal } from "./Authenticator.js"
import type { FollowRights } from "./Rights.js"

export interface Subject {
  readonly principal: Principal
  readonly clientId: string
  readonly address: string
  /** Of an AMQP client, as it names it. */
  readonly virtualHost?: string
  /** It is not connected: its address says nothing, and rules that name one are judged in its favour until it returns. */
  readonly isAway?: boolean
  /** It may act for any client: every deny rule applies to it, whomever that names. */
  readonly isAnybody?: boolean
}

/** What one connected client may do; follows later changes of the rules by itself. */
export interface Permissions {
  publish(topic: string, retain: boolean): boolean
  /** Judged on the filter, so that it holds for every topic the filter can match. */
  subscribe(filter: string): boolean
  /**
   * The same questions without a trace in audit log and metrics: of who lists what a client may see, nobody was refused anything.
   * Absent: `publish` and `subscribe` answer them.
   */
  readonly quietly?: Pick<
    Permissions,
    "publish" | "subscribe" | "name" | "deniesName" | "deniesTopic" | "operation" | "grantsByAction" | "writesSomeTopic"
  >
  /**
   * Of an exchange or a queue, by its name: publish is to write to it, subscribe to read from it. Absent: `subscribe` decides on reading,
   * and `publish` on writing and configuring, with the name as the topic.
   */
  name?(action: "publish" | "subscribe" | "configure", name: string): boolean
  /** For wrappers, which always have `name`: whether the permissions that they wrap have it. */
  readonly judgesNames?: boolean
  /** Of a topic exchange: publish is to use the routing key, subscribe to bind with the key. Absent: the right to the exchange is enough. */
  key?(action: "publish" | "subscribe", exchange: string, key: string): boolean
  /** False: `key` allows all for now, so nobody has to look for the keys of a message. */
  limitsKeys?(): boolean
  /**
   * A stream is both a queue and a topic. A right to one opens it, unless the other is denied in particular: not merely by a default or a
   * catch-all. Absent: every topic that `publish` or `subscribe` refuses is denied.
   */
  deniesTopic?(action: "publish" | "subscribe", topic: string): boolean
  /** The same for the stream's queue. Absent: every queue that the client may not use is denied. */
  deniesName?(action: "publish" | "subscribe", name: string): boolean
  /** Whether `deniesName` may be true for a name that the regular expression matches. Absent: only the names that exist are checked. */
  mayDenyNames?(action: "publish" | "subscribe", pattern: string): boolean
  /** What a rule for that operation of Kafka says of a topic or of `$groups/<id>`. undefined, or absent: there is no such rule. */
  operation?(operation: AclOperation, name: string): boolean | undefined
  /**
   * Whether the default or a rule that is not one of Kafka's ACLs allows the action on the topic, or without a topic on any. Such a grant includes
   * related operations, such as creating the topic, whereas an ACL grants only its own. Absent: true.
   */
  grantsByAction?(action: "publish" | "subscribe", topic?: string): boolean
  /** Whether there is a topic that the client may write. Absent: true. */
  writesSomeTopic?(): boolean
}

export const deniesTopic = (permissions: Permissions, action: "publish" | "subscribe", topic: string): boolean =>
  permissions.deniesTopic?.(action, topic) ??
  !(action === "publish" ? permissions.publish(topic, false) : permissions.subscribe(topic))

/** False: exchanges and queues are judged as topics. */
export const judgesNames = (permissions: Permissions): boolean => permissions.judgesNames ?? permissions.name !== undefined

export const mayUseName = (permissions: Permissions, action: "publish" | "subscribe" | "configure", name: string): boolean =>
  permissions.name?.(action, name) ?? (action === "subscribe" ? permissions.subscribe(name) : permissions.publish(name, false))

export const deniesName = (permissions: Permissions, action: "publish" | "subscribe", name: string): boolean =>
  permissions.deniesName?.(action, name) ?? !mayUseName(permissions, action, name)

export interface Denial {
  readonly action: "publish" | "subscribe" | "configure"
  readonly target: string
  /** undefined: the default decided. */
  readonly ruleId: string | undefined
}

export interface AuthorizerService {
  permissions(subject: Subject): Permissions
  /** The same for a dry run: a denial goes to `denied`, not to the audit log and the metrics. */
  trial?(subject: Subject, denied: (denial: Denial) => void): Permissions
  /** Tells whose permissions may answer otherwise now. */
  readonly onChange?: FollowRights
}

export class Authorizer extends Context.Tag("@effectmq/security/Authorizer")<Authorizer, AuthorizerService>() {}
