/**
 * The port that says what a client may do. Synchronous, because it stands on the hot path: an adapter answers from memory.
 * Adapters: `AclAuthorizer.layer` (rules in metadata), `AclAuthorizer.layerAllowAll`.
 */
import type { AclOperation } from "@effectmq/schemas/metadata/AclRule"
import * as Context from "effect/Context"
import type { Principal } from "./Authenticator.js"
import type { FollowRights } from "./core/RightsChange.js"

export type { FollowRights, RightsChange } from "./core/RightsChange.js"

export interface Subject {
  readonly principal: Principal
  readonly clientId: string
  readonly address: string
  /** The canonical distinguished name of the certificate with which a Kafka client has logged in. Kafka's ACLs can name it. */
  readonly certificate?: string | undefined
  /** The virtual host, as an AMQP client named it. */
  readonly virtualHost?: string
  /** The client is offline, so `address` is ignored. Rules that name an address are decided in its favour until it reconnects. */
  readonly isAway?: boolean
  /** With `isAway`: no rule for addresses has judged this question, so such rules can deny it, but cannot allow it. */
  readonly isAddressUnjudged?: boolean
  /** The subject may act for any client, so all deny rules apply to it, whichever user or client they name. */
  readonly isAnybody?: boolean
  /** Replaces the tenant's default for this subject. */
  readonly defaultEffect?: "allow" | "deny"
}

export type NameKind = "queue" | "exchange"

/** The rights of one connected client. The object reflects later changes of the rules. */
export interface Permissions {
  publish(topic: string, retain: boolean): boolean
  /** Checks the whole filter, so that the result is valid for every topic that the filter can match. */
  subscribe(filter: string): boolean
  /**
   * Whether `subscribe` refuses the filter although the client may read some of its topics. MQTT accepts such a subscription unless it is
   * shared or exclusive, and asks `receives` for each message. Absent: false.
   */
  subscribesInPart?(filter: string): boolean
  /** Whether the client may get a message of this topic. It records no denial. Absent: `subscribe` is asked. */
  receives?(topic: string): boolean
  /** Whether the filter is denied explicitly, so that the client does not even get it as an automatic subscription. Absent: false. */
  forbids?(filter: string): boolean
  /**
   * The same checks without audit records or metrics. They are used to filter lists, where an omitted entry is not a refusal. Without
   * this member, `publish` and `subscribe` are used.
   */
  readonly quietly?: Pick<
    Permissions,
    | "publish"
    | "subscribe"
    | "name"
    | "deniesName"
    | "deniesTopic"
    | "operation"
    | "grantsByAction"
    | "writesSomeTopic"
    | "allowsByDefault"
  >
  /**
   * Checks an exchange or a queue by its name. `publish` means writing to it, and `subscribe` means reading from it. Without this
   * member, the name is checked as a topic: by `subscribe` for reading, and by `publish` for writing and configuring.
   */
  name?(action: "publish" | "subscribe" | "configure", name: string, kind?: NameKind): boolean
  /** For wrappers, which always have `name`: whether the permissions that they wrap have it. */
  readonly judgesNames?: boolean
  /**
   * Checks a key of a topic exchange. `publish` means using it as a routing key, and `subscribe` means binding with it. Without this
   * member, the right to the exchange is enough.
   */
  key?(action: "publish" | "subscribe", exchange: string, key: string): boolean
  /** Returns false if `key` currently allows every key, so that the broker can skip extracting the keys of a message. */
  limitsKeys?(): boolean
  /**
   * An AMQP stream is both a queue and a topic. A right to either grants access, unless the other is denied explicitly, and not merely
   * by a default or a catch-all rule. Without this member, every topic that `publish` or `subscribe` refuses counts as denied.
   */
  deniesTopic?(action: "publish" | "subscribe", topic: string): boolean
  /** The same for the stream's queue. Absent: every queue that the client may not use is denied. */
  deniesName?(action: "publish" | "subscribe", name: string): boolean
  /** Whether `deniesName` may be true for a name that the regular expression matches. Absent: only the names that exist are checked. */
  mayDenyNames?(action: "publish" | "subscribe", pattern: string): boolean
  /** The decision of a rule for this Kafka operation on a topic or on `$groups/<id>`. Returns undefined if there is no such rule. */
  operation?(operation: AclOperation, name: string): boolean | undefined
  /**
   * Whether the default or a rule that is not one of Kafka's ACLs allows the action on the topic, or without a topic on any. Such a grant includes
   * related operations, such as creating the topic, whereas an ACL grants only its own. Absent: true.
   */
  grantsByAction?(action: "publish" | "subscribe", topic?: string): boolean
  /** Whether there is a topic that the client may write. Absent: true. */
  writesSomeTopic?(): boolean
  /** Whether the client may do what no rule decides. Absent: true. */
  allowsByDefault?(): boolean
  /**
   * The MQTT topics `a.b` and `a/b` have the same routing key, and reach the same queues. This tells whether a deny rule for the form with
   * slashes comes before every rule for the topic itself. Absent: false.
   */
  deniesAsKey?(topic: string): boolean
  /** Whether the client may publish to every topic that the filter matches. Absent: false. */
  publishesAll?(filter: string): boolean
  /** The permissions for MQTT's packets with this quality of service. Absent: it makes no difference. */
  atQos?(qos: number): Permissions
  /** Whether the client may use its virtual host, if the login has not decided that. Absent: true. */
  entersHost?(): boolean
  /**
   * Present if an outside service is asked for rights. A right whose answer is not known counts as denied. This runs `check`, and returns a promise
   * if it has met such a right. The caller then waits and checks again. The promise gives false if the service has not answered, and never rejects.
   * `lacksAnswer` tells whether `check` has met such a right so far, also if the service has just failed and is not asked again.
   */
  readonly learn?: ((check: (lacksAnswer?: () => boolean) => void) => Promise<boolean> | undefined) | undefined
  /** Called when the client has left. The outside service is not asked for any further rights of this client, unless others need them too. */
  withdraw?(): void
}

