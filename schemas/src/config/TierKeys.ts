/**
 * Keys of the storage tier, where closed segments of topics go, and of HDFS.
 */
import { flag, integer, oneOf, optionalText, text } from "./Key.js"

const oneMebibyte = 1024 * 1024

export const tierKeys = {
  "storage.tier.store": oneOf(["none", "s3", "hdfs"], {
    fallback: "none",
    doc: "Where topics of engine file move old data: the bucket of `storage.s3.*`, or HDFS. See [Storage engines](../concepts/storage.md)."
  }),
  "storage.tier.shared": flag({
    fallback: false,
    doc: "Whether the replicas of a topic [share one copy](../concepts/storage.md#one-copy-for-all-replicas) in the tier. A shard group that has begun to do so does not go back."
  }),
  "storage.tier.allTopics": flag({
    fallback: true,
    doc: "Default of `remote.storage.enable` for topics. Compacted topics never use the tier."
  }),
  "storage.tier.objectBytes": integer({
    fallback: 32 * oneMebibyte,
    min: oneMebibyte,
    max: 1024 * oneMebibyte,
    unit: "bytes",
    doc: "A partition's records are copied to the tier once this many bytes have accumulated. The copy is buffered in memory, one partition at a time."
  }),
  "storage.tier.afterSeconds": integer({
    fallback: 86_400,
    min: 1,
    max: 365 * 86_400,
    unit: "s",
    doc: "Time after which a partition's records are copied to the tier even if `storage.tier.objectBytes` has not been reached."
  }),
  "storage.tier.localBytes": integer({
    fallback: 1024 * oneMebibyte,
    min: 0,
    max: Number.MAX_SAFE_INTEGER,
    unit: "bytes",
    doc: "Default of `local.retention.bytes`: how much tiered data of each partition also stays on the local disk."
  }),
  "storage.tier.localSeconds": integer({
    fallback: 86_400,
    min: 0,
    max: 100 * 365 * 86_400,
    unit: "s",
    doc: "Default of `local.retention.ms`: how long tiered data also stays on disk."
  }),
  "storage.hdfs.url": optionalText({
    doc: "Address of WebHDFS or HttpFS, for instance `http://namenode:9870`. Unset: the node has no engine hdfs."
  }),
  "storage.hdfs.user": optionalText({ doc: "HDFS user name. Kerberos is not supported." }),
  "storage.hdfs.folder": text({
    fallback: "/effectmq",
    doc: "HDFS folder for all of the broker's data. Two clusters must not share one."
  })
}
