/**
 * Two sizes of the tests: what `npm test` runs in minutes, and `npm run test:full`, which sets EFFECTMQ_TEST_FULL and takes as long as it
 * needs.
 */
import process from "node:process"

export const isFull = process.env.EFFECTMQ_TEST_FULL === "1"

/** A size, a number of seeds or rounds: one for each of the two. */
export const sized = ({ test, full }: { readonly test: number; readonly full: number }): number => (isFull ? full : test)

export const isSafetyRun = process.env.EFFECTMQ_TEST_SAFETY === "1"

/** Those of the long suites that guard acknowledged data. `npm run test:safety`, which is part of `.ci/run`, runs only them, at the small size. */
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

/** Suites that take long at any size. `npm test` leaves them to `npm run test:full`; `--project` runs them too. */
export const longest = [
  "packages/metadata/test/large.test.ts",
  "packages/raft/test/StoreFaultSweep.test.ts",
  "packages/storage/test/FaultSweep.test.ts",
  "packages/storage/test/HdfsObjectStore.test.ts",
  "services/cli/test/Operator.test.ts",
  "services/cli/test/Usage.test.ts",
  "test/chaos/brokerCluster.test.ts",
  "test/chaos/clocks.test.ts",
  "test/chaos/cluster.test.ts",
  "test/chaos/clusterBackup.test.ts",
  "test/chaos/clusterCommand.test.ts",
  "test/chaos/compoundFaults.test.ts",
  "test/chaos/damagedFiles.test.ts",
  "test/chaos/damagedStores.test.ts",
  "test/chaos/debuggingCluster.test.ts",
  "test/chaos/disasterRecovery.test.ts",
  "test/chaos/encryption.test.ts",
  "test/chaos/formerLeader.test.ts",
  "test/chaos/full-disk-cluster.test.ts",
  "test/chaos/serving.test.ts",
  "test/chaos/fuzzCluster.test.ts",
  "test/chaos/keyAdmission.test.ts",
  "test/chaos/localCluster.test.ts",
  "test/chaos/networks.test.ts",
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
  "test/clients/dashboardRocketMq.test.ts",
  "test/clients/hdfs.test.ts",
  "test/clients/logins/cluster.test.ts",
  "test/clients/logins/fleet.test.ts",
  "test/clients/logins/ldap.test.ts",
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
  "test/conformance/kafka/transactionEngines.test.ts",
  "test/conformance/processes.test.ts",
  "test/conformance/storeOutage.test.ts",
  "test/install/examples.test.ts",
  "test/scale/floods.test.ts",
  "test/scale/giants.test.ts",
  "test/scale/queues.test.ts",
  "test/scale/retained.test.ts",
  "test/scale/storms.test.ts",
  "test/scale/subscriptions.test.ts",
  "test/sim/HangingDisk.test.ts",
  "test/sim/Mutants.test.ts",
  "test/sim/NodeMutants.test.ts",
  "test/sim/Postgres.test.ts",
  "test/sim/Starvation.test.ts"
]
