/** A subscription as a protocol asks for it. */
export interface SubscribeRequest {
  readonly filter: string
  /** Name of the shared group; undefined for a subscription of one's own. */
  readonly group: string | undefined
  readonly qos: 0 | 1 | 2
  readonly noLocal: boolean
  readonly retainAsPublished: boolean
  readonly subscriptionId: number | undefined
  /** As stored; undefined for a new subscription: it begins now. */
  readonly since: ReadonlyArray<number> | undefined
}
