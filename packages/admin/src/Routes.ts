/**
 * The admin API at a glance, less what protocols add: what each route is for, who may use it, and the schemas that check what comes and describe what goes.
 *
 * The roles hold on the server by this table, and `openapi.json` is made of it. A route that does not stand here is for administrators.
 */
import * as ShardGroups from "@effectmq/schemas/admin/ShardGroups"
import * as Acl from "@effectmq/schemas/admin/Acl"
import * as Alarms from "@effectmq/schemas/admin/Alarms"
import { Backlog } from "@effectmq/schemas/admin/Backlog"
import * as Bans from "@effectmq/schemas/admin/Bans"
import { ChangeList } from "@effectmq/schemas/admin/Changes"
import * as Cluster from "@effectmq/schemas/admin/Cluster"
import { CompatibilityStatus, RaiseLevelBody } from "@effectmq/schemas/admin/Compatibility"
import * as Config from "@effectmq/schemas/admin/Config"
import { CloseConnectionBody, ConnectionList } from "@effectmq/schemas/admin/Connections"
import { Diagnostics } from "@effectmq/schemas/admin/Diagnostics"
import * as History from "@effectmq/schemas/admin/History"
import * as Logins from "@effectmq/schemas/admin/Logins"
import * as Messages from "@effectmq/schemas/admin/Messages"
import * as Roles from "@effectmq/schemas/admin/Roles"
import * as Sessions from "@effectmq/schemas/admin/Sessions"
import * as SignIn from "@effectmq/schemas/admin/SignIn"
import * as Status from "@effectmq/schemas/admin/Status"
import { OpenedTopicList } from "@effectmq/schemas/admin/Storage"
import * as Tenants from "@effectmq/schemas/admin/Tenants"
import * as Topics from "@effectmq/schemas/admin/Topics"
import * as Users from "@effectmq/schemas/admin/Users"
import { AclRule } from "@effectmq/schemas/metadata/AclRule"
import type { ManagementTag } from "@effectmq/schemas/metadata/AmqpLabels"
import { Ban } from "@effectmq/schemas/metadata/Ban"
import { PasswordPolicy } from "@effectmq/schemas/metadata/PasswordPolicy"
import { Topic } from "@effectmq/schemas/metadata/Topic"
import type { AdminRole } from "@effectmq/schemas/metadata/User"
import * as Schema from "effect/Schema"
import * as SchemaAST from "effect/SchemaAST"
import * as Queries from "./http/Queries.js"

export interface RouteWords {
  readonly about: string
  /** Who may use it, at least. `anybody`: also who has not signed in. */
  readonly role: AdminRole | "anybody"
  /**
   * Whether a role that is limited to one tenant opens it. `tenant`: if the query names that tenant. `caller`: yes, because the route shows each
   * caller only its own. `cluster`: no. Absent: `tenant` if the query has that parameter, else `cluster`.
   */
  readonly scope?: "tenant" | "caller" | "cluster"
  /** Also opens it to users without a role who have this tag or a higher one. The route must check their permissions itself. */
  readonly tag?: ManagementTag
  readonly query?: Schema.Schema.Any
  readonly body?: Schema.Schema.Any
  /** Absent: there is nothing to say. */
  readonly answer?: Schema.Schema.Any
  /** Where the answer is no JSON. */
  readonly contentType?: string
}

/** The route's `scope`, or the default for its query. */
export const scopeOf = ({ query, scope }: Partial<RouteWords>): NonNullable<RouteWords["scope"]> => {
  if (scope !== undefined) return scope
  const parameters = query === undefined ? [] : SchemaAST.getPropertySignatures(SchemaAST.typeAST(query.ast))
  return parameters.some(({ name }) => name === "tenant") ? "tenant" : "cluster"
}

/** By method and path below `/api/v1`. */
export type Routes = Readonly<Record<string, RouteWords>>

type More = Omit<RouteWords, "about" | "role">

const by =
  (role: RouteWords["role"]) =>
  (about: string, more: More = {}): RouteWords => ({ about, role, ...more })

const anybody = by("anybody")
export const viewer = by("viewer")
export const operator = by("operator")
export const administrator = by("administrator")

/** What most routes take: the tenant that they are about. */
const query = Queries.TenantQuery

