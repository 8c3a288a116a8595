/**
 * Stored topics as RocketMQ clients find and use them. The rights are those of Kafka's clients, but a retry topic belongs to its group.
 */
import { bufferRefusal } from "@effectmq/admin/topics/jobLoss"
import { InvalidField } from "@effectmq/schemas/metadata/MetadataError"
import { storageOfTopic } from "@effectmq/cluster/partitions/storageOfTopic"
import { mayReadTopic, mayWriteTopic } from "@effectmq/messaging/topics/TopicRights"
import { catchUp } from "@effectmq/metadata/views/catchUp"
import { type ControllerService, stamp } from "@effectmq/metadata/Controller"
import { identityOf, nameKey, topicOf, topicWithId } from "@effectmq/metadata/core/image/Image"
import type { MetadataService } from "@effectmq/metadata/Metadata"
import type { Live } from "@effectmq/schemas/config/Live"
import type { Settings } from "@effectmq/schemas/config/Settings"
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import { isReservedTopic } from "@effectmq/schemas/ReservedTopics"
import type { ShardEnginesService } from "@effectmq/storage/ShardEngines"
import { isFinalized } from "@effectmq/metadata/core/cluster/compatibility"
import { tagOfTopic } from "../codec/WireMessage.js"
import * as Effect from "effect/Effect"
import type { Client } from "./Clients.js"
import type { Message } from "../core/Message.js"
import { groupOfRetryTopic, storedName } from "../core/names.js"
import { Refusal, refusalOf, refuse } from "../core/Refusal.js"

/** Of a retry topic. A rule that names the topic, or a binding to MQTT, still closes it. */
const mayUseAsGroup = (client: Client, action: "publish" | "subscribe", { mqttFilter, name }: Topic): boolean => {
  const group = groupOfRetryTopic(name)
  if (group === undefined || mqttFilter !== undefined) return false
  return client.mayUse(group) && client.permissions.deniesTopic?.(action, name) !== true
}

export const mayWrite = (client: Client, topic: Topic): boolean =>
  mayUseAsGroup(client, "publish", topic) || mayWriteTopic(client.permissions, topic)

export const checkRead = (client: Client, topic: Topic): Topic =>
  mayUseAsGroup(client, "subscribe", topic) || mayReadTopic(client.permissions, topic)
    ? topic
    : refuse("denied", `no right to read the topic ${topic.name}`)

/** For lists: leaving a topic out is not a denial, and is not audited as one. */
export const mayRead = (client: Client, topic: Topic): boolean => {
  const { quietly = client.permissions } = client.permissions
  const group = topic.mqttFilter === undefined ? groupOfRetryTopic(topic.name) : undefined
  const isOwnRetry =
    group !== undefined && quietly.subscribe(`$groups/${group}`) && quietly.deniesTopic?.("subscribe", topic.name) !== true
  return isOwnRetry || mayReadTopic(quietly, topic)
}

export const maySee = (client: Client, topic: Topic): boolean => {
  const { quietly = client.permissions } = client.permissions
  return (
    quietly.operation?.("describe", topic.name) ??
    (mayRead(client, topic) || (topic.mqttFilter === undefined && mayWriteTopic(quietly, topic)))
  )
}

/** `isExplicit`: by an admin request, for which Kafka's ACL Write is not enough. */
export const mayCreate = ({ permissions }: Client, stored: string, { isExplicit = false } = {}): boolean =>
  permissions.operation?.("create", stored) ??
  permissions.operation?.("create", "$cluster") ??
  (permissions.publish(stored, false) && !(isExplicit && permissions.grantsByAction?.("publish", stored) === false))

export const checkPartition = (topic: Topic, partition: number): number =>
  partition >= 0 && partition < topic.partitions ? partition : refuse("invalid", `topic ${topic.name} has no queue ${partition}`)

export class Topics {
  constructor(
    private readonly metadata: MetadataService,
    private readonly controller: ControllerService,
    private readonly engines: ShardEnginesService,
    private readonly settings: Live<Settings>
  ) {}

  find(tenant: string, name: string): Topic | undefined {
    return topicOf(this.metadata.image(), tenant, storedName(name))
  }

  /** Whether the topic that had this id still exists. */
  exists(tenant: string, stored: string, topicId: number): boolean {
    return topicWithId(this.metadata.image(), tenant, stored, topicId) !== undefined
  }

  /** The topic's tag in the ids of its messages. A node of release 0.10.0 would take it for a part of the offset. */
  tagOf(topic: Topic): number | undefined {
    return isFinalized(this.metadata.image()) ? tagOfTopic(topic) : undefined
  }

