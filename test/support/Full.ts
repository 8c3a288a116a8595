/**
 * The sizes and tiers of the tests. `npm test` and `npm run test:extended` share out the suites at the small size, and `.ci/run` runs both.
 * `npm run test:full` sets EFFECTMQ_TEST_FULL, runs all suites at full size, and takes as long as it needs.
 */
import process from "node:process"

export const isFull = process.env.EFFECTMQ_TEST_FULL === "1"

/** A size, a number of seeds or rounds: one for each of the two. */
export const sized = ({ test, full }: { readonly test: number; readonly full: number }): number => (isFull ? full : test)

export const isSafetyRun = process.env.EFFECTMQ_TEST_SAFETY === "1"

export const isExtendedRun = process.env.TEST_EXTENDED === "1"

/** Files and folders that `npm test` leaves to `npm run test:extended`, so that it ends within five minutes on two cores. */
export const extended = [
  "packages/metadata/test/cluster.test.ts",
  "packages/metadata/test/observer.test.ts",
  "packages/network/test/Connection.test.ts",
  "packages/raft/test/RaftNodeFaults.test.ts",
  "packages/raft/test/RaftStores.test.ts",
  "packages/raft/test/SocketGroup.test.ts",
  "packages/raft/test/StoreDamage.test.ts",
  "packages/registry/test/bounds.test.ts",
  "packages/rules/test/iceberg.test.ts",
  "packages/storage/test/Encryption.test.ts",
  "packages/storage/test/ObjectEngine.test.ts",
  "packages/storage/test/RocksEngine.test.ts",
  "packages/storage/test/S3ObjectStore.test.ts",
  "packages/storage/test/StagedBatches.test.ts",
  "packages/storage/test/TieredEngine.test.ts",
  "services/cli/test/Backup.test.ts",
  "services/cli/test/Mcp.test.ts",
  "services/cli/test/Tenant.test.ts",
  "services/operator/test/reconcileCluster.test.ts",
  "test/chaos/",
  "test/clients/bridge.test.ts",
  "test/clients/commandLine.test.ts",
  "test/clients/dashboard.test.ts",
  "test/clients/dataPath.test.ts",
  "test/clients/firstApplication.test.ts",
  "test/clients/logins/",
  "test/clients/mqttjs.test.ts",
  "test/clients/rocketmq/admin.test.ts",
  "test/clients/rocketmq/remoting.test.ts",
  "test/clients/rules.test.ts",
  "test/clients/typed/network.test.ts",
  "test/clients/typed/queues.test.ts",
  "test/clients/typed/restart.test.ts",
  "test/clients/typed/topics.test.ts",
  "test/conformance/admission/",
  "test/conformance/amqp/budgets.test.ts",
  "test/conformance/amqp/clients.test.ts",
  "test/conformance/amqp/cluster.test.ts",
  "test/conformance/amqp/definitions.test.ts",
  "test/conformance/amqp/forwarded.test.ts",
  "test/conformance/amqp/fuzz.test.ts",
  "test/conformance/amqp/management.test.ts",
  "test/conformance/amqp/rabbitOperators.test.ts",
  "test/conformance/amqp10/rules.test.ts",
  "test/conformance/compatibility.test.ts",
  "test/conformance/connectors.test.ts",
  "test/conformance/debugging.test.ts",
  "test/conformance/dynamic.test.ts",
  "test/conformance/fuzz/",
  "test/conformance/guards.test.ts",
  "test/conformance/kafka/administration.test.ts",
  "test/conformance/kafka/clients.test.ts",
  "test/conformance/kafka/cluster.test.ts",
  "test/conformance/kafka/fuzz.test.ts",
  "test/conformance/kafka/transactions.test.ts",
  "test/conformance/localMessagesInCluster.test.ts",
  "test/conformance/mirror/",
  "test/conformance/registry.test.ts",
  "test/conformance/schemas.test.ts",
  "test/conformance/sinks.test.ts",
  "test/conformance/tier.test.ts",
  "test/conformance/tracing.test.ts",
  "test/install/",
  "test/scale/",
  "test/sim/"
]

/**
 * Files that stay in `npm test`, even if their folder is listed under `extended`. They start the real command, use a real client of every
 * protocol, kill a node of a real cluster, and run a simulation.
 */
export const essential = [
  "services/cli/test/PubSub.test.ts",
  "test/clients/cluster.test.ts",
  "test/clients/mosquitto.test.ts",
  "test/clients/rocketmq/grpc.test.ts",
  "test/conformance/amqp10/clients.test.ts",
  "test/conformance/betweenProtocols.test.ts",
  "test/sim/Mirror.test.ts",
  "test/sim/Queue.test.ts"
]

/** Long suites that guard acknowledged data. `npm run test:extended` includes them, and `npm run test:safety` runs only them. */
export const safety = [
  "packages/raft/test/StoreFaultSweep.test.ts",
  "packages/storage/test/FaultSweep.test.ts",
  "test/chaos/clusterBackup.test.ts",
  "test/chaos/compoundFaults.test.ts",
  "test/chaos/formerLeader.test.ts",
  "test/chaos/replicatedTopics.test.ts",
  "test/chaos/rollingUpgrade.test.ts",
  "test/sim/Mutants.test.ts",
  "test/sim/NodeMutants.test.ts"
]

