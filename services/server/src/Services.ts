/**
 * The three roles as separate services. Each is `Server.layer` with one role, whatever `node.roles` says, and has an admin API.
 */
import * as ServerSettings from "@effectmq/admin/ServerSettings"
import type { Resolved } from "@effectmq/schemas/config/Settings"
import type { NodeRole } from "@effectmq/schemas/metadata/Node"
import * as Layer from "effect/Layer"
import * as Server from "./Server.js"
import type { ServerError, ServerServices } from "./ServerTypes.js"

const withRole = (role: NodeRole, resolved: Resolved) =>
  ServerSettings.make({ ...resolved, settings: { ...resolved.settings, "node.roles": [role] } })

/** Keeps the metadata, and places shard groups when it leads. */
export const meta = (resolved: Resolved): Layer.Layer<ServerServices, ServerError> =>
  Server.layer<never>(withRole("meta", resolved), Layer.empty, [])

/** Stores replicas. To add an engine of your own, provide `Storage.ExtraEngines` to this Layer. */
export const journal = (resolved: Resolved, replaced?: Server.Replaced): Layer.Layer<ServerServices, ServerError> =>
  Server.layer<never>(withRole("journal", resolved), replaced, [])

/** Serves clients, and stores nothing. */
export const broker = (
  resolved: Resolved,
  replaced?: Server.Replaced,
  protocols?: ReadonlyArray<Server.ServerProtocol>
): Layer.Layer<ServerServices, ServerError> => Server.layer(withRole("broker", resolved), replaced, protocols)