  all(tenant: string): ReadonlyArray<Topic> {
    return this.metadata.image().topicsByName.filter(({ name }) => !isReservedTopic(name), nameKey(tenant, ""))
  }

  visible(client: Client, name: string): Topic {
    const topic = this.existing(client, name)
    return maySee(client, topic) ? topic : refuse("denied", `no right to describe the topic ${topic.name}`)
  }

  readable(client: Client, name: string): Topic {
    return checkRead(client, this.existing(client, name))
  }

  writable(client: Client, name: string): Topic {
    const topic = this.existing(client, name)
    return mayWrite(client, topic) ? topic : refuse("denied", `no right to write the topic ${topic.name}`)
  }

  /** The right to a group opens its retry topic only for messages of topics that the client may read. */
  checkRetry(client: Client, action: "publish" | "subscribe", topic: Topic, { properties }: Message): void {
    if (groupOfRetryTopic(topic.name) === undefined) return
    const { permissions, tenant } = client
    if ((action === "publish" ? mayWriteTopic : mayReadTopic)(permissions.quietly ?? permissions, topic)) return
    const name = properties.get("RETRY_TOPIC")
    if (name === undefined) {
      if (action === "publish") refuse("denied", `no right to write the topic ${topic.name}`)
      return
    }
    const origin = this.find(tenant, name)
    if (!(origin === undefined ? permissions.subscribe(storedName(name)) : mayReadTopic(permissions, origin))) {
      refuse("denied", `no right to read the topic ${name}, which a message of ${topic.name} comes from`)
    }
  }

  /** For a route: one that the client may read or write, created if need be. */
  locate(client: Client, name: string): Effect.Effect<Topic, Refusal> {
    const { permissions, tenant } = client
    const known = this.find(tenant, name)
    if (known !== undefined) {
      return Effect.succeed(mayWriteTopic(permissions.quietly ?? permissions, known) ? known : checkRead(client, known))
    }
    const stored = storedName(name)
    const group = groupOfRetryTopic(stored)
    if (group !== undefined) {
      client.group(group)
      return this.ensure(tenant, stored)
    }
    const { current } = this.settings
    if (!current["rocketmq.autoCreateTopics"] || !mayCreate(client, stored)) refuse("noTopic", `topic ${name} not found`)
    return this.ensure(tenant, stored, stored.startsWith(".DLQ.") ? 1 : current["rocketmq.topic.partitions"])
  }

  ensure(tenant: string, stored: string, partitions = 1): Effect.Effect<Topic, Refusal> {
    return Effect.gen({ self: this }, function* () {
      const known = topicOf(this.metadata.image(), tenant, stored)
      if (known !== undefined) return known
      const storage = yield* storageOfTopic(this.metadata.image(), this.engines, {
        engine: this.settings.current["storage.engine"]
      })
      const create = this.controller.submit({
        _tag: "CreateTopic",
        ...(yield* stamp),
        tenant,
        name: stored,
        partitions,
        ...storage
      })
      yield* Effect.catchTag(create, "TopicExists", () => this.metadata.sync)
      const created = topicOf(this.metadata.image(), tenant, stored)
      return created ?? (yield* Effect.fail(new Refusal("noTopic", `topic ${stored} was deleted`)))
    }).pipe(Effect.mapError(refusalOf))
  }

  /** For a request whose answer says that a topic exists. */
  get catchUp(): Effect.Effect<void, Refusal> {
    return Effect.mapError(catchUp(this.metadata), refusalOf)
  }

  grow(topic: Topic, partitions: number) {
    return Effect.flatMap(stamp, (stamped) =>
      this.controller.submit({ _tag: "ConfigureTopic", ...stamped, ...identityOf(topic), partitions })
    )
  }

  /** It succeeds if the topic has been deleted already. `ShardLifecycle` removes its records. */
  remove(topic: Topic) {
    const removal = Effect.gen({ self: this }, function* () {
      const reason = bufferRefusal(this.metadata.image(), topic)
      if (reason !== undefined) return yield* new InvalidField({ field: "change", value: topic.name, reason })
      yield* this.controller.submit({ _tag: "DeleteTopic", ...(yield* stamp), ...identityOf(topic) })
    })
    return Effect.catchTag(removal, "UnknownTopic", () => Effect.void)
  }

  private existing(client: Client, name: string): Topic {
    return this.find(client.tenant, name) ?? refuse("noTopic", `topic ${name} not found`)
  }
}
