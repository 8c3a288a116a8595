/**
 * What to do about each alarm.
 */
const adviceByAlarm: Readonly<Record<string, string>> = {
  "storage-takes-no-writes":
    "Make room on the disk, or replace it; then start the node again where it says that the log is fenced.",
  "storage-slow": "Look for other programs that use this disk. Topics with the durability interval wait for no sync.",
  "object-store-away": "Check that S3 or HDFS is reachable and takes the credentials. Topics of other engines keep working.",
  "storage-tier-away":
    "Check the address, keys and bucket of the tier; the log has the cause. Topics grow on the disk meanwhile.",
  "event-loop-slow": "The node has more to do than one core can: move clients to another node, or look for one that floods it.",
  "memory-high": "Look for clients that read slowly, and for long queues, under Clients; lower the limits of what may wait.",
  "connections-near-limit": "Raise limits.connectionsMax, or add a node.",
  "sessions-near-limit":
    "Delete sessions that nobody comes back to, let them expire sooner, or raise mqtt.session.persistentMax.",
  "retained-near-limit": "Forget retained messages that nobody needs, or raise mqtt.retained.messagesMax.",
  "retained-bytes-near-limit": "Forget retained messages that nobody needs, or raise mqtt.retained.bytesMax.",
  "delayed-near-limit": "Cancel delayed messages, or raise mqtt.delayed.countMax.",
  "delayed-bytes-near-limit": "Cancel delayed messages, or raise mqtt.delayed.bytesMax.",
  "metadata-fault": "See the log of this node; it takes part again after a new start, once its disk is mended.",
  "metadata-no-leader": "Most nodes must run and reach each other: look at those that are silent below.",
  "data-unreachable": "Start the lost nodes again: what lies on them is on no other node.",
  "replicas-missing":
    "Start the nodes that are down, or add one. Data with one copy is replicated with effectmq cluster replicate.",
  "nodes-silent":
    "Start these nodes, or mend the network between them. One that will not come back is taken out with effectmq cluster remove."
}

export const adviceFor = (alarm: string): string | undefined => adviceByAlarm[alarm]
