/**
 * The routes that every node has, whichever protocols it serves.
 */
import * as Effect from "effect/Effect"
import { NumberText } from "../../json/fields.js"
import * as Schema from "effect/Schema"
import { Ban } from "../../metadata/Ban.js"
import { PasswordPolicy } from "../../metadata/PasswordPolicy.js"
import { SealedDestination } from "../../metadata/Sealing.js"
import { Topic } from "../../metadata/Topic.js"
import * as Acl from "../Acl.js"
import * as Alarms from "../Alarms.js"
import * as ApiKeys from "../ApiKeys.js"
import { AuditPage } from "../Audit.js"
import * as Authorities from "../Authorities.js"
import { Backlog } from "../Backlog.js"
import * as Bans from "../Bans.js"
import { ChangeList } from "../Changes.js"
import * as Cluster from "../Cluster.js"
import { CompatibilityStatus, RaiseLevelBody } from "../Compatibility.js"
import * as Config from "../Config.js"
import { CloseConnectionBody, ConnectionList } from "../Connections.js"
import { Diagnostics } from "../Diagnostics.js"
import { EncryptionStatus, RotationBegun } from "../Encryption.js"
import * as History from "../History.js"
import * as Logins from "../Logins.js"
import * as Messages from "../Messages.js"
import { Comparison } from "../Comparison.js"
import * as Queries from "../Queries.js"
import { ProduceBody, RecordPage } from "../Records.js"
import * as Roles from "../Roles.js"
import { administrator, anybody, operator, viewer } from "../Route.js"
import { RouteTrial, Subscribers, TryRouteBody } from "../Routing.js"
import * as Sessions from "../Sessions.js"
import * as ShardGroups from "../ShardGroups.js"
import * as SignIn from "../SignIn.js"
import * as Status from "../Status.js"
import { OpenedTopicList } from "../Storage.js"
import { TenantContents } from "../TenantContents.js"
import * as Tenants from "../Tenants.js"
import * as Topics from "../Topics.js"
import * as Users from "../Users.js"

const query = Queries.TenantQuery

const whole = NumberText.check(Schema.isInt(), Schema.isGreaterThanOrEqualTo(0))

const text = Schema.optional(Schema.String)

export const AuditQuery = Schema.Struct({
  offset: whole.pipe(Schema.withDecodingDefaultType(Effect.succeed(0))),
  limit: whole
    .check(Schema.isBetween({ minimum: 1, maximum: 10_000 }))
    .pipe(Schema.withDecodingDefaultType(Effect.succeed(1000))),
  sinceMs: Schema.optional(whole),
  untilMs: Schema.optional(whole),
  kind: text,
  /** Absent: all tenants. */
  tenant: text,
  /** A part of who did it, the client id, the address, the action, the target or the detail. */
  contains: text
})

