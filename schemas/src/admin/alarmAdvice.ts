/**
 * What to do about each alarm, as the dashboard and `effectmq doctor` show it.
 */
const adviceByAlarm: Readonly<Record<string, string>> = {
  "storage-takes-no-writes": "Free disk space or replace the disk. If the log is fenced, restart the node.",
  "storage-space-low": "Enlarge the disk, or lower the retention of large topics, before publishers are stopped.",
  "storage-reserve-reached": "Delete a topic, purge a queue, lower a retention or enlarge the disk. Publishers then resume.",
  "storage-damaged": "Check this node's disk. The node repairs the damage from other nodes; without one, restore a backup.",
  "storage-set-aside": "Once all shard groups are online, delete the folder that the alarm names, and check this node's disk.",
  "storage-hangs":
    "Check the volume, and whether its file system is frozen for a snapshot. The node resumes when the disk responds.",
  "storage-slow": "Look for other programs that use this disk. Topics with durability interval do not wait for syncs.",
  "object-store-away": "Check that S3 or HDFS is reachable and accepts the credentials. Topics of other engines keep working.",
  "object-store-behind": "Look for slow or failing requests to S3 or HDFS in the log, or spread the partitions over more nodes.",
  "storage-tier-away":
    "Check the address, keys and bucket of the tier; the log has the cause. Topics grow on the disk meanwhile.",
  "event-loop-slow": "The node is CPU-bound. Move clients to another node, or look for a client that floods it.",
  "memory-high": "See what the largest tenant stores, and look for slow consumers. If the heap is full, raise its limit.",
  "memory-tenant-high": "Have that tenant delete retained or delayed messages or sessions, or give the node more memory.",
  "connections-near-limit": "Raise limits.connectionsMax, or add a node.",
  "sessions-near-limit": "Delete abandoned sessions, shorten their expiry, or raise mqtt.session.persistentMax.",
  "retained-near-limit": "Delete unused retained messages, or raise mqtt.retained.messagesMax.",
  "retained-bytes-near-limit": "Delete unused retained messages, or raise mqtt.retained.bytesMax.",
  "delayed-near-limit": "Cancel delayed messages, or raise mqtt.delayed.countMax.",
  "delayed-bytes-near-limit": "Cancel delayed messages, or raise mqtt.delayed.bytesMax.",
  "connector-stalled": "Fix the cause at the target; effectmq connector show has the details. Messages wait meanwhile.",
  "mirror-lagging": "Run effectmq mirror status for the cause. Check the source, the network, and the mirror's rate limit.",
  "mirror-stopped":
    "A topic's history differs from its source's, or cannot be checked. effectmq mirror status says whether it can be resumed. Otherwise fail over to keep it, or save its records and delete it to copy it again.",
  "metadata-fault": "Check this node's log, fix its disk and restart it.",
  "metadata-no-leader": "A majority of nodes must be running and connected. Check the unreachable nodes.",
  "data-unreachable": "Restart the offline nodes: they hold the only copy of some data.",
  "replicas-missing":
    "effectmq doctor names the nodes whose replicas are missing. Data with one copy is replicated with effectmq cluster replicate.",
  "clock-wrong":
    "Correct the clock, for example with NTP. If a single node's clock is right, wait or set node.clockGraceMinutes to 0 for a moment.",
  "links-cut": "Fix the network or firewall between these nodes. Clients are served meanwhile, with one more hop.",
  "encryption-missing": "Restart this node with the cluster's master key, in encryption.keyFile or encryption.vault.url.",
  "parts-missing": "Restart this node with the same --parts as the others, or finish removing the parts from them.",
  "parts-unchecked": "Turn cluster.allowMissingParts off once all nodes have the same parts.",
  "nodes-failing": "Check the disk, processor and network of these nodes. They get their shard groups back once they work again.",
  "nodes-silent": "Start these nodes or fix the network. Remove a node that is gone for good with effectmq cluster remove."
}

export const adviceFor = (alarm: string): string | undefined => adviceByAlarm[alarm]
