/**
 * Options of transactions, with their defaults. Names in brackets are those of Kafka's own settings.
 */
export interface TransactionOptions {
  /** The newest protocol that clients are offered; both are always answered [transaction.version]. */
  readonly version: 1 | 2
  /** The longest timeout that a producer may ask for [transaction.max.timeout.ms]. */
  readonly timeoutMsMax: number
  /** How long an unused transactional id is kept [transactional.id.expiration.ms]. */
  readonly idRetentionMs: number
  /** Transactional ids, and open transactions, of one tenant in one shard group. */
  readonly idsMax: number
  readonly openMax: number
  /** The memory for those ids, and likewise for their pending offsets. Default 256 MiB. */
  readonly bytesMax?: number | undefined
}

export const defaultTransactionOptions: TransactionOptions = {
  version: 2,
  timeoutMsMax: 15 * 60 * 1000,
  idRetentionMs: 7 * 86_400_000,
  idsMax: 200_000,
  openMax: 20_000
}
