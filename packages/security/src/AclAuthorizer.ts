/**
 * Says what a client may do by the ACL rules in metadata; what they mean is in `acl/core/AclRules`.
 *
 * Decisions are remembered per client and topic, up to a bound, and forgotten when the tenant's rules, its default, its roles or the user
 * change, or a validity begins or ends: a change holds from the next packet on. Superusers may do everything.
 */
import { type Live, liveOf, type Options } from "@effectmq/schemas/config/Live"
import { objectIdOf } from "@effectmq/runtime/memory/ObjectIds"
import type { AclOperation, AclRule } from "@effectmq/schemas/metadata/AclRule"
import type { AclEffect, Tenant } from "@effectmq/schemas/metadata/Tenant"
import { topicOfKey } from "@effectmq/schemas/RoutingKey"
import type { User } from "@effectmq/schemas/metadata/User"
import { Metadata, type MetadataService } from "@effectmq/metadata/Metadata"
import { aclOf, type Image, userOf } from "@effectmq/metadata/core/image/Image"
import { topicsWithFilter } from "@effectmq/metadata/core/image/topicSummaries"
import { type Counter, Meters } from "@effectmq/metrics/Meters"
import { nodeClock } from "@effectmq/runtime/clock/NodeClock"
import { inSteps } from "@effectmq/runtime/scheduler/inSteps"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { Audit, type AuditService } from "./Audit.js"
import { Authorizer, type AuthorizerService, type Denial, type Permissions, type Subject } from "./Authorizer.js"
import {
  allowsPart,
  deliveredFilter,
  forbids,
  judgeName,
  judgeOperation,
  judgeOtherSide,
  judgePublish,
  judgeSubscribe,
  mayDenyNames,
  publishedTopic,
  publishesAll,
  rulesOfAnybody,
  rulesOfSubject,
  type SubjectRule
} from "./acl/core/AclRules.js"
import { aclChanges } from "./acl/core/aclChanges.js"
import { closedTopicOfQueue, isClosed, keepsOutOfStream, withBoundTopicsClosed } from "./acl/core/closedResources.js"
import { isConnectorTopic, mayBeConnectorTopic } from "./acl/core/connectorTopics.js"
import { DecisionCache } from "./acl/core/DecisionCache.js"
import { KeyRules } from "./acl/core/KeyRules.js"
import { aclGrantsSomeWrite, grantsByAction } from "./acl/core/kafkaOperations.js"
import type { ValidityClock } from "./acl/core/ValidityClock.js"
import { Successors } from "./acl/Successors.js"
import { Timetable } from "./acl/Timetable.js"
import { isLimitedByToken, rolesOf } from "./acl/Roles.js"
import { asBuiltIn } from "./guards/PartGuard.js"

export interface AclAuthorizerOptions {
  /** The decision if no rule matches and the tenant has no default of its own. */
  readonly defaultEffect: AclEffect
  /** The size of each of a client's caches of decisions. Default 64. */
  readonly decisionsMax?: number
}

const decisionsMaxDefault = 64

/** What all permissions of one authorizer share. */
interface Shared {
  readonly metadata: MetadataService
  readonly timetable: Timetable
  readonly audit: AuditService
  readonly deniedPublishes: Counter
  readonly deniedSubscribes: Counter
  readonly options: Live<AclAuthorizerOptions>
  readonly decisionsMax: number
  /** The image of the latest check. Looking up its identity for each message would be too slow. */
  readonly latest: { image: Image | undefined; identity: number }
}

const noRules: ReadonlyArray<SubjectRule> = []

class AclPermissions implements Permissions {
  /** An idle client keeps only the identities of the image and the rules that it last saw. */
  private imageIdentity = 0
  private aclIdentity = 0
  private boundTopicsIdentity = 0
  private options: AclAuthorizerOptions | undefined
  private clock: ValidityClock | undefined
  private tenant: Tenant | undefined
  private user: User | undefined
  private rules = noRules
  private keyRules: KeyRules | undefined
  private superuser = false
  private allowedByDefault = false
  /** Whether Kafka's ACLs make exceptions from a default of allow. */
  private hasClosedResources = false
  /** Each cache is created on first use. Most clients need one of them, or none. */
  private plain: DecisionCache | undefined
  private retained: DecisionCache | undefined
  private names: DecisionCache | undefined
  private received: DecisionCache | undefined
  private dotted: DecisionCache | undefined

  constructor(
    private readonly shared: Shared,
    private readonly subject: Subject
  ) {}

