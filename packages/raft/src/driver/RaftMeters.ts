/**
 * The figures of a Raft member, read when they are asked for.
 */
import type { MetersService } from "@effectmq/metrics/Meters"
import type { RaftStatus } from "./RaftStatus.js"

/** Counted by the driver in plain numbers. */
export const meters = (service: MetersService) => ({
  proposals: service.counter("effectmq_raft_proposals_total", "Proposals appended by this node as leader"),
  refused: service.counter("effectmq_raft_proposals_refused_total", "Rejected proposals"),
  applied: service.counter("effectmq_raft_applied_total", "Commands applied"),
  sent: service.counter("effectmq_raft_messages_sent_total", "Messages sent to other members"),
  received: service.counter("effectmq_raft_messages_received_total", "Messages received from other members"),
  dropped: service.counter(
    "effectmq_raft_messages_dropped_total",
    "Raft messages dropped: outbound ones not sent, and inbound ones at a full queue"
  ),
  leaderChanges: service.counter("effectmq_raft_leader_changes_total", "Leader changes seen by this node"),
  writes: service.counter("effectmq_raft_writes_total", "Synced writes to the Raft log"),
  storeFull: service.counter("effectmq_raft_store_full_total", "Writes that failed because the store was full"),
  snapshotsTaken: service.counter("effectmq_raft_snapshots_taken_total", "Snapshots that this node has taken of its own state"),
  snapshotsInstalled: service.counter("effectmq_raft_snapshots_installed_total", "Snapshots installed from a leader"),
  writeSeconds: service.histogram(
    "effectmq_raft_write_seconds",
    "Duration of a log write",
    [0.0005, 0.001, 0.002, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5]
  )
})

export type RaftMeters = ReturnType<typeof meters>

export const registerGauges = (service: MetersService, status: () => RaftStatus): void => {
  const gauge = (name: string, help: string, read: (status: RaftStatus) => number) =>
    service.gauge(`effectmq_raft_${name}`, help, () => read(status()))
  gauge("term", "Term", (now) => now.term)
  gauge("leader", "Node id of the leader, or 0 if none is known", (now) => now.leaderId)
  gauge("is_leader", "1 while this node leads", (now) => (now.role === "leader" ? 1 : 0))
  gauge("last_index", "Last entry of the log", (now) => now.lastIndex)
  gauge("commit_index", "Last entry known to be committed", (now) => now.commitIndex)
  gauge("applied_index", "Last entry applied", (now) => now.appliedIndex)
  gauge("snapshot_index", "Last entry in the newest snapshot", (now) => now.snapshotIndex)
  gauge("log_entries", "Entries of the log in memory", (now) => now.lastIndex - now.firstIndex + 1)
  gauge("fenced", "1 if this node has stopped participating", (now) => (now.fenced === undefined ? 0 : 1))
}
