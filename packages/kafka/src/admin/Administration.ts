/**
 * What Kafka's admin calls share: who may make them, and how a change reaches the metadata and the audit log.
 *
 * A client only ever changes its own tenant. Settings of the broker hold for all tenants, so they need what the admin API needs.
 */
import { retryOnConflict } from "@effectmq/metadata/commands/retryOnConflict"
import { Controller, stamp } from "@effectmq/metadata/Controller"
import type { Image } from "@effectmq/metadata/core/image/Image"
import { Metadata } from "@effectmq/metadata/Metadata"
import { aclNotInForce } from "@effectmq/schemas/admin/aclTarget"
import type { MetadataError } from "@effectmq/schemas/metadata/MetadataError"
import type { MetadataCommand } from "@effectmq/schemas/metadata/MetadataCommand"
import { Audit } from "@effectmq/security/Audit"
import { adminRoleOf, tenantRoleOf } from "@effectmq/security/acl/Roles"
import { Authorizer } from "@effectmq/security/Authorizer"
import { changedValues } from "@effectmq/security/audit/core/changedValues"
import { statesInMetadata } from "@effectmq/security/audit/core/statesInMetadata"
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { Call } from "../requests/Api.js"
import { ErrorCode } from "../codec/ErrorCode.js"
import type { JudgeSetting } from "../options/KafkaOptions.js"
import type { Client } from "../sessions/Session.js"
import { type ClusterOperation, clusterRuling } from "../access/rights.js"
import { errorCodeOf } from "../topics/TopicMaker.js"

export interface Outcome {
  readonly errorCode: number
  readonly errorMessage: string | null
}

export const succeeded: Outcome = { errorCode: ErrorCode.none, errorMessage: null }

/** A message may quote what the client sent, and must fit a string of the protocol. */
export const failed = (errorCode: number, message: string): Outcome => ({ errorCode, errorMessage: message.slice(0, 1000) })

export const notAdministrator = failed(
  ErrorCode.clusterAuthorizationFailed,
  "only superusers and administrators may do this, and users with an ACL for it on the cluster"
)

/** Kafka gives this code if it has no authorizer. */
export const aclsDisabled = failed(ErrorCode.securityDisabled, aclNotInForce)

type Unstamped<Command> = Command extends unknown ? Omit<Command, "commandId" | "atMs"> : never

export interface AuditedChange {
  readonly change: string
  readonly target: string
  readonly detail?: string
}

export interface Change {
  readonly command: Unstamped<MetadataCommand>
  readonly audited: AuditedChange
}

export interface AdministrationService {
  image(): Image
  /** Whether the broker's authorizer applies ACL rules. */
  readonly usesAcl: boolean
  /** With all that was answered anywhere before; this node's image where the cluster cannot be asked. */
  readonly freshImage: Effect.Effect<Image>
  /** undefined: this server's settings do not come from the metadata. */
  readonly judgeSetting: JudgeSetting | undefined
  /** With an operation, an ACL for it on the cluster is enough. */
  mayAdministerTenant(client: Client, operation?: ClusterOperation): boolean
  mayAdministerCluster(client: Client): boolean
  submit(call: Call, command: Unstamped<MetadataCommand>, audited: AuditedChange): Effect.Effect<Outcome>
  /** For commands that depend on the image. `decide` runs again if a precondition of its command no longer holds. */
  update(call: Call, decide: (image: Image) => Change | Outcome): Effect.Effect<Outcome>
}

export class Administration extends Context.Service<Administration, AdministrationService>()("@effectmq/kafka/Administration") {}

const codeOf = (error: MetadataError): number => {
  if (error._tag === "InvalidField") return ErrorCode.invalidRequest
  return error._tag === "UpgradeNeeded" ? ErrorCode.unsupportedVersion : errorCodeOf(error)
}

export const layer = (
  judgeSetting: JudgeSetting | undefined
): Layer.Layer<Administration, never, Metadata | Controller | Audit | Authorizer> =>
  Layer.effect(
    Administration,
    Effect.gen(function* () {
      const metadata = yield* Metadata
      const controller = yield* Controller
      const audit = yield* Audit
      const hasRole = ({ principal }: Client) => adminRoleOf(metadata.image(), principal, Date.now()) === "administrator"
      const carryOut = ({ client, session }: Call, { audited, command }: Change) =>
        Effect.flatMap(stamp, (stamped) => {
          const before = metadata.image()
          return Effect.as(controller.submit({ ...command, ...stamped } as MetadataCommand), before)
        }).pipe(
          Effect.map((before) => {
            const { tenant, user = "anonymous" } = client.principal
            const by = `${user} (Kafka, ${session.connection.remoteAddress})`
            const values = changedValues(statesInMetadata({ before, after: metadata.image() }, { tenant, ...audited }))
            audit.record({ kind: "admin-change", tenant, by, ...audited, ...(values && { values }) })
            return succeeded
          }),
          // A change that is made is audited, also if its client leaves.
          Effect.uninterruptible
        )
      const refusalAsOutcome = Effect.catch((error: MetadataError) => Effect.succeed(failed(codeOf(error), error.message)))
      return {
        image: () => metadata.image(),
        freshImage: Effect.orElseSucceed(metadata.sync, () => metadata.image()),
        judgeSetting,
        usesAcl: (yield* Authorizer).usesAcl === true,
        mayAdministerTenant: (client, operation) =>
          client.isManager() ||
          tenantRoleOf(metadata.image(), client.principal, Date.now()) === "administrator" ||
          (operation !== undefined && clusterRuling(client, operation) === true),
        // A manager that is no superuser: the broker has no users yet.
        mayAdministerCluster: (client) =>
          hasRole(client) || (client.principal.user === undefined && !client.principal.superuser && client.isManager()),
        submit: (call, command, audited) => refusalAsOutcome(carryOut(call, { command, audited })),
        update: (call, decide) =>
          Effect.suspend(() => {
            const decided = decide(metadata.image())
            return "errorCode" in decided ? Effect.succeed(decided) : carryOut(call, decided)
          }).pipe(retryOnConflict, refusalAsOutcome, Effect.provideService(Metadata, metadata))
      }
    })
  )