  publish(topic: string, retain: boolean): boolean {
    this.follow()
    // Without rules there is nothing to remember, and a client with many topics would only churn the cache.
    if (this.superuser || (this.rules.length === 0 && !this.hasClosedResources && this.defaultFor(topic))) return true
    const cache = retain ? (this.retained ??= this.newCache()) : (this.plain ??= this.newCache())
    let allowed = cache.get(topic)
    if (allowed === undefined) {
      const verdict = judgePublish(this.rules, publishedTopic(topic), retain, this.defaultFor(publishedTopic(topic)))
      allowed = verdict.allowed
      if (!mayBeConnectorTopic(topic)) cache.set(topic, allowed)
      if (!allowed) this.denied("publish", topic, verdict.rule)
    }
    if (!allowed) this.shared.deniedPublishes.value += 1
    return allowed
  }

  deniesAsKey(topic: string): boolean {
    if (!topic.includes(".")) return false
    this.follow()
    if (this.superuser || this.rules.length === 0) return false
    this.dotted ??= this.newCache()
    let allowed = this.dotted.get(topic)
    if (allowed === undefined) {
      const { rule } = judgePublish(this.rules, topicOfKey(topic), false, true)
      const own = judgePublish(this.rules, topic, false, true).rule
      const first = this.rules.find((one) => one.rule === rule || one.rule === own)?.rule
      allowed = first === own || first?.effect !== "deny"
      this.dotted.set(topic, allowed)
      if (!allowed) this.denied("publish", topic, rule)
    }
    if (!allowed) this.shared.deniedPublishes.value += 1
    return !allowed
  }

  subscribe(filter: string): boolean {
    this.follow()
    if (this.superuser) return true
    const verdict = judgeSubscribe(this.rules, deliveredFilter(filter), this.defaultFor(deliveredFilter(filter)))
    if (!verdict.allowed) {
      this.shared.deniedSubscribes.value += 1
      this.denied("subscribe", filter, verdict.rule)
    }
    return verdict.allowed
  }

  subscribesInPart(filter: string): boolean {
    this.follow()
    if (this.superuser || this.rules.length === 0) return false
    const byDefault = this.defaultFor(filter)
    return !judgeSubscribe(this.rules, filter, byDefault).allowed && allowsPart(this.rules, filter, byDefault)
  }

  receives(topic: string): boolean {
    this.follow()
    if (this.superuser) return true
    this.received ??= this.newCache()
    let allowed = this.received.get(topic)
    if (allowed === undefined) {
      allowed = judgeSubscribe(this.rules, topic, this.defaultFor(topic)).allowed
      if (!mayBeConnectorTopic(topic)) this.received.set(topic, allowed)
    }
    return allowed
  }

  forbids(filter: string): boolean {
    this.follow()
    return !this.superuser && forbids(this.rules, filter)
  }

  name(action: "publish" | "subscribe" | "configure", name: string): boolean {
    this.follow()
    if (this.superuser) return true
    const key = `${action} ${name}`
    this.names ??= this.newCache()
    const known = this.names.get(key)
    if (known !== undefined) return known
    const { allowed, rule } = judgeName(this.rules, action, name, this.defaultForName(action, name))
    if (this.closedTopicOf(name) === undefined) this.names.set(key, allowed)
    if (!allowed) this.denied(action, name, rule)
    return allowed
  }

  key(action: "publish" | "subscribe", exchange: string, key: string): boolean {
    this.follow()
    if (this.keyRules === undefined) return true
    const { allowed, rule } = this.keyRules.judge(action, exchange, key)
    if (!allowed) this.denied(action, `${key} in ${exchange}`, rule)
    return allowed
  }

  deniesTopic(action: "publish" | "subscribe", topic: string): boolean {
    return this.deniesOtherSide("topic", action, topic)
  }

  deniesName(action: "publish" | "subscribe", name: string): boolean {
    return this.deniesOtherSide("name", action, name)
  }

  mayDenyNames(action: "publish" | "subscribe", pattern: string): boolean {
    this.follow()
    return !this.superuser && mayDenyNames(this.rules, action, pattern)
  }

  private deniesOtherSide(side: "topic" | "name", action: "publish" | "subscribe", target: string): boolean {
    this.follow()
    if (this.superuser || this.rules.length === 0) return false
    const key = `${side} ${action} ${target}`
    this.names ??= this.newCache()
    const known = this.names.get(key)
    if (known !== undefined) return !known
    const { allowed, rule } = judgeOtherSide(this.rules, side, action, target)
    this.names.set(key, allowed)
    if (!allowed) this.denied(action, target, rule)
    return !allowed
  }

