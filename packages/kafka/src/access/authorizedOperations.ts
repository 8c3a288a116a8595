/**
 * What a client may do, as the bits that Kafka's answers tell: one for each operation, by its number.
 */
import type { Topic } from "@effectmq/schemas/metadata/Topic"
import type { Client } from "../sessions/Session.js"
import { mayAskCluster, mayCreateByName, mayManage, mayOnCluster, mayRead, maySeeConfigs, mayWrite, quietly } from "./rights.js"

/** Told where nobody asked. */
export const notAsked = -0x80000000

const bit = { read: 1 << 3, write: 1 << 4, create: 1 << 5, delete: 1 << 6, alter: 1 << 7, describe: 1 << 8 } as const
const describeConfigs = 1 << 10
const alterConfigs = 1 << 11
const clusterAction = 1 << 9
const idempotentWrite = 1 << 12

export const authorizedOperations = (client: Client, topic: Topic): number =>
  bit.describe |
  (maySeeConfigs(quietly(client), topic) ? describeConfigs : 0) |
  (mayRead(quietly(client), topic) ? bit.read : 0) |
  (mayWrite(quietly(client), topic) ? bit.write : 0) |
  (mayCreateByName(quietly(client), topic.name) ? bit.create : 0) |
  (mayManage(client, "delete", topic.name) ? bit.delete : 0) |
  (mayManage(client, "alter", topic.name) ? bit.alter : 0) |
  (mayManage(client, "alter-configs", topic.name) ? alterConfigs : 0)

/** As in Kafka, a client that may not describe the cluster is told of none. */
export const clusterOperations = (client: Client): number =>
  !mayAskCluster(client, "describe")
    ? 0
    : bit.describe |
      (mayAskCluster(client, "create") ? bit.create : 0) |
      (mayAskCluster(client, "idempotent-write") ? idempotentWrite : 0) |
      (mayOnCluster(client, "alter") ? bit.alter : 0) |
      (mayOnCluster(client, "cluster-action") ? clusterAction : 0) |
      (mayOnCluster(client, "describe-configs") ? describeConfigs : 0) |
      (mayOnCluster(client, "alter-configs") ? alterConfigs : 0)
