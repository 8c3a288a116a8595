/**
 * The real command stays within the memory limit of its container, whatever its clients do.
 *
 * The rows of one setup use the same nodes, so each row also shows that the earlier ones have left nothing behind.
 */
import { afterAll, describe, expect, it, onTestFailed } from "vitest"
import * as admin from "./adminCauses.js"
import * as amqp from "./amqpCauses.js"
import { type Cause, together } from "./Cause.js"
import * as compute from "./computeCauses.js"
import * as connectors from "./connectorCauses.js"
import * as copying from "./copyCauses.js"
import * as decoding from "./decodingCauses.js"
import * as exporting from "./exportCauses.js"
import * as idle from "./idleCauses.js"
import * as kafka from "./kafkaCauses.js"
import * as mqtt from "./mqttCauses.js"
import * as rocketMq from "./rocketMqCauses.js"
import * as store from "./storeCauses.js"
import * as tenants from "./tenantCauses.js"
import * as tls from "./tlsCauses.js"
import { World } from "./World.js"

const singleCauses: Readonly<Record<string, Cause>> = {
  "MQTT clean sessions stop reading": mqtt.stalledCleanSessions,
  "MQTT persistent sessions stop reading, and the node crashes": mqtt.stalledPersistentSessions(600, { crashes: true }),
  "MQTT members of a shared subscription stop reading": mqtt.stalledSharedSubscription,
  "MQTT subscribers of a broadcast stop reading, also over WebSocket": mqtt.stalledBroadcast,
  "MQTT retained messages pile up, and the node crashes": mqtt.retainedMessages,
  "MQTT subscriptions pile up, and the node crashes": mqtt.subscriptions,
  "MQTT delayed messages pile up": mqtt.delayedMessages,
  "MQTT connections with wills pile up": mqtt.wills,
  "MQTT publishers of QoS 2 send no PUBREL": mqtt.unreleasedPublishes,
  "a connected MQTT fleet publishes at once": mqtt.simultaneousPublishers(),
  "a connected TLS fleet publishes at once": mqtt.simultaneousPublishers({ isSecure: true }),
  "TLS clients stop reading": mqtt.stalledPersistentSessions(600, { isSecure: true }),
  "TLS connections pile up": mqtt.besideBacklog(tls.idleConnections),
  "a TLS fleet connects in an unpaced burst": tls.unpacedBurst,
  "TLS handshakes stay unfinished": mqtt.besideBacklog(tls.unfinishedHandshakes),
  "large TLS hellos stay unfinished": mqtt.besideBacklog(tls.unfinishedHellos(2000, (world) => world.nodes[0].tlsPort)),
  "AMQP queues have no consumer": amqp.queueBacklog,
  "AMQP consumers do not acknowledge": amqp.unacknowledgedDeliveries,
  "AMQP consumers of exclusive queues stop reading": amqp.stalledExclusiveQueues,
  "AMQP publishers are blocked with full buffers": amqp.blockedPublishers,
  "AMQP transactions stay open": amqp.openAmqpTransactions,
  "AMQP 1.0 receivers do not settle": amqp.unsettledAmqp10,
  "Kafka consumers do not read their fetches": kafka.unreadFetches,
  "Kafka share consumers neither read nor acknowledge": kafka.unreadShareFetches,
  "Kafka share groups leave many records unsettled": kafka.unsettledShareRecords,
  "Kafka batches decompress to many times their size": connectors.compressedBatches(1),
  "thirty webhooks decompress such batches": connectors.compressedBatches(30),
  "Kafka producers fill a topic in RocksDB": kafka.rocksBacklog,
  "connected Kafka producers send at once": kafka.simultaneousProducers,
  "Kafka transactions stay open": kafka.openKafkaTransaction,
  "Kafka offsets pile up, and the node crashes": kafka.committedOffsets,
  "Kafka members of groups pile up": kafka.groupMembers,
  "RocketMQ delayed messages pile up": rocketMq.timedMessages,
  "RocketMQ transactions stay open": rocketMq.halfMessages,
  "RocketMQ consumers do not read their pulls": rocketMq.unreadPulls,
  "RocketMQ pulls wait at the end of a queue": rocketMq.waitingPulls,
  "RocketMQ gRPC consumers neither read nor acknowledge": rocketMq.unreadReceives,
  "RocketMQ gRPC calls stay unfinished": mqtt.besideBacklog(rocketMq.unfinishedGrpcCalls),
  "webhooks behind a rule get no answer": connectors.stalledWebhooks(12, 100),
  "a hundred webhooks get no answer": connectors.stalledWebhooks(100, 3),
  "idle MQTT clients and partitions have had messages": idle.idleMqttClients,
  "idle AMQP clients, queues and streams have had messages": idle.idleQueues,
  "idle Kafka producers and partitions have had messages": idle.idleProducers,
  "wrong passwords arrive beside stalled subscribers": together(mqtt.stalledCleanSessions, compute.costlyPasswords),
  "jq gets large inputs beside stalled subscribers": together(mqtt.stalledCleanSessions, compute.largeJqInputs),
  "large schemas arrive beside stalled subscribers": together(mqtt.stalledCleanSessions, compute.largeSchemas),
  "payloads decode to many times their size": decoding.densePayloadsOfEveryFormat,
  "exports run together, and some are not read": exporting.simultaneousExports,
  "Parquet connectors begin on a backlog": exporting.parquetBacklog,
  "a mirror and a Kafka connector copy a backlog": copying.copiedTopics,
  "shovels copy a backlog": copying.shovelledQueues,
  "admin headers stay unfinished": mqtt.besideBacklog(admin.unfinishedHeaders),
  "admin headers stay unfinished over TLS": mqtt.besideBacklog(admin.unfinishedHeadersOverTls),
  "admin handshakes stay unfinished": mqtt.besideBacklog(tls.unfinishedHellos(480, (world) => world.adminTlsPorts[0])),
  "admin requests stay unfinished": admin.unfinishedBodies,
  "admin requests of the largest size arrive together": admin.largestPublishes,
  "admin clients do not read their responses": admin.unreadRecords,
  "requests of every protocol stay unfinished": together(
    mqtt.unfinishedPublishes,
    kafka.unfinishedProduces,
    amqp.unfinishedMessages,
    rocketMq.unfinishedFrames
  )
}

