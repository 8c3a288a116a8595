/**
 * The limits of a group coordinator and of its groups.
 */

export interface GroupLimits {
  readonly membersPerGroupMax: number
  /** The limit on the partitions of all topics that the members of a consumer group (KIP-848) or share group subscribe to; 200,000. */
  readonly partitionsPerGroupMax?: number | undefined
  /** How long a group that was empty waits for more members before it assigns. */
  readonly initialRebalanceDelayMs: number
}

export interface GroupCoordinatorLimits extends GroupLimits {
  /** What a member may ask for as its session timeout. */
  readonly sessionTimeoutMsMin: number
  readonly sessionTimeoutMsMax: number
  readonly groupsMax: number
  /** Memory for the members and offsets of all groups; 256 MiB. */
  readonly bytesMax?: number | undefined
  /** Memory for the members of one group, and likewise for its offsets; 32 MiB. */
  readonly bytesPerGroupMax?: number | undefined
  /** How long offsets are kept that no member stands for. */
  readonly offsetRetentionMs: number
  /** Of members of consumer groups (KIP-848) and share groups, unless their group says otherwise; 5 s and 45 s. */
  readonly heartbeatIntervalMs?: number | undefined
  readonly memberTimeoutMs?: number | undefined
}

export const defaultGroupLimits: GroupCoordinatorLimits = {
  groupsMax: 100_000,
  membersPerGroupMax: 10_000,
  sessionTimeoutMsMin: 6000,
  sessionTimeoutMsMax: 1_800_000,
  initialRebalanceDelayMs: 3000,
  offsetRetentionMs: 7 * 86_400_000
}
