/**
 * `/audit/:chain`: the records of the audit topic, whole or by a search.
 */
import { AuditChainName, type AuditRecord } from "@effectmq/schemas/admin/Audit"
import { type AuditQuery, coreRoutes } from "@effectmq/schemas/admin/routes/coreRoutes"
import type { Read } from "@effectmq/schemas/rpc/AuditRpcs"
import { AuditTrail } from "@effectmq/security/audit/AuditTrail"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Option from "effect/Option"
import * as Schema from "effect/Schema"
import { AdminError, notFound, ok } from "../http/AdminRequest.js"
import { handle, routesOf } from "../http/handle.js"
import { parseRecord } from "./AuditPartition.js"
import type { Routes } from "../http/Routes.js"

export interface AuditReaderService {
  read(
    chain: AuditChainName,
    from: { readonly fromOffset: number; readonly sinceMs: number | undefined }
  ): Effect.Effect<typeof Read.successSchema.Type, { readonly message: string }>
}

/** Provided by `AuditTopic.layer`. */
export class AuditReader extends Context.Service<AuditReader, AuditReaderService>()("@effectmq/admin/AuditReader") {}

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

export const handlers = [
  handle(coreRoutes, "GET /audit/:chain", function* (request) {
    const wanted = yield* request.query()
    const { chain } = request.params
    if (!Schema.is(AuditChainName)(chain))
      return yield* Effect.fail(notFound(`unknown chain ${chain}: expected changes or access`))
    const reader = Option.getOrUndefined(yield* Effect.serviceOption(AuditReader))
    if (reader === undefined) {
      const message = "this node keeps no audit topic: start all nodes with audit.enabled"
      return yield* Effect.fail(new AdminError({ status: 409, error: "AuditOff", message }))
    }
    yield* (yield* AuditTrail)?.stored(chain) ?? Effect.void
    const records: Array<AuditRecord> = []
    for (let reads = 1, fromOffset = wanted.offset; ; reads++) {
      const page = yield* Effect.mapError(
        reader.read(chain, { fromOffset, sinceMs: wanted.sinceMs }),
        ({ message }) =>
          new AdminError({ status: 503, error: "AuditUnavailable", message: `the audit topic cannot be read: ${message}` })
      )
      for (const [offset, stored] of page.records) {
        // A record is passed on as it was stored, so that the caller can verify its hash.
        const record = (parseRecord(stored) as AuditRecord | undefined) ?? unreadable(offset)
        if (matches(record, wanted) && records.push(record) >= wanted.limit)
          return ok({ ...page, records, nextOffset: offset + 1 })
      }
      fromOffset = page.nextOffset
      if (fromOffset >= page.endOffset || reads >= readsMax) return ok({ ...page, records })
    }
  })
]

export const routes: Routes = /* @__PURE__ */ routesOf(coreRoutes, handlers)