  operation(operation: AclOperation, name: string): boolean | undefined {
    this.follow()
    return this.superuser || judgeOperation(this.rules, operation, name)
  }

  grantsByAction(action: "publish" | "subscribe", topic?: string): boolean {
    this.follow()
    return this.superuser || grantsByAction(this.rules, action, topic, this.allowedByDefault && !this.isClosed(topic))
  }

  writesSomeTopic(): boolean {
    return this.grantsByAction("publish") || aclGrantsSomeWrite(this.rules)
  }

  allowsByDefault(): boolean {
    this.follow()
    return this.allowedByDefault
  }

  publishesAll(filter: string): boolean {
    this.follow()
    return this.superuser || publishesAll(this.rules, filter, this.defaultFor(filter))
  }

  limitsKeys(): boolean {
    this.follow()
    return this.keyRules !== undefined
  }

  /** Made where somebody asks: most clients have no need of it. */
  get quietly(): NonNullable<Permissions["quietly"]> {
    this.follow()
    const { rules, superuser } = this
    return {
      operation: (operation, name) => superuser || judgeOperation(rules, operation, name),
      grantsByAction: (action, topic) => this.grantsByAction(action, topic),
      writesSomeTopic: () => this.writesSomeTopic(),
      allowsByDefault: () => this.allowsByDefault(),
      name: (action, name) => superuser || judgeName(rules, action, name, this.defaultForName(action, name)).allowed,
      deniesTopic: (action, topic) => !superuser && !judgeOtherSide(rules, "topic", action, topic).allowed,
      deniesName: (action, name) => !superuser && !judgeOtherSide(rules, "name", action, name).allowed,
      publish: (topic, retain) =>
        superuser || judgePublish(rules, publishedTopic(topic), retain, this.defaultFor(publishedTopic(topic))).allowed,
      subscribe: (filter) =>
        superuser || judgeSubscribe(rules, deliveredFilter(filter), this.defaultFor(deliveredFilter(filter))).allowed
    }
  }

  /** Only a rule opens a connector's topics: what is written there is sent with its credentials, and what is read came from anywhere. */
  private defaultFor(topic: string): boolean {
    if (!this.allowedByDefault || this.isClosed(topic)) return false
    return !isConnectorTopic(this.shared.metadata.image(), this.subject.principal.tenant, topic)
  }

  private defaultForName(action: "publish" | "subscribe" | "configure", name: string): boolean {
    const topic = this.closedTopicOf(name)
    if (topic === undefined) return this.allowedByDefault
    return !keepsOutOfStream(this.shared.metadata.image(), this.subject.principal.tenant, this.rules, action, topic)
  }

  private isClosed(name: string | undefined): boolean {
    return this.hasClosedResources && name !== undefined && isClosed(this.acl, name)
  }

  private closedTopicOf(queue: string): string | undefined {
    return this.hasClosedResources ? closedTopicOfQueue(this.acl, queue) : undefined
  }

  private get acl() {
    return aclOf(this.shared.metadata.image(), this.subject.principal.tenant)
  }

