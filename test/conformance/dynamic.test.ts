/**
 * Every dynamic key, changed on a broker that runs: that it takes effect, and what a connection from before keeps.
 */
import { atStartReason } from "@effectmq/schemas/config/AtStart"
import { keyNames } from "@effectmq/schemas/config/Settings"
import { afterAll, afterEach, beforeAll, describe, expect, it } from "vitest"
import { isStandIn } from "./broker.js"
import { capacities } from "./Capacities.js"
import { dynamicAmqp } from "./DynamicAmqp.js"
import { dynamicCertificates } from "./DynamicCertificates.js"
import { dynamicConnections } from "./DynamicConnections.js"
import { dynamicKafka } from "./DynamicKafka.js"
import { dynamicMessages } from "./DynamicMessages.js"
import { dynamicOperations } from "./DynamicOperations.js"
import { dynamicRocketMq } from "./DynamicRocketMq.js"
import { dynamicStorage } from "./DynamicStorage.js"
import { dynamicUsers } from "./DynamicUsers.js"
import { DynamicWorld } from "./DynamicWorld.js"

describe.skipIf(isStandIn)("dynamic configuration", () => {
  const world = new DynamicWorld()
  beforeAll(world.start)
  afterEach(world.tidyUp)
  afterAll(world.stop)

  dynamicConnections(world)
  dynamicMessages(world)
  dynamicStorage(world)
  dynamicOperations(world)
  dynamicCertificates(world)
  dynamicUsers(world)
  dynamicKafka(world)
  dynamicAmqp(world)
  dynamicRocketMq(world)
  capacities()

  it("every dynamic key is shown here", () => {
    const dynamic = keyNames.filter((name) => atStartReason(name) === undefined)
    // These keys act only in a cluster: see amqp/spread.test.ts, test/sim/Balance.test.ts, the server's PartsCheck.test.ts and the MQTT package's advertisedAddresses.test.ts.
    const ofClusters = [
      "amqp.queues.locator",
      "cluster.allowMissingParts",
      "cluster.balance.auto",
      "cluster.balance.connectionsPerSecond",
      "cluster.balance.intervalSeconds",
      "mqtt.advertised.host",
      "mqtt.serverReference"
    ]
    // This key needs a connector: see test/chaos/connectorHistories.test.ts.
    const ofConnectors = ["connectors.undecidedRecords"]
    // These keys need very many objects or another server: see the metadata package's configuredLimits.test.ts.
    const ofLimits = [
      "limits.amqpParametersMax",
      "limits.amqpUserSettingsMax",
      "limits.dedicatedGroupsPerNodeMax",
      "limits.deletedTopicsMax",
      "limits.shardGroupsMax",
      "limits.tenant.accessKeysMax",
      "limits.tenant.connectorsMax",
      "limits.tenant.definitionsLengthMax",
      "limits.tenant.mirroredTopicsMax",
      "limits.tenant.mirrorsMax",
      "limits.tenant.rocketMqGroupsMax"
    ]
    // These keys are tested in their packages: see RecordedWills.test.ts and MosquittoHash.test.ts.
    const ofPackages = ["cluster.willRecordsBytesMax", "auth.cachedPasswordsMax"]
    // This key needs a broker without users: see migration.test.ts.
    const ofAnonymous = ["auth.anonymousManagement"]
    // These keys need more than a thousand subscribers or a slow shard group: see CrowdBacklog.test.ts and ForwardingLimits.test.ts.
    const ofBuffers = dynamic.filter((key) => /^mqtt\.(broadcast|forwarding)\./.test(key))
    // These keys need a broker with other settings: see Capacities.ts.
    const ofCapacities = ["admin.signIn.countMax", "rocketmq.connection.clientsMax"]
    // These keys are tested in their packages: see RunningRule.test.ts and RocketMQ's unacknowledged.test.ts.
    const ofBacklogs = ["limits.rules.eventBytesMax", "limits.rules.outputBytesMax", "rocketmq.groups.unacknowledgedMax"]
    // See RetainedOwners.test.ts and WriteOrder.test.ts.
    const ofRetained = ["orderedTopicsMax", "processRemovalsBytesMax", "removalsBytesMax", "waitingBytesMax"]
    // This key acts only after a jump of the clock: see test/chaos/clocks.test.ts.
    expect(
      [
        ...world.shown,
        ...ofAnonymous,
        ...ofBuffers,
        ...ofClusters,
        ...ofConnectors,
        ...ofLimits,
        ...ofPackages,
        ...ofCapacities,
        ...ofBacklogs,
        ...ofRetained.map((name) => `cluster.retained.${name}`),
        "node.clockGraceMinutes"
      ].sort()
    ).toEqual([...dynamic].sort())
  })
})
