/**
 * A member of a share group that sends single requests, for one partition.
 */

// biome-ignore lint/suspicious/noExplicitAny: answers are read by name, as a client would
type Fields = any

export const acknowledgeType = { accept: 1, release: 2, reject: 3, renew: 4 } as const

export type Acknowledgement = readonly [type: keyof typeof acknowledgeType, firstOffset: number, lastOffset?: number]

export class ShareMember {
  sessionEpoch = 0

  constructor(
    public client: { call(name: string, version: number, request?: Fields): Promise<Fields> },
    readonly identity: { readonly groupId: string; readonly memberId: string },
    readonly place: { readonly topicId: string; readonly partitionIndex: number }
  ) {}

  heartbeat(memberEpoch: number, subscribedTopicNames: ReadonlyArray<string> | null = null): Promise<Fields> {
    return this.client.call("ShareGroupHeartbeat", 1, { ...this.identity, memberEpoch, subscribedTopicNames })
  }

  /** The whole answer. */
  async request(api: string, acknowledgements: ReadonlyArray<Acknowledgement>, more: Fields = {}): Promise<Fields> {
    const acknowledgementBatches = acknowledgements.map(([type, firstOffset, lastOffset = firstOffset]) => ({
      firstOffset,
      lastOffset,
      acknowledgeTypes: [acknowledgeType[type]]
    }))
    const answer = await this.client.call(api, 2, {
      ...this.identity,
      shareSessionEpoch: this.sessionEpoch,
      maxRecords: 500,
      batchSize: 500,
      minBytes: 1,
      isRenewAck: acknowledgements.some(([type]) => type === "renew"),
      topics: [{ topicId: this.place.topicId, partitions: [{ ...this.place, acknowledgementBatches }] }],
      ...more
    })
    if (answer.errorCode === 0) this.sessionEpoch++
    return answer
  }

  /** What it has acquired, as `first-last#deliveryCount`. */
  async fetch(more: Fields = {}): Promise<ReadonlyArray<string>> {
    const { responses } = await this.request("ShareFetch", [], more)
    const acquired: ReadonlyArray<Fields> = responses[0]?.partitions[0]?.acquiredRecords ?? []
    return acquired.map(({ deliveryCount, firstOffset, lastOffset }) => `${firstOffset}-${lastOffset}#${deliveryCount}`)
  }

  /** The error code. */
  async acknowledge(...acknowledgements: ReadonlyArray<Acknowledgement>): Promise<number> {
    const { errorCode, responses } = await this.request("ShareAcknowledge", acknowledgements)
    return errorCode || responses[0].partitions[0].errorCode
  }

  async closeSession(): Promise<void> {
    await this.request("ShareAcknowledge", [], { shareSessionEpoch: -1, topics: [] })
    this.sessionEpoch = 0
  }
}