export const routes: Routes = {
  "POST /sign-in": anybody("Signs in; returns a bearer token", { body: SignIn.SignInBody, answer: SignIn.SignedIn }),
  "GET /sign-in": viewer("The caller and their rights", { scope: "caller", tag: "management", answer: SignIn.Caller }),
  "DELETE /sign-in": viewer("Signs out and invalidates the token", { scope: "caller" }),
  "GET /sign-in/oidc": anybody("Whether people can sign in at an identity provider", { answer: SignIn.SignOnOffer }),
  "POST /sign-in/oidc": anybody("Begins such a sign-in", { body: SignIn.BeginSignOnBody, answer: SignIn.SignOnBegun }),
  "GET /openapi.json": viewer("This description", { scope: "caller", answer: Schema.Unknown }),

  "GET /events": viewer("Responses of other paths as server-sent events, sent again on each change", {
    scope: "caller",
    query: Queries.EventsQuery,
    contentType: "text/event-stream"
  }),

  "GET /trace": administrator("The packets of one client, live, as JSON Lines", {
    query: Queries.TraceQuery,
    contentType: "application/x-ndjson"
  }),

  "GET /status": viewer("The node: phase, listeners, memory, all meters", { answer: Status.Status }),
  "GET /brokers": viewer("Each reachable broker, with its alarms", { answer: Schema.Array(Status.BrokerSummary) }),
  "GET /diagnostics": viewer("Limits, disk, clock, certificates and last backup of each node", { answer: Diagnostics }),
  "GET /history": viewer("Metrics of the last half hour", { answer: History.History }),
  "GET /alarms": viewer("Active and resolved alarms", { answer: Alarms.AlarmList }),
  "GET /changes": viewer("Recent changes, and who made them", { query: Queries.ChangesQuery, answer: ChangeList }),
  "GET /backlog": viewer("The largest backlogs", { query: Queries.BacklogQuery, answer: Backlog }),
  "GET /cluster": viewer("The nodes of the cluster", { answer: Cluster.ClusterStatus }),
  "POST /cluster/nodes": administrator("Adds a node", { body: Cluster.AddNodeBody }),
  "DELETE /cluster/nodes/:nodeId": administrator("Removes a node, after moving the data of a running one", {
    scope: "cluster",
    query: Queries.RemovalQuery
  }),
  "GET /cluster/nodes/:nodeId/loss": viewer("What the removal of a node would lose", { answer: ShardGroups.RemovalLoss }),
  "GET /cluster/groups": viewer("The shard groups, with the lag of their replicas", {
    answer: Schema.Array(ShardGroups.GroupStatus)
  }),
  "POST /cluster/drain": administrator("Moves all shard groups away from a node", {
    body: ShardGroups.DrainBody,
    answer: ShardGroups.GroupMoves
  }),
  "POST /cluster/balance": administrator("Spreads shard groups and MQTT connections evenly", {
    body: ShardGroups.BalanceBody,
    answer: ShardGroups.GroupMoves
  }),
  "POST /cluster/replicate": administrator("Sets the replicas of all shard groups", {
    body: ShardGroups.ReplicateBody,
    answer: ShardGroups.GroupMoves
  }),
  "GET /cluster/compatibility": viewer("The compatibility level, and what raising it would change", {
    answer: CompatibilityStatus
  }),
  "PUT /cluster/compatibility": administrator("Raises the compatibility level", {
    body: RaiseLevelBody,
    answer: CompatibilityStatus
  }),
  "POST /cluster/leader": administrator("Transfers leadership", { body: Cluster.TransferBody }),
  "POST /cluster/snapshot": administrator("Writes a snapshot of the metadata on this node", { answer: Cluster.SnapshotTaken }),
  "GET /cluster/export": administrator("The metadata as a file", { contentType: "application/octet-stream" }),
  "GET /backup": administrator("The whole node as a tar archive", {
    query: Queries.BackupQuery,
    contentType: "application/x-tar"
  }),
  "GET /config": viewer("Every key with its value and where it came from", { answer: Config.ConfigList }),
  "GET /config/:key": viewer("One key", { answer: Config.ConfigEntry }),
  "PUT /config/:key": administrator("Sets a dynamic key for the whole cluster", {
    body: Config.PutConfigBody,
    answer: Config.ConfigEntry
  }),
  "DELETE /config/:key": administrator("Unsets it; returns the value that then applies", {
    answer: Schema.NullOr(Config.ConfigEntry)
  }),

  "GET /tenants": viewer("Tenants and their limits", { scope: "caller", answer: Tenants.TenantList }),
  "GET /tenants/:name": viewer("One tenant", { scope: "caller", answer: Tenants.TenantSummary }),
  "PUT /tenants/:name": administrator("Creates or changes a tenant", {
    body: Tenants.PutTenantBody,
    answer: Tenants.TenantSummary
  }),
  "DELETE /tenants/:name": administrator("Deletes a tenant without users and topics"),

  "GET /users": viewer("Users, without their passwords", { query: Queries.NamesQuery, answer: Users.UserList }),
  "GET /users/:name": viewer("One user", { query, answer: Users.UserSummary }),
  "PUT /users/:name": administrator("Creates or changes a user", { query, body: Users.PutUserBody, answer: Users.UserSummary }),
  "DELETE /users/:name": administrator("Deletes a user", { query }),
  "POST /users/import": administrator("Imports users from Mosquitto", {
    query,
    body: Users.ImportUsersBody,
    answer: Users.UserImportReport
  }),
  "POST /devices": administrator("Adds users with generated secrets", {
    query,
    body: Users.AddDevicesBody,
    answer: Users.DeviceReport
  }),
  "GET /password-policy": viewer("How the tenant's passwords are hashed", { query, answer: PasswordPolicy }),
  "PUT /password-policy": administrator("Sets that", { scope: "cluster", query, body: PasswordPolicy, answer: PasswordPolicy }),
  "POST /auth/try": administrator("Explains a login step by step", {
    scope: "cluster",
    query,
    body: Logins.TryLoginBody,
    answer: Logins.LoginTrial
  }),
  "GET /roles": viewer("Roles", { query, answer: Roles.RoleList }),
  "GET /roles/:name": viewer("One role with all its grants", { query, answer: Roles.RoleSummary }),
  "PUT /roles/:name": administrator("Creates or changes a role", { query, body: Roles.PutRoleBody, answer: Roles.RoleSummary }),
  "DELETE /roles/:name": administrator("Deletes a role without rules, and its grants", { query }),
  "PUT /roles/:name/grants/:kind/:grantee": administrator("Grants it to a user or group", { query, body: Roles.PutGrantBody }),
  "DELETE /roles/:name/grants/:kind/:grantee": administrator("Revokes it", { query }),
  "GET /acl": viewer("The rules in their order, and the default", { query, answer: Acl.AclView }),
  "POST /acl/rules": administrator("Adds a rule", { query, body: Acl.PutAclBody, answer: AclRule }),
  "PUT /acl/rules/:id": administrator("Creates or replaces a rule", { query, body: Acl.PutAclBody, answer: AclRule }),
  "DELETE /acl/rules/:id": administrator("Deletes a rule", { query }),
  "PUT /acl/default": administrator("Sets the default for when no rule matches", {
    query,
    body: Acl.PutAclDefaultBody,
    answer: Acl.AclView
  }),
  "POST /acl/try": viewer("Checks an action against the rules; changes nothing", {
    query,
    body: Acl.TryAclBody,
    answer: Acl.AclVerdict
  }),
  "POST /acl/try/rule": viewer("Clients that a rule would affect; changes nothing", {
    query,
    body: Acl.TryRuleBody,
    answer: Acl.ShutOut
  }),
  "GET /bans": viewer("Active bans", { query, answer: Bans.BanList }),
  "PUT /bans/:kind/:value": operator("Bans a user, clientId, address or pattern", { query, body: Bans.PutBanBody, answer: Ban }),
  "DELETE /bans/:kind/:value": operator("Lifts a ban", { query }),

  "GET /connections": viewer("Connected clients, other than those of MQTT", {
    query: Queries.ConnectionsQuery,
    answer: ConnectionList
  }),
  "DELETE /connections/:id": operator("Closes a connection", { query, body: CloseConnectionBody }),
  "GET /client-errors": viewer("Recent client errors", {
    query: Queries.ClientErrorsQuery,
    answer: Sessions.ClientErrorList
  }),
  "GET /retained": viewer("Retained messages", { query: Queries.RetainedQuery, answer: Messages.RetainedList }),
  "GET /retained/:topic": viewer("A retained message with its payload", { query, answer: Messages.RetainedView }),
  "DELETE /retained/:topic": operator("Deletes a retained message", { query }),
  "GET /delayed": viewer("Delayed messages", { query: Queries.DelayedQuery, answer: Messages.DelayedList }),
  "GET /delayed/:id": viewer("A retained message with its payload", { query, answer: Messages.DelayedView }),
  "DELETE /delayed/:id": operator("Cancels one", { query }),

  "GET /topics": viewer("Stored topics", { query: Queries.NamesQuery, answer: Topics.TopicList }),
  "GET /topic-details": viewer("A page of topics with sizes and rates", {
    query: Queries.TopicDetailsQuery,
    answer: Topics.TopicDetailsList
  }),
  "GET /topics/:name": viewer("One topic", { query, answer: Topic }),
  "GET /topics/:name/partitions": viewer("Offsets and size of each partition", { query, answer: Topics.TopicPartitionList }),
  "GET /topics/:name/records": viewer("Stored records", { query: Queries.RecordsQuery, answer: Topics.TopicRecords }),
  "PUT /topics/:name": operator("Makes a topic", { query, body: Topics.CreateTopicBody, answer: Topic }),
  "PATCH /topics/:name": operator("Changes a topic", { query, body: Topics.ConfigureTopicBody, answer: Topic }),
  "DELETE /topics/:name": operator("Deletes a topic and its data", { query }),

  "POST /storage/open": administrator("Recovers topics that are in an object store or HDFS but not in the cluster", {
    answer: OpenedTopicList
  })
}
