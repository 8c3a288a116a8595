/**
 * What the parts of one mirror share on one node: its source, its rights, and its definition as the metadata have it now.
 */
import { choosesTopic } from "@effectmq/schemas/metadata/MirrorPatterns"
import { readSecret } from "@effectmq/admin/config/readSecret"
import type { Image } from "@effectmq/metadata/core/image/Image"
import * as Definitions from "@effectmq/metadata/Definitions"
import { mirrorStateOf } from "@effectmq/metadata/core/image/MirroredTopics"
import {
  type ClusterMirror,
  clusterMirrors,
  type MirroredTopic,
  type MirrorOptions,
  mirroredTopics
} from "@effectmq/schemas/metadata/ClusterMirror"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { agreedNowMs } from "@effectmq/runtime/clock/NodeClock"
import { Actor } from "@effectmq/security/login/Actor"
import type { Permissions } from "@effectmq/security/Authorizer"
import type { Allowance } from "@effectmq/runtime/memory/Allowance"
import * as Effect from "effect/Effect"
import { zeroUuid } from "../codec/Field.js"
import type { TenantTopics } from "../topics/TenantTopics.js"
import { Connections } from "../client/Connections.js"
import type { AwsIdentity } from "../client/iamTokens.js"
import { Login } from "../client/Login.js"
import { referenceIn } from "./core/options.js"
import { type MirrorHost, messageOf } from "./MirrorHost.js"
import { MirrorQuota } from "./MirrorQuota.js"
import { reservedLengthOf } from "./StateBudget.js"
import { SourceCluster, type SourceMetadata } from "./source/SourceCluster.js"

export interface CopiedTopic {
  readonly topic: Topic
  readonly state: MirroredTopic
}

export interface MirrorIdentity {
  readonly tenant: string
  readonly name: string
  readonly id: string
}

/** A change of the metadata may have twice as many characters, which leaves room for the topic that crosses this limit. */
const changeLengthMax = 512 * 1024

export function* inChunks<A>(items: ReadonlyArray<A>, countMax: number, weightOf: (item: A) => number = () => 1) {
  for (let from = 0, to = 0; from < items.length; from = to) {
    for (let count = 0; to < items.length && count < countMax; to++) count += weightOf(items[to])
    yield items.slice(from, to)
  }
}

export const resolveSecret = (host: MirrorHost, text: string): Promise<string> => {
  const reference = referenceIn(text)
  if (reference === undefined) return Promise.resolve(text)
  return host.run(Effect.mapError(readSecret(host.nodeSettings, reference), (reason) => new Error(`${text}: ${reason}`)))
}

const awsIdentityOf = (host: MirrorHost): AwsIdentity => ({
  credentials: async () => {
    const { nodeCredentials } = await import("@effectmq/storage/objectStores/s3/NodeIdentity")
    return host.run(Effect.mapError(nodeCredentials(host.nodeSettings), (reason) => new Error(reason)))
  },
  onFailure: (error) => host.log("warn", "a mirror cannot renew its AWS credentials", { error: messageOf(error) })
})

export const sourceOf = (host: MirrorHost, name: string, options: MirrorOptions): SourceCluster => {
  const login = new Login(options, { aws: awsIdentityOf(host), resolve: (secret) => resolveSecret(host, secret) })
  const connections = new Connections(host.dial, login, { clientId: `effectmq-mirror-${name}`, peer: "the source" })
  return new SourceCluster(connections, options.brokers)
}

/** Why the source's topic of that name is not the one that was copied so far. */
export const replacementOf = ({ state, topic }: CopiedTopic, source: SourceMetadata): string | undefined => {
  if (source.clusterId !== state.sourceClusterId)
    return `the source is now the cluster ${source.clusterId}, and was ${state.sourceClusterId}`
  const { topicId = zeroUuid } = source.topicsByName.get(topic.name) ?? {}
  const isReplaced = topicId !== zeroUuid && state.sourceTopicId !== zeroUuid && topicId !== state.sourceTopicId
  return isReplaced ? "the source's topic was deleted and created again" : undefined
}

export const isCopyable = ({ stopped, unchecked }: MirroredTopic): boolean => stopped === undefined && unchecked === undefined

