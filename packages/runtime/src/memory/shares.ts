/**
 * The share of the memory budget that each part of the broker may hold.
 *
 * A share is a fraction of the working memory, which is the budget without the program itself and the room for garbage. The shares add up to
 * more than that, because the parts are never all full at once. The measurement of the process covers the rest.
 */

export interface Share {
  /** The fraction while memory is sufficient. Without it, only the part's own settings limit it then. */
  readonly usual?: number
  /** The fraction from the first stage of relief on. */
  readonly short?: number
  /** The fraction while clients are slowed. */
  readonly slowing?: number
  /** The fraction while stalled clients are disconnected. */
  readonly shedding?: number
  /** The fraction while new state is refused. */
  readonly refusing?: number
  /** The fraction once refusing new state has not been enough. */
  readonly exhausted?: number
  /** State in the heap that moves to another node. `refusing` also applies when the heap is full or a failover would not fit. */
  readonly isMovable?: true
  /** Work that cannot be stopped once it has begun may take this fraction of the spare memory, if that is more than its share. */
  readonly ofSpare?: number
  /** The part never gets more than a burst may take before relief could act. */
  readonly isBurst?: true
}

export const shares = {
  // Connections
  connections: { usual: 1 / 2, isBurst: true },
  /** Lowers a value of `limits.memoryBytesMax` that the operator has set. */
  configuredConnections: { short: 1 / 2, isBurst: true },
  /** Answers that may be shorter than was asked for. */
  answers: { usual: 0, ofSpare: 1 },
  /** The unsent output at which one connection is saturated. A larger node has more connections, so each gets the minimum under pressure. */
  connectionOutput: { slowing: 0 },
  /** The unread input of the senders that stay connected in a burst. */
  burstInput: { usual: 1 / 8, ofSpare: 4 },
  arrivals: { usual: 1 / 8 },
  handshakes: { usual: 1 / 8 },
  /** Handshakes and HTTP connections whose clients can still make them take far more than usual. */
  newcomers: { usual: 0, ofSpare: 1 },
  /** One write to a TLS connection, which keeps a buffer of that size. */
  tlsWrite: { usual: 1 / 5000, short: 0 },
  /** What one connection may have on its way to a socket thread, and as much from it. */
  threadWindow: { usual: 1 / 1024, short: 1 / 8192, slowing: 0 },
  grpcCalls: { usual: 1 / 4 },
  grpcWindow: { usual: 1 / 512 },
  httpRequests: { usual: 1 / 4, isBurst: true },
  httpBodies: { usual: 1 / 16 },
  httpWaitingBodies: { short: 1 / 8, isBurst: true },
  /** All copies that the handling of one request makes. */
  httpHandling: { usual: 1 },
  httpAnswers: { usual: 1 / 4 },
  passwordHashes: { usual: 0, ofSpare: 1 },
  /** The most that one password hash may take. */
  passwordHash: { usual: 1 / 4 },

  // State that stays until a client deletes it
  /** The state of all tenants, of which each may hold several times what is still free. */
  tenants: { usual: 7 / 8 },
  /** What a tenant must hold to be restricted before the others. */
  heavyTenant: { usual: 1 / 8 },
  /** What a tenant may hold even while others have filled the memory. */
  lightTenant: { usual: 1 / 64 },
  /** The state that would move to another node if this one failed. That node needs room for its own state too. */
  failover: { usual: 1 / 2 },
  consumerGroups: { usual: 1 / 2, refusing: 1 / 64, isMovable: true },
  /** One of the few subscriptions that a client may always make. */
  subscription: { exhausted: 0 },
  /** The filters of one tenant in one shard group, which a restart must load into the heap. */
  filters: { usual: 1 / 3 },
  /** What publishers know of the exact filters of other shard groups. Without room, a message goes to all groups with similar filters. */
  watches: { usual: 1 / 8 },
  unreleasedPublishes: { usual: 1 / 8, refusing: 1 / 64, isMovable: true },
  /** One CONNECT with a will. */
  will: { refusing: 0 },
  transactions: { refusing: 1 / 64 },
  heldRecords: { refusing: 1 / 64 },

  unsettledRecords: { usual: 1 / 4 },
  leases: { usual: 1 / 16, refusing: 1 / 64 },

  // Messages on their way
  heldPublishes: { refusing: 1 / 64 },
  broadcasts: { refusing: 1 / 64 },
  dueMessages: { usual: 1 / 16 },
  feeds: { usual: 1 / 4, short: 1 / 32 },
  /** What one feed may still queue when all feeds together are full. */
  crowdedFeed: { short: 0 },
  /** Where the backlogs of feeds are in the log. Without room, a feed also reads the messages between its own. */
  backlogGaps: { usual: 1 / 8, short: 1 / 32 },
  /** The topics at the end of an MQTT log, after a recovery. Without room, returning clients wait for the count of the backlogs. */
  tailIndexes: { usual: 1 / 16, short: 0 },
  inflight: { usual: 1 / 4, short: 0 },
  smallInflight: { short: 1 / 4 },
  offlineInflight: { usual: 1 / 8, short: 0 },
  queues: { usual: 1 / 4, short: 1 / 32 },
  unstoredMessages: { usual: 1 / 8 },
  waitingRequests: { usual: 1 / 4, slowing: 1 / 8 },
  /** One Kafka request that is allocated whole before it has arrived. */
  earlyRequest: { usual: 1 / 8, short: 0 },
  /** The decompressed records of one produced batch. */
  producedBatch: { usual: 1 / 8 },
  partitionReads: { usual: 1 / 8 },
  remoteReads: { usual: 1 / 16 },
  sharedReads: { usual: 1 / 32 },
  recordRuns: { usual: 1 / 16 },
  /** One answer to a RocketMQ consumer. */
  pullAnswer: { usual: 1 / 512 },
  /** The short reads of RocketMQ's consumers in one turn of the event loop. */
  pullsPerTurn: { usual: 1 / 20 },
  mirrorFetches: { usual: 1 / 32 },

  // Storage
  /** What V8 may leave uncollected. */
  garbage: { usual: Number.POSITIVE_INFINITY, isBurst: true },
  /** The buffers that may die before the young generation is collected. */
  deadBuffers: { usual: 1 / 8 },
  walFile: { usual: 1 / 10 },
  segmentReads: { usual: 0, ofSpare: 1 / 3 },
  readAhead: { usual: 1 / 16, short: 0 },
  readBuffers: { usual: 1 / 16 },
  recentReads: { usual: 1 / 16 },
  chunkDetails: { usual: 1 / 2 },
  writeSlabs: { usual: 1 / 16 },
  freeFrames: { usual: 1 / 4, short: 1 / 32 },
  decompression: { usual: 1 / 4 },
  journalTail: { usual: 1 / 8, short: 0 },
  metadataTail: { usual: 1 / 16 },
  objectCache: { usual: 1 / 4, short: 1 / 8 },
  objectReads: { usual: 1 / 8 },
  objectWrites: { usual: 1 / 4 },
  objectIndexes: { usual: 1 / 16 },
  objectMerge: { usual: 1 / 4 },
  objectSegment: { usual: 1 / 8 },
  rocksWrite: { usual: 1 / 64 },
  rocksTails: { usual: 1 / 8 },
  rocksCache: { usual: 1 / 16 },
  rocksTables: { usual: 1 / 8 },
  rocksGarbage: { usual: 1 / 32 },

  // Rules, connectors and exports
  ruleEvents: { refusing: 1 / 64 },
  ruleOutputs: { usual: 1 / 8 },
  /** The outputs of one rule. */
  ruleOutput: { refusing: 1 / 64 },
  /** What one rule or shovel has taken from a queue. */
  prefetch: { usual: 1 / 16 },
  batches: { usual: 1 / 8 },
  stalledBatches: { usual: 1 / 8 },
  /** The copies that retries of stalled batches make at about the same time. */
  batchRetries: { usual: 0, ofSpare: 1 },
  batchBuffers: { usual: 1 / 8, ofSpare: 1 / 4 },
  batchCopies: { usual: 1 / 8, ofSpare: 1 / 4 },
  bridgeWindow: { usual: 1 / 32 },
  parquetFile: { usual: 1 / 32 },
  rowGroup: { usual: 1 / 128 },
  parquetFooter: { usual: 1 / 16 },
  icebergProposals: { usual: 1 / 8 },
  icebergReceived: { usual: 1 / 4 },
  icebergFile: { usual: 1 / 16 },
  exports: { usual: 1 / 4 },
  /** The exports whose clients have stopped reading. */
  pausedExports: { shedding: 0 },
  /** The decoded values of one payload. */
  decoding: { usual: 1 / 8 },
  jq: { usual: 1 / 3 }
} as const satisfies Record<string, Share>

export type Part = keyof typeof shares
