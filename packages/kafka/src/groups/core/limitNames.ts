/**
 * The settings that a refusal names. Most group APIs have no error message, so the broker logs them.
 */
export const limitNames = {
  assignment: "kafka.groups.bytesPerGroupMax, kafka.groups.bytesMax, or the size of one stored batch",
  groups: "kafka.groups.countMax or kafka.groups.bytesMax",
  members: "kafka.groups.membersMax",
  memory: "kafka.groups.bytesPerGroupMax or kafka.groups.bytesMax",
  partitions: "kafka.groups.partitionsMax"
} as const
