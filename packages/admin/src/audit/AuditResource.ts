/**
 * `/audit/:chain`: the records of the audit topic, whole or by a search.
 */
import { AuditChainName, AuditPage } from "@effectmq/schemas/admin/Audit"
import type { Read } from "@effectmq/schemas/rpc/AuditRpcs"
import { AuditTrail } from "@effectmq/security/AuditTrail"
import * as HttpRouter from "@effect/platform/HttpRouter"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Schema from "effect/Schema"
import { AdminError, notFound, ok, pathPart, query } from "../http/AdminRequest.js"
import { parseRecord } from "./internal/AuditPartition.js"
import { administrator, type Routes } from "../Routes.js"

export interface AuditReaderService {
  read(
    chain: AuditChainName,
    from: { readonly fromOffset: number; readonly sinceMs: number | undefined }
  ): Effect.Effect<typeof Read.successSchema.Type, { readonly message: string }>
}

/** Provided by `AuditTopic.layer`. */
export class AuditReader extends Context.Tag("@effectmq/admin/AuditReader")<AuditReader, AuditReaderService>() {}

const whole = Schema.NumberFromString.pipe(Schema.int(), Schema.nonNegative())
const text = Schema.optional(Schema.String)

const AuditQuery = Schema.Struct({
  offset: Schema.optionalWith(whole, { default: () => 0 }),
  limit: Schema.optionalWith(whole.pipe(Schema.between(1, 10_000)), { default: () => 1000 }),
  sinceMs: Schema.optional(whole),
  untilMs: Schema.optional(whole),
  kind: text,
  /** Absent: all tenants. */
  tenant: text,
  /** A part of who did it, the client id, the address, the action, the target or the detail. */
  contains: text
})

/** For one answer. */
const readsMax = 16
const searched = ["by", "clientId", "address", "action", "target", "detail"]

const matches = (record: Readonly<Record<string, unknown>>, wanted: typeof AuditQuery.Type): boolean => {
  const { contains, kind, sinceMs, tenant, untilMs } = wanted
  const atMs = Number(record["atMs"])
  if ((sinceMs !== undefined && atMs < sinceMs) || (untilMs !== undefined && atMs > untilMs)) return false
  if ((kind !== undefined && record["kind"] !== kind) || (tenant !== undefined && record["tenant"] !== tenant)) return false
  return contains === undefined || searched.some((name) => String(record[name] ?? "").includes(contains))
}

const unreadable = (offset: number) => ({ atMs: 0, nodeId: 0, kind: "unreadable", tenant: "", offset, previous: "", hash: "" })

const search = Effect.gen(function* () {
  const wanted = yield* query(AuditQuery)
  const chain = yield* pathPart("chain")
  if (!Schema.is(AuditChainName)(chain)) return yield* Effect.fail(notFound(`unknown chain ${chain}: expected changes or access`))
  const reader = Option.getOrUndefined(yield* Effect.serviceOption(AuditReader))
  if (reader === undefined) {
    const message = "this node keeps no audit topic: start all nodes with audit.enabled"
    return yield* Effect.fail(new AdminError({ status: 409, error: "AuditOff", message }))
  }
  yield* (yield* AuditTrail)?.stored(chain) ?? Effect.void
  const records: Array<object> = []
  for (let reads = 1, fromOffset = wanted.offset; ; reads++) {
    const page = yield* Effect.mapError(
      reader.read(chain, { fromOffset, sinceMs: wanted.sinceMs }),
      ({ message }) =>
        new AdminError({ status: 503, error: "AuditUnavailable", message: `the audit topic cannot be read: ${message}` })
    )
    for (const [offset, stored] of page.records) {
      const record = parseRecord(stored) ?? unreadable(offset)
      if (matches(record, wanted) && records.push(record) >= wanted.limit) return ok({ ...page, records, nextOffset: offset + 1 })
    }
    fromOffset = page.nextOffset
    if (fromOffset >= page.endOffset || reads >= readsMax) return ok({ ...page, records })
  }
})

export const routes: Routes = {
  "GET /audit/:chain": administrator("Records of the audit topic, oldest first", {
    scope: "cluster",
    query: AuditQuery,
    answer: AuditPage
  })
}

export const router = HttpRouter.empty.pipe(HttpRouter.get("/audit/:chain", search))
