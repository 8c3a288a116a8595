/**
 * Settings that Kafka's admin calls give to something that has no other entry in the metadata: a group, or the clients of a quota.
 */
import * as Schema from "effect/Schema"

export const ConfigsKind = Schema.Literals(["group", "quota"])
export type ConfigsKind = typeof ConfigsKind.Type

export const Configs = Schema.Struct({
  tenant: Schema.String,
  kind: ConfigsKind,
  name: Schema.String,
  /** By rising key. */
  values: Schema.Array(Schema.Struct({ key: Schema.String, value: Schema.String }))
})
export type Configs = typeof Configs.Type

/** Whom a quota is for. null stands for every name that has no quota of its own; an absent part does not matter. */
export interface QuotaEntity {
  readonly user?: string | null | undefined
  readonly clientId?: string | null | undefined
}

/** The `name` of a quota. */
export const quotaName = ({ clientId, user }: QuotaEntity): string => JSON.stringify({ user, clientId })

export const quotaEntityOf = (name: string): QuotaEntity => JSON.parse(name) as QuotaEntity
