/**
 * Gives the audit topic those administrative changes that do not pass the metadata.
 */
import type { AuditChainName } from "@effectmq/schemas/admin/Audit"
import { actorOf } from "@effectmq/security/audit/AuditActor"
import { AuditTrail } from "@effectmq/security/audit/AuditTrail"
import * as Effect from "effect/Effect"
import type { Call } from "../requests/Api.js"

export type AuditChange = (call: Call, action: string, target: string, detail?: string, chain?: AuditChainName) => void

export const auditChanges: Effect.Effect<AuditChange> = Effect.map(
  AuditTrail,
  (trail): AuditChange =>
    ({ client, clientId, session }, action, target, detail, chain = "changes") => {
      if (trail === undefined) return
      const { tenant, user } = client.principal
      const { address, by } = actorOf("Kafka", user, session.connection.remoteAddress)
      trail.record(chain, { kind: "admin-change", tenant, by, address, clientId, action, target, detail })
    }
)