export const coreRoutes = {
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
    scope: "cluster",
    query: Queries.ConsentQuery,
    body: Config.PutConfigBody,
    answer: Config.ConfigEntry
  }),
  "DELETE /config/:key": administrator("Unsets it; returns the value that then applies", {
    scope: "cluster",
    query: Queries.ConsentQuery,
    answer: Schema.NullOr(Config.ConfigEntry)
  }),

  "GET /tenants": viewer("Tenants and their limits", { scope: "caller", answer: Tenants.TenantList }),
  "GET /tenants/:name": viewer("One tenant", { scope: "caller", answer: Tenants.TenantSummary }),
  "GET /tenants/:name/usage": viewer("What one tenant uses, beside its limits", { scope: "caller", answer: Tenants.TenantUsage }),
  "GET /usage": viewer("What tenants use, beside their limits", { scope: "caller", answer: Tenants.TenantUsageList }),
  "PUT /tenants/:name": administrator("Creates or changes a tenant", {
    body: Tenants.PutTenantBody,
    answer: Tenants.TenantSummary
  }),
  "GET /tenants/:name/contents": administrator("What deleting the tenant would take with it", { answer: TenantContents }),
  "DELETE /tenants/:name": administrator("Deletes a tenant with all that it has", {
    scope: "cluster",
    query: Queries.ConsentQuery
  }),

  "GET /api-keys": administrator("API keys, without their tokens", { query, answer: ApiKeys.ApiKeyList }),
  "GET /api-keys/:name": administrator("One API key", { query, answer: ApiKeys.ApiKeySummary }),
  "POST /api-keys": administrator("Creates an API key, and returns its token", {
    query,
    body: ApiKeys.CreateApiKeyBody,
    answer: ApiKeys.CreatedApiKey
  }),
  "DELETE /api-keys/:name": administrator("Revokes an API key", { query }),
  "GET /authorities": viewer("The tenant's certificate authorities", { query, answer: Authorities.AuthorityList }),
  "PUT /authorities/:name": administrator("Gives a certificate authority to the tenant", {
    scope: "cluster",
    query,
    body: Authorities.PutAuthorityBody,
    answer: Authorities.AuthoritySummary
  }),
  "DELETE /authorities/:name": administrator("Withdraws it", { scope: "cluster", query }),

  "GET /users": viewer("Users, without their passwords", { query: Queries.NamesQuery, answer: Users.UserList }),
  "GET /users/:name": viewer("One user", { query, answer: Users.UserSummary }),
  "PUT /users/:name": administrator("Creates or changes a user", { query, body: Users.PutUserBody, answer: Users.UserSummary }),
  "POST /users/:name/compare": administrator("The fields that a PUT of this body would change; changes nothing", {
    query,
    body: Users.PutUserBody,
    answer: Comparison
  }),
  "DELETE /users/:name": administrator("Deletes a user", { query: Queries.ConsentQuery }),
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
  "DELETE /devices/:name/previous-secret": administrator("Ends the overlap of a device's previous secret", { query }),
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
  "POST /acl/rules": administrator("Adds a rule", { query, body: Acl.PutAclBody, answer: Acl.StoredAclRule }),
  "PUT /acl/rules/:id": administrator("Creates or replaces a rule", { query, body: Acl.PutAclBody, answer: Acl.StoredAclRule }),
  "POST /acl/rules/:id/move": administrator("Moves a rule before or after another", {
    query,
    body: Acl.MoveAclBody,
    answer: Acl.StoredAclRule
  }),
  "DELETE /acl/rules/:id": administrator("Deletes a rule", { query }),
  "PUT /acl/default": administrator("Sets the default for when no rule matches", {
    query,
    body: Acl.PutAclDefaultBody,
    answer: Acl.AclView
  }),
  "POST /acl/import": administrator("Imports Mosquitto's ACL file, and sets the default to deny", {
    query,
    body: Acl.ImportAclBody,
    answer: Acl.AclImportReport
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
  "GET /bans/match": viewer("The ban that keeps a client out", {
    query: Schema.Struct({ ...query.fields, clientId: text, user: text, address: text }),
    answer: Bans.BanMatch
  }),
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
  "GET /delayed/:id": viewer("A delayed message with its payload", { query, answer: Messages.DelayedView }),
  "DELETE /delayed/:id": operator("Cancels one", { query }),

  "GET /topics": viewer("Stored topics", { query: Queries.NamesQuery, answer: Topics.TopicList }),
  "GET /topic-details": viewer("A page of topics with sizes and rates", {
    query: Queries.TopicDetailsQuery,
    answer: Topics.TopicDetailsList
  }),
  "GET /topics/:name": viewer("One topic", { query, answer: Topic }),
  "GET /topics/:name/partitions": viewer("Offsets and size of each partition", {
    query: Queries.PartitionsQuery,
    answer: Topics.TopicPartitionList
  }),
  "GET /topics/:name/records": viewer("Stored records", { query: Queries.RecordsQuery, answer: Topics.TopicRecords }),
  "PUT /topics/:name": operator("Makes a topic", { query, body: Topics.CreateTopicBody, answer: Topic }),
  "PATCH /topics/:name": operator("Changes a topic", {
    query: Queries.ConsentQuery,
    body: Topics.ConfigureTopicBody,
    answer: Topic
  }),
  "DELETE /topics/:name": operator("Deletes a topic and its data", { query: Queries.CountedLossQuery }),

  "POST /storage/open": administrator("Recovers topics that are in an object store or HDFS but not in the cluster", {
    answer: OpenedTopicList
  }),

  "GET /encryption": viewer("Encryption progress of each node", { answer: EncryptionStatus }),
  "POST /encryption/rotate": administrator("Makes all nodes rewrite their data with new keys", { answer: RotationBegun }),

  "GET /audit/:chain": administrator("Records of the audit topic, oldest first", {
    scope: "cluster",
    query: AuditQuery,
    answer: AuditPage
  }),

  "GET /sealed": viewer("Destinations that require sealed payloads", { query, answer: Schema.Array(SealedDestination) }),
  "PUT /sealed/:target/:name": administrator("Makes a topic, filter or exchange refuse unsealed payloads", {
    query,
    answer: SealedDestination
  }),
  "DELETE /sealed/:target/:name": administrator("Accepts any payload again", { query }),

  "GET /records/:name": viewer("A page of a topic, of all partitions; needs the right to read it", {
    query: Queries.BrowseQuery,
    answer: RecordPage
  }),
  "POST /records/:name": operator("Produces a record; needs the right to write the topic", {
    query,
    body: ProduceBody
  }),

  "POST /publish": operator("Publishes an MQTT message; needs the right to publish to its topic", {
    query,
    body: Messages.PublishBody
  }),

  "POST /routing/try": viewer("Where a message would go, and what would stop it; changes nothing", {
    query,
    body: TryRouteBody,
    answer: RouteTrial
  }),
  "GET /subscribers": viewer("The MQTT subscribers that a topic matches", {
    query: Queries.SubscribersQuery,
    answer: Subscribers
  })
}
