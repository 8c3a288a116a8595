/**
 * The cases of `npm run bench -- kafka-limit`. `must`: the least part of the limit program's figure, or a bound of its own.
 * `beside`: another case of the broker takes the place of the limit program.
 */
const large = { kind: "produce", connections: 1, inFlight: 5, records: 1000, recordBytes: 1000 }
const reading = { kind: "fetch", bytesMax: 4 * 1024 * 1024, recordsPerBatch: 1000, recordBytes: 1000 }
const small = { kind: "produce", connections: 100, inFlight: 1, records: 1, recordBytes: 100 }
const spread = { kind: "produce", connections: 1, inFlight: 5, records: 16, recordBytes: 1000, partitionsPerRequest: 10 }
const tenThousand = { topics: 10, partitions: 1000 }

export const cases = {
  "produce-os": {
    title: "produce 1 KB records in batches of 1 MB, acks=all, durability `os`",
    unit: "records/s",
    sync: "os",
    must: 0.7,
    load: large
  },
  "produce-fsync": { title: "the same, durability `fsync`", unit: "records/s", sync: "fsync", must: 0.6, load: large },
  "consume-tail": {
    title: "consume what came last",
    unit: "MiB/s",
    sync: "os",
    must: 0.7,
    batches: 24,
    load: { ...reading, source: "memory" }
  },
  "consume-cold": {
    title: "consume from cold segments",
    unit: "MiB/s",
    sync: "os",
    must: 0.7,
    batches: 600,
    readBatches: 200,
    load: { ...reading, source: "file" }
  },
  "small-lz4": {
    title: "produce 100-byte records in batches of 10,000, lz4, acks=all",
    unit: "records/s",
    sync: "fsync",
    mustReach: 1_000_000,
    load: { ...large, records: 10_000, recordBytes: 100, lz4: true }
  },
  "one-record-os": {
    title: "one record a request, 100 connections, durability `os`",
    unit: "records/s",
    sync: "os",
    must: 0.6,
    load: small
  },
  "one-record-fsync": { title: "the same, durability `fsync`", unit: "records/s", sync: "fsync", must: 0.6, load: small },
  "latency-os": {
    title: "from producer to consumer at 5,000 records/s, one a request, p99, durability `os`",
    unit: "ms",
    sync: "os",
    mustStayBelow: 5,
    load: { kind: "latency", perSecond: 5000, recordBytes: 100, warmUpMs: 4000 }
  },
  "latency-fsync": {
    title: "the same, durability `fsync`",
    unit: "ms",
    sync: "fsync",
    mustStayBelow: 10,
    load: { kind: "latency", perSecond: 5000, recordBytes: 100, warmUpMs: 4000 }
  },
  partitions: {
    title: "10,000 partitions, 1,000 of them busy, durability `os`; the limit is this broker with 10 partitions",
    unit: "records/s",
    sync: "os",
    must: 0.7,
    mebibytesMax: 1024,
    ...tenThousand,
    load: { ...spread, busyPartitions: 1000 },
    beside: { sync: "os", partitions: 10, load: { ...spread, busyPartitions: 10 } }
  },
  checkpoints: {
    title: "longest wait for an acknowledgement while 20 MB/s go to all of 10,000 partitions for 15 s, durability `fsync`",
    unit: "ms",
    sync: "fsync",
    ...tenThousand,
    load: { kind: "steady", perSecond: 200, records: 10, recordBytes: 1000, partitionsPerRequest: 10, durationMs: 15_000 }
  },
  group: {
    title: "group of 100 members, from the first join to stable, without a rebalance delay",
    unit: "ms",
    sync: "fsync",
    mustStayBelow: 2000,
    partitions: 100,
    load: { kind: "group", members: 100 }
  }
}