/** Suites that take long at any size. Only `npm run test:full` runs them, unless they are also listed under `safety`. */
export const longest = [
  "packages/metadata/test/large.test.ts",
  "packages/raft/test/StoreFaultSweep.test.ts",
  "packages/storage/test/FaultSweep.test.ts",
  "packages/storage/test/HdfsObjectStore.test.ts",
  "services/cli/test/Broker.test.ts",
  "services/cli/test/Operator.test.ts",
  "services/cli/test/Usage.test.ts",
  "test/chaos/brokerCluster.test.ts",
  "test/chaos/clocks.test.ts",
  "test/chaos/cluster.test.ts",
  "test/chaos/clusterBackup.test.ts",
  "test/chaos/clusterCommand.test.ts",
  "test/chaos/compoundFaults.test.ts",
  "test/chaos/damagedFiles.test.ts",
  "test/chaos/plannedOperations.test.ts",
  "test/chaos/damagedStores.test.ts",
  "test/chaos/debuggingCluster.test.ts",
  "test/chaos/deletedTenants.test.ts",
  "test/chaos/disasterRecovery.test.ts",
  "test/chaos/encryption.test.ts",
  "test/chaos/formerLeader.test.ts",
  "test/chaos/full-disk-cluster.test.ts",
  "test/chaos/full-disk-way-out.test.ts",
  "test/chaos/serving.test.ts",
  "test/chaos/fuzzCluster.test.ts",
  "test/chaos/keyAdmission.test.ts",
  "test/chaos/localCluster.test.ts",
  "test/chaos/networks.test.ts",
  "test/chaos/quietRestart.test.ts",
  "test/chaos/removeNode.test.ts",
  "test/chaos/replaceNode.test.ts",
  "test/chaos/replicatedTopics.test.ts",
  "test/chaos/reusedNames.test.ts",
  "test/chaos/roles.test.ts",
  "test/chaos/rollingUpgrade.test.ts",
  "test/chaos/rules.test.ts",
  "test/chaos/schemaDeadLetters.test.ts",
  "test/chaos/shardGroups.test.ts",
  "test/chaos/shareGroups.test.ts",
  "test/chaos/tenantRoles.test.ts",
  "test/chaos/typedClient.test.ts",
  "test/clients/dashboardDetails.test.ts",
  "test/clients/dashboardMirrors.test.ts",
  "test/conformance/mirror/ruleOutputs.test.ts",
  "test/conformance/mirror/takeover.test.ts",
  "test/clients/dashboardRocketMq.test.ts",
  "test/clients/hdfs.test.ts",
  "test/clients/logins/cluster.test.ts",
  "test/clients/logins/fleet.test.ts",
  "test/clients/logins/ldap.test.ts",
  "test/clients/mqttHandover.test.ts",
  "test/clients/s3.test.ts",
  "test/conformance/amqp/large.test.ts",
  "test/conformance/amqp/operation.test.ts",
  "test/conformance/amqp/outages.test.ts",
  "test/conformance/amqp/spread.test.ts",
  "test/conformance/amqp10/unsettled.test.ts",
  "test/conformance/audit.test.ts",
  "test/conformance/backup.test.ts",
  "test/conformance/binaries.test.ts",
  "test/conformance/clientIds.test.ts",
  "test/conformance/dynamicCluster.test.ts",
  "test/conformance/encryption.test.ts",
  "test/conformance/kafka/copy.test.ts",
  "test/conformance/kafka/followers.test.ts",
  "test/conformance/kafka/transactionEngines.test.ts",
  "test/conformance/processes.test.ts",
  "test/conformance/restartCheck.test.ts",
  "test/conformance/storeOutage.test.ts",
  "test/install/examples.test.ts",
  "test/scale/floods.test.ts",
  "test/scale/giants.test.ts",
  "test/scale/lifecycles.test.ts",
  "test/scale/queues.test.ts",
  "test/scale/retained.test.ts",
  "test/scale/storms.test.ts",
  "test/scale/subscriptions.test.ts",
  "test/sim/DeletedTenants.test.ts",
  "test/sim/FullDisks.test.ts",
  "test/sim/HangingDisk.test.ts",
  "test/sim/Workers.test.ts",
  "test/sim/WrongClock.test.ts",
  "test/sim/Mutants.test.ts",
  "test/sim/NodeMutants.test.ts",
  "test/sim/Postgres.test.ts",
  "test/sim/Starvation.test.ts"
]

export const isExtendedSuite = (path: string): boolean =>
  safety.includes(path) ||
  (!longest.includes(path) && !essential.includes(path) && extended.some((entry) => path.startsWith(entry)))

export const isQuickSuite = (path: string): boolean => !isExtendedSuite(path) && !longest.includes(path)