const storeCauses: Readonly<Record<string, Cause>> = {
  "consumers read a backlog from S3": store.backlogInS3,
  "consumers read a backlog from the tier": store.backlogInTier,
  "Iceberg connectors begin on a backlog": store.icebergBacklog
}

const tenantCauses: Readonly<Record<string, Cause>> = { "a second tenant retains all that it can": tenants.retainingTenant }

const severalCauses = together(
  mqtt.stalledCleanSessions,
  mqtt.stalledPersistentSessions(40),
  amqp.queueBacklog,
  kafka.unreadFetches
)

const [small, large] = [500, 500_000]

/** Each cause runs where memory is scarcest, and on a larger single node. Several causes at once run in every setup. */
const setups = [
  { nodes: 3, limitMib: 256, messageBytes: small, causes: singleCauses },
  { nodes: 3, limitMib: 256, messageBytes: large, causes: singleCauses },
  { nodes: 1, limitMib: 512, messageBytes: large, causes: singleCauses },
  { nodes: 1, limitMib: 256, messageBytes: large, causes: storeCauses, hasBucket: true },
  { nodes: 1, limitMib: 512, messageBytes: 20_000, causes: tenantCauses },
  { nodes: 1, limitMib: 512, messageBytes: small },
  { nodes: 3, limitMib: 512, messageBytes: small },
  { nodes: 3, limitMib: 512, messageBytes: large },
  { nodes: 1, limitMib: 256, messageBytes: small },
  { nodes: 1, limitMib: 256, messageBytes: large },
  { nodes: 1, limitMib: 256, messageBytes: large, limit: "setting" as const },
  { nodes: 3, limitMib: 256, messageBytes: small, syncMs: [20, 20, 400] },
  { nodes: 3, limitMib: 256, messageBytes: large, syncMs: [20, 20, 400] },
  { nodes: 3, limitMib: 256, messageBytes: large, syncMs: [200, 200, 200] }
].map((setup) => ({ causes: {}, hasBucket: false, limit: "container" as const, syncMs: [], ...setup }))

describe.each(setups)(
  "$nodes x $limitMib MiB by $limit, messages of $messageBytes bytes, slow syncs $syncMs, bucket $hasBucket",
  (setup) => {
    let running: World | undefined
    const stop = async () => {
      await running?.stop()
      running = undefined
    }
    afterAll(stop, 60_000)

    it.each(Object.entries({ ...setup.causes, "several causes meet": severalCauses }))("%s", async (_, cause) => {
      const isNew = running === undefined
      const world = (running ??= new World(setup.limitMib * 1024 * 1024, setup.messageBytes))
      onTestFailed(async () => {
        for (const { output } of world.nodes) console.log(output.replaceAll(/.*"publish refused".*\n/g, "").slice(-4000))
        await stop()
      }, 60_000)
      if (isNew && setup.hasBucket) await world.addBucket()
      if (isNew) await world.start(setup.nodes, setup.limit, setup.syncMs)
      const removeCause = await world.unlessKilled(cause(world))
      await world.unlessKilled(removeCause())
      await world.isServed()
      world.closeClients()
      expect(world.failedProbes).toEqual([])
      for (const { limitBytes, peakBytes } of world.containers) expect(peakBytes).toBeLessThan(limitBytes)
    })
  }
)
