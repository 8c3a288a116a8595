/**
 * Keys of Kafka's transactions. In brackets: Kafka's own name of a setting.
 */
import { integer } from "./Key.js"

export const kafkaTransactionKeys = {
  "kafka.transactions.version": integer({
    fallback: 2,
    min: 1,
    max: 2,
    doc: "Newest version of the transaction protocol that the broker offers to clients [transaction.version]. Requests of both versions are always accepted."
  }),
  "kafka.transactions.timeoutMaxMs": integer({
    fallback: 900_000,
    min: 1,
    max: 2_147_483_647,
    unit: "ms",
    doc: "Longest transaction timeout that a producer may ask for [transaction.max.timeout.ms]."
  }),
  "kafka.transactions.idRetentionSeconds": integer({
    fallback: 7 * 86_400,
    min: 1,
    max: 100 * 365 * 86_400,
    unit: "seconds",
    doc: "How long an unused transactional id is kept [transactional.id.expiration.ms]."
  }),
  "kafka.transactions.idsMax": integer({
    fallback: 200_000,
    min: 1,
    max: 10_000_000,
    unit: "per tenant and shard group",
    doc: "Maximum number of transactional ids."
  }),
  "kafka.transactions.openMax": integer({
    fallback: 20_000,
    min: 1,
    max: 10_000_000,
    unit: "per tenant and shard group",
    doc: "Maximum number of open transactions."
  }),
  "kafka.transactions.bytesMax": integer({
    fallback: 256 * 1024 * 1024,
    min: 1024,
    max: Number.MAX_SAFE_INTEGER,
    unit: "bytes per tenant and shard group",
    doc: "Maximum memory for transactional ids, at about 700 bytes each, and likewise for the offsets that open transactions commit."
  })
}
