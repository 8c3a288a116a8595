/**
 * Permissions that remember what a client has recently been allowed, so that `acl try` can tell whom a new rule would shut out.
 */
import type { UsedRight } from "@effectmq/schemas/admin/UsedRight"
import { deniesName, deniesTopic, judgesNames, mayUseName, type NameKind, type Permissions } from "../Authorizer.js"
import type { AclOperation } from "@effectmq/schemas/metadata/AclRule"

type Action = "publish" | "subscribe"

/** For each action and kind. A full table starts again. */
const targetsMax = 256
const targetLengthMax = 512

type KeysByTarget = Partial<Record<UsedRight["kind"], Map<string, string | undefined>>>

export class RecordingPermissions implements Permissions {
  private readonly recorded: Record<Action, KeysByTarget> = { publish: {}, subscribe: {} }

  readonly learn: Permissions["learn"]

  constructor(public inner: Permissions) {
    this.learn = inner.learn && ((check) => (this.inner.learn === undefined ? void check() : this.inner.learn(check)))
  }

  get quietly(): NonNullable<Permissions["quietly"]> {
    return this.inner.quietly ?? this.inner
  }

  get judgesNames(): boolean {
    return judgesNames(this.inner)
  }

  publish(topic: string, retain: boolean): boolean {
    return this.inner.publish(topic, retain) && this.record("publish", "topic", topic)
  }

  subscribe(filter: string): boolean {
    return this.inner.subscribe(filter) && this.record("subscribe", "topic", filter)
  }

  name(action: Action | "configure", name: string, kind?: NameKind): boolean {
    return mayUseName(this.inner, action, name, kind) && (action === "configure" || this.record(action, "name", name))
  }

  key(action: Action, exchange: string, key: string): boolean {
    return (this.inner.key?.(action, exchange, key) ?? true) && this.record(action, "key", exchange, key)
  }

  operation(operation: AclOperation, name: string): boolean | undefined {
    return this.inner.operation?.(operation, name)
  }

  grantsByAction(action: Action, topic?: string): boolean {
    return this.inner.grantsByAction?.(action, topic) ?? true
  }

  writesSomeTopic(): boolean {
    return this.inner.writesSomeTopic?.() ?? true
  }

  allowsByDefault(): boolean {
    return this.inner.allowsByDefault?.() ?? true
  }

  deniesAsKey(topic: string): boolean {
    return this.inner.deniesAsKey?.(topic) ?? false
  }

  publishesAll(filter: string): boolean {
    return this.inner.publishesAll?.(filter) ?? false
  }

  limitsKeys(): boolean {
    return this.inner.limitsKeys?.() ?? this.inner.key !== undefined
  }

  deniesTopic(action: Action, topic: string): boolean {
    return deniesTopic(this.inner, action, topic) || !this.record(action, "deniesTopic", topic)
  }

  deniesName(action: Action, name: string): boolean {
    return deniesName(this.inner, action, name) || !this.record(action, "deniesName", name)
  }

  *used(): Iterable<UsedRight> {
    for (const action of ["subscribe", "publish"] as const) {
      for (const [kind, keysByTarget] of Object.entries(this.recorded[action])) {
        for (const [target, key] of keysByTarget) yield { action, kind: kind as UsedRight["kind"], target, key }
      }
    }
  }

  private record(action: Action, kind: UsedRight["kind"], target: string, key?: string): true {
    if (target.length > targetLengthMax) return true
    const keysByTarget = (this.recorded[action][kind] ??= new Map())
    if (keysByTarget.size > targetsMax) keysByTarget.clear()
    keysByTarget.set(target, key)
    return true
  }
}