export class MirrorContext {
  readonly source: SourceCluster
  readonly quota: MirrorQuota
  isClosed = false
  private readonly actor: Actor | undefined
  private listed: { readonly version: number; readonly byName: ReadonlyMap<string, CopiedTopic> } | undefined

  constructor(
    readonly host: MirrorHost,
    readonly identity: MirrorIdentity,
    readonly options: MirrorOptions,
    readonly topics: TenantTopics,
    readonly memory: Allowance
  ) {
    const { name, tenant } = identity
    const { user } = options
    this.source = sourceOf(host, name, options)
    this.quota = new MirrorQuota(() => host.accounts?.of(tenant))
    const subject = { principal: { tenant, user, superuser: false }, clientId: `$mirror/${name}`, address: "" }
    this.actor = user === undefined ? undefined : new Actor(host.rights, subject)
  }

  definitionIn(image: Image = this.host.metadata.image()): Definitions.Defined<ClusterMirror> | undefined {
    const defined = Definitions.get(image, clusterMirrors, this.identity.tenant, this.identity.name)
    return defined?.value.id === this.identity.id ? defined : undefined
  }

  /** Ask in the same turn as each write of copied data. */
  get isCopying(): boolean {
    const defined = this.definitionIn()
    return !this.isClosed && defined !== undefined && defined.value.ending === undefined
  }

  /** The local topics of this mirror, by name. The same map is returned until the metadata change. */
  copiedTopics(): ReadonlyMap<string, CopiedTopic> {
    const image = this.host.metadata.image()
    if (this.listed?.version === image.version) return this.listed.byName
    const byName = new Map<string, CopiedTopic>()
    for (const topic of this.topics.list()) {
      const state = mirrorStateOf(image, topic)
      if (state?.mirrorId !== this.identity.id) continue
      // An operator can set the mark on any topic, which must not make the mirror fetch a topic that it has not chosen.
      const isStored = Definitions.get(image, mirroredTopics, topic.tenant, topic.name)?.value === state
      if (isStored || choosesTopic(this.options, topic.name)) byName.set(topic.name, { topic, state })
    }
    this.listed = { version: image.version, byName }
    return byName
  }

  /** Why the mirror's user may not do this now. */
  refusalTo(what: string, may: (permissions: Permissions) => boolean): string | undefined {
    const { actor } = this
    if (actor === undefined) return undefined
    return actor.refusal(agreedNowMs()) ?? (may(actor.permissions) ? undefined : `the user ${this.options.user} may not ${what}`)
  }

  /** Changes the state of topics. `change` runs again if another node has written first. It returns undefined to leave a topic as it is. */
  async changeTopics(topics: ReadonlyArray<Topic>, change: (current: CopiedTopic) => MirroredTopic | undefined): Promise<void> {
    const { tenant } = this.identity
    for (const chunk of inChunks(topics, changeLengthMax, reservedLengthOf)) {
      const stepsNow = () =>
        chunk.flatMap(({ name, topicId }) => {
          const current = this.copiedTopics().get(name)
          const state = current?.topic.topicId === topicId ? change(current) : undefined
          const { revision = 0 } = Definitions.get(this.host.metadata.image(), mirroredTopics, tenant, name) ?? {}
          return state === undefined ? [] : [Definitions.put(mirroredTopics, name, state, revision)]
        })
      await this.host.run(Definitions.update(tenant, () => Effect.sync(() => ({ steps: stepsNow(), result: undefined }))))
    }
  }

  /** The same for the mirror's own definition, which null removes. */
  changeMirror(change: (current: ClusterMirror) => ClusterMirror | null | undefined): Promise<void> {
    const { name, tenant } = this.identity
    const stepsNow = () => {
      const current = this.definitionIn()
      const changed = current && change(current.value)
      if (current === undefined || changed === undefined) return []
      const { revision } = current
      return [
        changed === null
          ? Definitions.remove(clusterMirrors, name, revision)
          : Definitions.put(clusterMirrors, name, changed, revision)
      ]
    }
    return this.host.run(Definitions.update(tenant, () => Effect.sync(() => ({ steps: stepsNow(), result: undefined }))))
  }

  log(level: "info" | "warn", message: string, fields: Record<string, unknown> = {}): void {
    this.host.log(level, message, { tenant: this.identity.tenant, mirror: this.identity.name, ...fields })
  }

  close(): void {
    this.isClosed = true
    this.source.close()
  }
}
