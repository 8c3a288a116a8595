/**
 * Something that a connected client was allowed to do.
 */
export interface UsedRight {
  readonly action: "publish" | "subscribe"
  /** The method of `Permissions` that was asked: `topic` stands for `publish` and `subscribe`. */
  readonly kind: "topic" | "name" | "key" | "deniesTopic" | "deniesName"
  readonly target: string
  /** Of the kind `key`: the last one that was used with the exchange. */
  readonly key?: string | undefined
}