  /** Applies the metadata's changes since the last call. */
  private follow(): void {
    const image = this.shared.metadata.image()
    const options = this.shared.options.current
    const clock = this.shared.timetable.clock
    const { latest } = this.shared
    if (image !== latest.image) {
      latest.image = image
      latest.identity = objectIdOf(image)
    }
    if (latest.identity === this.imageIdentity && options === this.options && clock === this.clock) return
    const sameOptions = options === this.options && clock === this.clock
    this.clock = clock
    this.imageIdentity = latest.identity
    this.options = options
    const { principal } = this.subject
    const acl = aclOf(image, principal.tenant)
    const tenant = image.tenantsById.get(principal.tenant)
    const user =
      principal.user === undefined || principal.external !== undefined
        ? undefined
        : userOf(image, principal.tenant, principal.user)
    const boundTopicsIdentity = acl.resources.hasTopics ? objectIdOf(topicsWithFilter(image)) : 0
    const sameRules = objectIdOf(acl) === this.aclIdentity && boundTopicsIdentity === this.boundTopicsIdentity
    if (sameOptions && sameRules && tenant === this.tenant && user === this.user) return
    this.boundTopicsIdentity = boundTopicsIdentity
    this.aclIdentity = objectIdOf(acl)
    this.tenant = tenant
    this.user = user
    const usual = isLimitedByToken(principal) ? "deny" : (tenant?.aclDefault ?? options.defaultEffect)
    this.allowedByDefault = (this.subject.defaultEffect ?? usual) === "allow"
    // A subject's own default of allow stands for a grant by a login service, which counts like a rule.
    this.hasClosedResources = this.allowedByDefault && this.subject.defaultEffect === undefined && !acl.resources.isEmpty
    const { address, certificate, clientId, isAddressUnjudged, isAnybody, isAway, virtualHost } = this.subject
    // A right that was taken away is gone at once; one that was given holds from the next login.
    this.superuser = isAway === true ? user?.superuser === true : principal.superuser && (user === undefined || user.superuser)
    const roles = rolesOf(image, principal, clock)
    const asked = {
      user: principal.user,
      clientId,
      address: isAway === true && isAddressUnjudged !== true ? undefined : address,
      roles,
      certificate
    }
    const { user: name } = principal
    if (acl.size === 0) this.rules = noRules
    else if (isAnybody === true) this.rules = rulesOfAnybody(acl.candidatesFor({ user: name, clientId: "" }, true), name, clock)
    else this.rules = rulesOfSubject(acl.candidatesFor(asked), asked, clock)
    if (this.hasClosedResources) this.rules = withBoundTopicsClosed(image, principal.tenant, acl, this.rules)
    const limitsKeys = !this.superuser && this.rules.some(({ rule }) => rule.keys !== undefined)
    this.keyRules = limitsKeys ? new KeyRules(this.rules, { ...asked, virtualHost }) : undefined
    this.plain = undefined
    this.retained = undefined
    this.names = undefined
    this.received = undefined
    this.dotted = undefined
  }

  private newCache(): DecisionCache {
    return new DecisionCache(this.shared.decisionsMax)
  }

  private denied(action: "publish" | "subscribe" | "configure", target: string, rule: AclRule | undefined): void {
    const { address, clientId, principal } = this.subject
    const subject = { tenant: principal.tenant, user: principal.user, clientId, address }
    this.shared.audit.record({ kind: "denied", subject, action, target, ruleId: rule?.id })
  }
}

export const layer = (given: Options<AclAuthorizerOptions>): Layer.Layer<Authorizer, never, Metadata | Audit | Meters> =>
  Layer.effect(
    Authorizer,
    Effect.gen(function* () {
      const options = liveOf(given)
      const meters = yield* Meters
      const denied = (action: string) =>
        meters.counter("effectmq_authorization_denied_total", "Actions that ACL rules denied.", { action })
      const metadata = yield* Metadata
      const time = yield* nodeClock
      const timetable = new Timetable(metadata, () => time.nowMs())
      yield* Effect.acquireRelease(
        Effect.sync(() => timetable.start()),
        (stop) => Effect.sync(stop)
      )
      yield* inSteps("security.acl-authorizer", () => timetable.load())
      const shared: Shared = {
        metadata,
        timetable,
        audit: yield* Audit,
        deniedPublishes: denied("publish"),
        deniedSubscribes: denied("subscribe"),
        options,
        decisionsMax: options.current.decisionsMax ?? decisionsMaxDefault,
        latest: { image: undefined, identity: 0 }
      }
      // An earlier image would keep deleted objects in memory until the next check.
      const stopReleasing = metadata.onChange(() => {
        shared.latest.image = undefined
      })
      yield* Effect.addFinalizer(() => Effect.sync(stopReleasing))
      const trial = (subject: Subject, denied: (denial: Denial) => void): Permissions => {
        const audit: AuditService = { record: (event) => (event.kind === "denied" ? denied(event) : undefined) }
        return new AclPermissions({ ...shared, audit, deniedPublishes: { value: 0 }, deniedSubscribes: { value: 0 } }, subject)
      }
      const successors = new Successors((subject) => trial(subject, () => {}))
      return asBuiltIn<AuthorizerService>({
        usesAcl: true,
        permissions: (subject) => new AclPermissions(shared, subject),
        trial,
        successors: (principal) => successors.of(metadata.image(), principal),
        onChange: (listener) => {
          const stops = [
            shared.metadata.onChange((delta) => {
              for (const change of aclChanges(delta)) listener(change)
            }),
            timetable.listeners.add(listener),
            options.onChange(() => listener({ tenant: undefined }))
          ]
          return () => {
            for (const stop of stops) stop()
          }
        }
      })
    })
  )

const everything: Permissions = { publish: () => true, subscribe: () => true }

/** Everybody may do everything. */
export const layerAllowAll: Layer.Layer<Authorizer> = Layer.succeed(Authorizer, asBuiltIn({ permissions: () => everything }))