/** A check stops at its first denial, so each round may find further rights to ask for. */
const roundsMax = 8

/** Repeats `check`, which must have no effects, until all its answers are known. Returns undefined if they are known already. */
export const whenKnown = (permissions: Permissions, check: () => void, rounds = roundsMax): Promise<boolean> | undefined =>
  permissions
    .learn?.(check)
    ?.then((isAnswered) => isAnswered && rounds > 1 && (whenKnown(permissions, check, rounds - 1) ?? true))

export const deniesTopic = (permissions: Permissions, action: "publish" | "subscribe", topic: string): boolean =>
  permissions.deniesTopic?.(action, topic) ??
  !(action === "publish" ? permissions.publish(topic, false) : permissions.subscribe(topic))

/** Returns false if exchanges and queues are checked as topics. */
export const judgesNames = (permissions: Permissions): boolean => permissions.judgesNames ?? permissions.name !== undefined

export const mayUseName = (
  permissions: Permissions,
  action: "publish" | "subscribe" | "configure",
  name: string,
  kind?: NameKind
): boolean =>
  permissions.name?.(action, name, kind) ??
  (action === "subscribe" ? permissions.subscribe(name) : permissions.publish(name, false))

export const deniesName = (permissions: Permissions, action: "publish" | "subscribe", name: string): boolean =>
  permissions.deniesName?.(action, name) ?? !mayUseName(permissions, action, name)

export interface Denial {
  readonly action: "publish" | "subscribe" | "configure"
  readonly target: string
  /** undefined: the default decided. */
  readonly ruleId: string | undefined
}

export interface AuthorizerService {
  /** Whether the broker's ACL rules are applied. Otherwise, the commands for those rules say that they have no effect. Absent: false. */
  readonly usesAcl?: boolean | undefined
  permissions(subject: Subject): Permissions
  /** The same for a dry run: a denial goes to `denied`, not to the audit log and the metrics. */
  trial?(subject: Subject, denied: (denial: Denial) => void): Permissions
  /** If the principal's user has been deleted, the permissions of the users that may have taken its place. Absent: there are none. */
  readonly successors?: ((principal: Principal) => ReadonlyArray<Permissions>) | undefined
  /**
   * Reports the clients whose permissions may have changed. The broker then checks their subscriptions and consumers again. Without this
   * member, a client keeps receiving what it has subscribed to.
   */
  readonly onChange?: FollowRights
}

export class Authorizer extends Context.Service<Authorizer, AuthorizerService>()("@effectmq/security/Authorizer") {}
