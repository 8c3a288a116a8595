/**
 * The audit topic as the settings say. While it is off nothing of it is loaded.
 */
import type { Controller } from "@effectmq/metadata/Controller"
import type { Metadata } from "@effectmq/metadata/Metadata"
import type { Settings } from "@effectmq/schemas/config/Settings"
import type { Authenticator } from "@effectmq/security/Authenticator"
import type { ShardEngines } from "@effectmq/storage/ShardEngines"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Machine from "../Machine.js"

const whereOn = <R>(settings: Settings, load: () => Promise<Layer.Layer<never, never, R>>): Layer.Layer<never, never, R> =>
  settings["audit.enabled"] ? Layer.unwrap(Effect.suspend(() => Machine.load(load))) : Layer.empty

/** Directly above the metadata. */
export const recorder = (settings: Settings): Layer.Layer<never, never, Controller> =>
  whereOn<Controller>(settings, async () =>
    (await import("@effectmq/security/audit/AuditRecorder")).layer({ nodeId: settings["node.id"] })
  )

/** Above the authenticator that the node ends up with. */
export const logins = (settings: Settings): Layer.Layer<never, never, Authenticator> =>
  whereOn<Authenticator>(settings, async () => (await import("@effectmq/security/audit/AuditRecorder")).logins)

export const topic = (settings: Settings): Layer.Layer<never, never, Controller | Metadata | ShardEngines> =>
  whereOn<Metadata | Controller | ShardEngines>(settings, async () =>
    (await import("@effectmq/admin/audit/AuditTopic")).layer({
      retentionMs: settings["audit.retentionDays"] * 86_400_000,
      retentionBytes: settings["audit.retentionBytes"]
    })
  )
