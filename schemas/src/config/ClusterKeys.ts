/**
 * Keys of the cluster: who its nodes are, where they talk to each other and how they prove that they belong together.
 */
import { flag, integer, longSecret, optionalText, port, text, textList } from "./Key.js"

export const clusterKeys = {
  "cluster.nodes": textList({
    fallback: [],
    doc: "The voters of a new cluster, including this node, each as `id@host:port` of its RPC listener. Use the same list on all of them. An empty list creates a single-node cluster. The list defines the membership only while the data directory is empty. After that, it only provides contact addresses, and `effectmq cluster add` and `remove` change the membership."
  }),
  "cluster.join": flag({
    fallback: false,
    doc: "Whether this node joins an existing cluster. With an empty data directory, the node waits until `effectmq cluster add` adds it. `cluster.nodes` must list members of that cluster."
  }),
  "cluster.observer": flag({
    fallback: false,
    doc: "Whether this node is an observer, which receives the metadata from the nodes in `cluster.nodes` but does not vote or store the Raft log."
  }),
  "cluster.replicas": integer({
    fallback: 3,
    min: 1,
    max: 7,
    doc: "Number of replicas of all data in a new cluster that has three or more nodes, or separate node roles. To change it later, use `effectmq cluster replicate`."
  }),
  "cluster.groupsPerNode": integer({
    fallback: 2,
    min: 1,
    max: 16,
    doc: "Number of shard groups that the cluster creates for this node, if it is a broker. More shard groups spread the load more evenly, but each adds some idle load. Shard groups are never merged."
  }),
  "cluster.rebuildAfterSeconds": integer({
    fallback: 300,
    min: 1,
    max: 604_800,
    unit: "seconds",
    doc: "How long a node can stay fenced before its replicas are rebuilt on a spare node."
  }),
  "cluster.balance.auto": flag({
    fallback: false,
    doc: "Whether the cluster moves shard groups and MQTT connections by itself when its load stays uneven. Moving a connection disconnects its client."
  }),
  "cluster.balance.intervalSeconds": integer({
    fallback: 60,
    min: 1,
    max: 86_400,
    unit: "seconds",
    doc: "How often automatic balancing samples the load. It acts after five uneven samples, and moves at most one group for each sample."
  }),
  "cluster.balance.connectionsPerSecond": integer({
    fallback: 100,
    min: 0,
    max: 100_000,
    doc: "Maximum number of MQTT clients that one node disconnects per second while connections are balanced. With 0, balancing moves only shard groups."
  }),
  "cluster.allowMissingParts": flag({
    fallback: false,
    doc: "Whether a broker may start with the built-in logins, rights, bans or tenancy while another node replaces them with `--parts`. Turn it on only while you remove such a part from a cluster."
  }),
  "cluster.secret": longSecret({
    lengthMin: 16,
    how: "openssl rand -hex 16",
    doc: "Shared secret of all nodes. Both sides of a connection prove that they know it, without sending it. Without a secret, nodes can communicate only on the loopback interface."
  }),
  "cluster.rpc.host": text({ fallback: "127.0.0.1", doc: "Address on which this node listens for other nodes." }),
  "cluster.rpc.port": port({ fallback: 9645, doc: "Port on which this node listens for other nodes; 0 lets the system choose." }),
  "cluster.rpc.advertised": optionalText({
    doc: "The `host:port` at which other nodes reach this node, if it differs from `cluster.nodes` and `cluster.rpc.host`."
  }),
  "cluster.tls.certFile": optionalText({
    doc: "PEM file of this node's certificate. If it is set, nodes communicate over TLS, and each must present a certificate signed by a CA in `cluster.tls.caFile`."
  }),
  "cluster.tls.keyFile": optionalText({ doc: "PEM file of the private key of `cluster.tls.certFile`." }),
  "cluster.tls.caFile": optionalText({ doc: "PEM file of the CAs that sign node certificates." }),
  "cluster.heartbeatMs": integer({
    fallback: 100,
    min: 10,
    max: 10_000,
    unit: "ms",
    doc: "How often the leader sends a heartbeat when there is nothing else to send."
  }),
  "cluster.electionTimeoutMs": integer({
    fallback: 400,
    min: 50,
    max: 60_000,
    unit: "ms",
    doc: "A node starts an election if it has not heard from a leader for a random time between this value and twice this value. It must be at least three times `cluster.heartbeatMs`."
  }),
  "cluster.nodeTimeoutSeconds": integer({
    fallback: 2,
    min: 1,
    max: 3600,
    unit: "seconds",
    doc: "How long a node can be silent before it is fenced and its work moves to other nodes. A node whose port refuses connections is fenced immediately."
  }),
  "cluster.willRecordsBytesMax": integer({
    fallback: 64 * 1024 * 1024,
    min: 1024,
    max: 1024 * 1024 * 1024,
    unit: "bytes per tenant and shard group",
    doc: "Maximum memory for the records of wills that a shard group has published for an offline one. A record takes about 140 bytes plus its client id. Further wills are published without a record and with a warning, and can arrive twice if this group restarts too."
  }),
  "cluster.retained.removalsBytesMax": integer({
    fallback: 112 * 1024 * 1024,
    min: 1024 * 1024,
    max: 1024 * 1024 * 1024,
    unit: "bytes per tenant and shard group",
    doc: "Maximum memory for the removals of retained messages that are kept while a shard group is offline. A removal takes 80 bytes plus its topic. Further removals are refused. The limit is twice as high until a group that has returned has caught up."
  }),
  "cluster.retained.processRemovalsBytesMax": integer({
    fallback: 256 * 1024 * 1024,
    min: 1024 * 1024,
    max: Number.MAX_SAFE_INTEGER,
    unit: "bytes",
    doc: "The same limit as `cluster.retained.removalsBytesMax`, for all tenants and shard groups of a process together."
  }),
  "cluster.retained.waitingBytesMax": integer({
    fallback: 64 * 1024 * 1024,
    min: 1024 * 1024,
    max: Number.MAX_SAFE_INTEGER,
    unit: "bytes",
    doc: "Maximum size of the retained messages that wait in one shard group for another that stores them, for example during its failover. Further ones are refused."
  }),
  "cluster.retained.orderedTopicsMax": integer({
    fallback: 200_000,
    min: 0,
    max: Number.MAX_SAFE_INTEGER,
    doc: "For how many topics, beyond the number that a tenant has stored, a shard group remembers the last retained publish after a failover. For a further topic, a publish that has waited can replace a later one."
  }),
  "cluster.stopTimeoutSeconds": integer({
    fallback: 45,
    min: 10,
    max: 3600,
    unit: "seconds",
    doc: "Maximum time for a shard group to write its state when its node stops, or when a broker leaves it. The wait ends earlier if the writes stall. Unwritten MQTT sessions are recovered as after a crash. Keep it 15 s below the time after which your service manager kills the process."
  }),
  "cluster.commandTimeoutSeconds": integer({
    fallback: 10,
    min: 1,
    max: 300,
    unit: "seconds",
    doc: "How long a metadata change waits for a majority before it fails. A read waits for this time, but at most 3 s, and is then answered and marked as possibly stale."
  })
}
