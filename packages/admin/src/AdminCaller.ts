/**
 * Who asks the admin API, and what they may do there. The guard says it to everything behind it.
 */
import type { ManagementTag } from "@effectmq/schemas/metadata/AmqpLabels"
import type { ExternalIdentity } from "@effectmq/schemas/metadata/ExternalIdentity"
import type { AdminRole } from "@effectmq/schemas/metadata/User"
import * as Context from "effect/Context"

export interface AdminCallerService {
  /** undefined: somebody who has not signed in yet, and may do no more than that. */
  readonly role: AdminRole | undefined
  /** undefined where the admin token, or this machine, speaks for them. */
  readonly user: string | undefined
  /** Set for a user of another tenant than the default one: the role holds for that tenant alone. */
  readonly tenant?: string | undefined
  /** Set instead of a role, for a user of RabbitMQ's HTTP API. It opens only the routes that name it. */
  readonly tag?: ManagementTag | undefined
  /** Of a user whom an identity provider vouches for. */
  readonly external?: ExternalIdentity | undefined
  /** Where the request came from. */
  readonly address?: string
  /** Looks again and again: what this node knows is good enough. */
  readonly isWatching?: boolean
}

export const nobody: AdminCallerService = { role: undefined, user: undefined }
export const administrator: AdminCallerService = { role: "administrator", user: undefined }

export class AdminCaller extends Context.Reference("@effectmq/admin/AdminCaller", {
  defaultValue: (): AdminCallerService => nobody
}) {}

const ranks: Readonly<Record<AdminRole, number>> = { viewer: 1, operator: 2, administrator: 3 }

export const mayAs = ({ role }: AdminCallerService, wanted: AdminRole): boolean =>
  role !== undefined && ranks[role] >= ranks[wanted]
