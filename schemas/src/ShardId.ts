/**
 * The name of a shard: `<tenant>/<topic>/<partition>`. `ReservedTopics` names the internal topics.
 * In an engine, `<tenant>~<group>` is the tenant in a shard group other than the one with the node's number.
 */
export interface ShardId {
  readonly tenant: string
  readonly topic: string
  /** 0 to 65535. */
  readonly partition: number
}

export const shardIdToString = (id: ShardId): string => `${id.tenant}/${id.topic}/${id.partition}`

/** The tenant's name, without the number of a shard group. */
export const tenantOf = (id: ShardId): string => id.tenant.split("~")[0]

/** The reverse of `shardIdToString`. Returns undefined if the text is not the name of a shard. */
export const shardIdFromString = (text: string): ShardId | undefined => {
  const parts = /^([A-Za-z0-9._-]{1,128}(?:~\d{1,10})?)\/([A-Za-z0-9._-]{1,249})\/(\d{1,5})$/.exec(text)
  return parts === null ? undefined : { tenant: parts[1] as string, topic: parts[2] as string, partition: Number(parts[3]) }
}
