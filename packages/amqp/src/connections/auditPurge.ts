/**
 * A purge changes no metadata, so the audit topic does not hear of it otherwise.
 */
import { tenantOfHost } from "@effectmq/schemas/VirtualHostName"
import { actorOf } from "@effectmq/security/audit/AuditActor"
import type { HostClient } from "./HostClient.js"

export const auditPurge = ({ connection, host }: HostClient, queue: string, count: number): void =>
  connection.context.audit.record({
    kind: "admin-change",
    tenant: tenantOfHost(host.name, connection.context.options.defaultTenant),
    by: actorOf("AMQP", connection.username).by,
    change: "amqp-queue-purge",
    target: queue,
    detail: `messages: ${count}`
  })
