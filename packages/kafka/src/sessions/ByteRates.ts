/**
 * Kafka's quotas of bytes a second, for users and client ids. As in Kafka, each node counts for itself, and the most specific quota holds.
 */
import { configsKey, type Image } from "@effectmq/metadata/core/image/Image"
import { objectIdOf } from "@effectmq/runtime/memory/ObjectIds"
import { type QuotaEntity, quotaName } from "@effectmq/schemas/metadata/Configs"
import type { Principal } from "@effectmq/security/Authenticator"
import { TokenBucket } from "@effectmq/security/rates/core/TokenBucket"

export const quotaKeys = ["producer_byte_rate", "consumer_byte_rate"] as const
export type QuotaKey = (typeof quotaKeys)[number]

/** Counts bytes of a connection, and gives the milliseconds that it must pause. */
export interface TakeBytes {
  (key: QuotaKey, clientId: string, bytes: number): number
  /** Bytes a second; undefined without a quota. */
  readonly rateOf: (key: QuotaKey, clientId: string) => number | undefined
}

interface Quota {
  /** Of all connections that share it. */
  readonly bucketId: string
  readonly bytesPerSecond: number
}

/** Client ids are chosen by clients. The bucket that was not used for longest goes first. */
const bucketsMax = 100_000
const clientIdLengthMax = 256

const entitiesOf = (user: string, clientId: string): ReadonlyArray<QuotaEntity> => [
  ...[user, null].flatMap((one) => [{ user: one, clientId }, { user: one, clientId: null }, { user: one }]),
  { clientId },
  { clientId: null }
]

const quotaOf = (image: Image, { tenant, user = "ANONYMOUS" }: Principal, clientId: string, key: QuotaKey): Quota | undefined => {
  for (const entity of entitiesOf(user, clientId)) {
    const { values = [] } = image.configsByKey.get(configsKey({ tenant, kind: "quota", name: quotaName(entity) })) ?? {}
    const value = values.find((one) => one.key === key)?.value
    if (value === undefined) continue
    const sharers = [entity.user !== undefined && user, entity.clientId !== undefined && clientId.slice(0, clientIdLengthMax)]
    return { bucketId: JSON.stringify([tenant, key, ...sharers]), bytesPerSecond: Number(value) }
  }
  return undefined
}

export class ByteRates {
  private readonly bucketsById = new Map<string, TokenBucket>()

  constructor(
    private readonly image: () => Image,
    private readonly uptimeMs: () => number
  ) {}

  of(principal: Principal): TakeBytes {
    let known: { readonly configs: number; readonly clientId: string; readonly quotas: Array<Quota | undefined> } | undefined
    const current = (key: QuotaKey, clientId: string): Quota | undefined => {
      const image = this.image()
      if (image.configsByKey.size === 0) return undefined
      const configs = objectIdOf(image.configsByKey)
      if (known?.configs !== configs || known.clientId !== clientId) {
        known = {
          configs,
          clientId,
          quotas: quotaKeys.map((one) => quotaOf(image, principal, clientId, one))
        }
      }
      return known.quotas[quotaKeys.indexOf(key)]
    }
    const take = (key: QuotaKey, clientId: string, bytes: number): number => {
      const quota = current(key, clientId)
      return quota === undefined ? 0 : Math.min(this.bucketOf(quota).take(this.uptimeMs(), bytes), 2 ** 31 - 1)
    }
    return Object.assign(take, { rateOf: (key: QuotaKey, clientId: string) => current(key, clientId)?.bytesPerSecond })
  }

  private bucketOf({ bucketId, bytesPerSecond }: Quota): TokenBucket {
    const { bucketsById } = this
    const known = bucketsById.get(bucketId)
    const bucket = known?.ratePerSecond === bytesPerSecond ? known : new TokenBucket(bytesPerSecond)
    bucketsById.delete(bucketId)
    bucketsById.set(bucketId, bucket)
    if (bucketsById.size > bucketsMax) bucketsById.delete(bucketsById.keys().next().value as string)
    return bucket
  }
}
