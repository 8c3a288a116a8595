/**
 * The names of the simulations, for the process that distributes seeds and does not load them.
 */
export const suiteNames = [
  "server",
  "planned",
  "consumers",
  "fleet",
  "ledger",
  "node",
  "kafka",
  "transactions",
  "owners",
  "s3",
  "racks",
  "memory",
  "mirror",
  "journal",
  "cluster",
  "metadata",
  "broker",
  "queue"
] as const

export type SuiteName = (typeof suiteNames)[number]
