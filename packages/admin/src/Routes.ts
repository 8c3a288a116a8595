/**
 * The whole admin API at a glance: what each route is for, who may use it, and the schemas that check what comes and describe what goes.
 *
 * The roles hold on the server by this table, and `openapi.json` is made of it. A route that does not stand here is for administrators.
 */
import * as ShardGroups from "@effectmq/schemas/admin/ShardGroups"
import * as Acl from "@effectmq/schemas/admin/Acl"
import * as Alarms from "@effectmq/schemas/admin/Alarms"
import * as Amqp from "@effectmq/schemas/admin/Amqp"
import { Backlog } from "@effectmq/schemas/admin/Backlog"
import * as Bans from "@effectmq/schemas/admin/Bans"
import { ChangeList } from "@effectmq/schemas/admin/Changes"
import * as Cluster from "@effectmq/schemas/admin/Cluster"
import * as Config from "@effectmq/schemas/admin/Config"
import { ConnectionList } from "@effectmq/schemas/admin/Connections"
import * as Groups from "@effectmq/schemas/admin/Groups"
import * as History from "@effectmq/schemas/admin/History"
import * as Messages from "@effectmq/schemas/admin/Messages"
import { RabbitDefinitions } from "@effectmq/schemas/admin/RabbitDefinitions"
import * as Sessions from "@effectmq/schemas/admin/Sessions"
import * as SignIn from "@effectmq/schemas/admin/SignIn"
import * as SlowSubscribers from "@effectmq/schemas/admin/SlowSubscribers"
import * as Status from "@effectmq/schemas/admin/Status"
import { OpenedTopicList } from "@effectmq/schemas/admin/Storage"
import * as Tenants from "@effectmq/schemas/admin/Tenants"
import * as Topics from "@effectmq/schemas/admin/Topics"
import * as Users from "@effectmq/schemas/admin/Users"
import { AclRule } from "@effectmq/schemas/metadata/AclRule"
import { Ban } from "@effectmq/schemas/metadata/Ban"
import { Topic } from "@effectmq/schemas/metadata/Topic"
import type { AdminRole } from "@effectmq/schemas/metadata/User"
import * as Schema from "effect/Schema"
import * as Queries from "./Queries.js"

export interface RouteWords {
  readonly about: string
  /** Who may use it, at least. `anybody`: also who has not signed in. */
  readonly role: AdminRole | "anybody"
  readonly query?: Schema.Schema.Any
  readonly body?: Schema.Schema.Any
  /** Absent: there is nothing to say. */
  readonly answer?: Schema.Schema.Any
  /** Where the answer is no JSON. */
  readonly contentType?: string
}

type More = Omit<RouteWords, "about" | "role">

const by =
  (role: RouteWords["role"]) =>
  (about: string, more: More = {}): RouteWords => ({ about, role, ...more })

const anybody = by("anybody")
const viewer = by("viewer")
const operator = by("operator")
const administrator = by("administrator")

/** What most routes take: the tenant that they are about. */
const query = Queries.TenantQuery

/** By method and path below `/api/v1`. */
export const routes: Readonly<Record<string, RouteWords>> = {
  "POST /sign-in": anybody("Signs somebody in; answers a bearer token", { body: SignIn.SignInBody, answer: SignIn.SignedIn }),
  "GET /sign-in": viewer("Who asks, and what they may do", { answer: SignIn.Caller }),
  "DELETE /sign-in": viewer("Signs out: the token that is brought ends"),
  "GET /openapi.json": viewer("This description", { answer: Schema.Unknown }),

  "GET /events": viewer("Answers of other paths as server-sent events, again whenever they have changed", {
    query: Queries.EventsQuery,
    contentType: "text/event-stream"
  }),

  "GET /status": viewer("The node: phase, listeners, memory, all meters", { answer: Status.Status }),
  "GET /history": viewer("Figures of the last half hour", { answer: History.History }),
  "GET /alarms": viewer("Alarms that hold, and those that held", { answer: Alarms.AlarmList }),
  "GET /changes": viewer("What was changed of late, and by whom", { query: Queries.ChangesQuery, answer: ChangeList }),
  "GET /backlog": viewer("Where most messages wait", { query: Queries.BacklogQuery, answer: Backlog }),
  "GET /cluster": viewer("The nodes of the cluster", { answer: Cluster.ClusterStatus }),
  "POST /cluster/nodes": administrator("Takes a node in", { body: Cluster.AddNodeBody }),
  "DELETE /cluster/nodes/:nodeId": administrator("Takes a node out"),
  "GET /cluster/nodes/:nodeId/loss": viewer("What the removal of a node would lose", { answer: ShardGroups.RemovalLoss }),
  "GET /cluster/groups": viewer("The shard groups, with the lag of their replicas", {
    answer: Schema.Array(ShardGroups.GroupStatus)
  }),
  "POST /cluster/drain": administrator("Moves all shard groups away from a node", {
    body: ShardGroups.DrainBody,
    answer: ShardGroups.GroupMoves
  }),
  "POST /cluster/balance": administrator("Spreads shard groups evenly", {
    body: ShardGroups.BalanceBody,
    answer: ShardGroups.GroupMoves
  }),
  "POST /cluster/replicate": administrator("Sets the replicas of all shard groups", {
    body: ShardGroups.ReplicateBody,
    answer: ShardGroups.GroupMoves
  }),
  "POST /cluster/leader": administrator("Lets another node lead", { body: Cluster.TransferBody }),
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
  "DELETE /config/:key": administrator("Unsets it; answers what holds instead", { answer: Schema.NullOr(Config.ConfigEntry) }),

  "GET /tenants": viewer("Tenants and their limits", { answer: Tenants.TenantList }),
  "GET /tenants/:name": viewer("One tenant", { answer: Tenants.TenantSummary }),
  "PUT /tenants/:name": administrator("Makes or changes a tenant", {
    body: Tenants.PutTenantBody,
    answer: Tenants.TenantSummary
  }),
  "DELETE /tenants/:name": administrator("Deletes a tenant without users and topics"),

  "GET /users": viewer("Users, without their passwords", { query: Queries.NamesQuery, answer: Users.UserList }),
  "GET /users/:name": viewer("One user", { query, answer: Users.UserSummary }),
  "PUT /users/:name": administrator("Makes or changes a user", { query, body: Users.PutUserBody, answer: Users.UserSummary }),
  "DELETE /users/:name": administrator("Deletes a user", { query }),
  "POST /users/import": administrator("Takes users over from Mosquitto", {
    query,
    body: Users.ImportUsersBody,
    answer: Users.UserImportReport
  }),
  "GET /acl": viewer("The rules in their order, and the default", { query, answer: Acl.AclView }),
  "POST /acl/rules": administrator("Adds a rule", { query, body: Acl.PutAclBody, answer: AclRule }),
  "PUT /acl/rules/:id": administrator("Puts a rule in the place of another", { query, body: Acl.PutAclBody, answer: AclRule }),
  "DELETE /acl/rules/:id": administrator("Deletes a rule", { query }),
  "PUT /acl/default": administrator("What holds where no rule applies", {
    query,
    body: Acl.PutAclDefaultBody,
    answer: Acl.AclView
  }),
  "POST /acl/try": viewer("May somebody do something; changes nothing", { query, body: Acl.TryAclBody, answer: Acl.AclVerdict }),
  "POST /acl/try/rule": viewer("Whom a rule would shut out; changes nothing", {
    query,
    body: Acl.TryRuleBody,
    answer: Acl.ShutOut
  }),
  "GET /bans": viewer("Who may not connect", { query, answer: Bans.BanList }),
  "PUT /bans/:kind/:value": operator("Bans a user, clientId, address or pattern", { query, body: Bans.PutBanBody, answer: Ban }),
  "DELETE /bans/:kind/:value": operator("Takes a ban away", { query }),

  "GET /connections": viewer("Kafka and AMQP clients that are connected", {
    query: Queries.ConnectionsQuery,
    answer: ConnectionList
  }),
  "DELETE /connections/:id": operator("Ends such a connection", { query }),
  "GET /sessions": viewer("MQTT sessions, connected or not", { query: Queries.SessionsQuery, answer: Sessions.SessionList }),
  "GET /sessions/:clientId": viewer("One session with all that is on its way", { query, answer: Sessions.SessionView }),
  "POST /sessions/:clientId/kick": operator("Ends the connection, keeps the session", { query }),
  "POST /sessions/:clientId/clear": operator("Drops what waits for the client", { query, answer: Sessions.SessionCleared }),
  "DELETE /sessions/:clientId": operator("Ends connection and session", { query }),
  "GET /subscriptions": viewer("Subscriptions of MQTT sessions", {
    query: Queries.SubscriptionsQuery,
    answer: Sessions.SubscriptionList
  }),
  "GET /slow-subscribers": viewer("Who is slow to take messages", { query, answer: SlowSubscribers.SlowSubscriberList }),
  "GET /client-errors": viewer("What went wrong for clients of late", {
    query: Queries.ClientErrorsQuery,
    answer: Sessions.ClientErrorList
  }),
  "GET /retained": viewer("Retained messages", { query: Queries.RetainedQuery, answer: Messages.RetainedList }),
  "GET /retained/:topic": viewer("One with its payload", { query, answer: Messages.RetainedView }),
  "DELETE /retained/:topic": operator("Forgets a retained message", { query }),
  "GET /delayed": viewer("Messages that are published later", { query: Queries.DelayedQuery, answer: Messages.DelayedList }),
  "GET /delayed/:id": viewer("One with its payload", { query, answer: Messages.DelayedView }),
  "DELETE /delayed/:id": operator("Cancels one", { query }),

  "GET /topics": viewer("Stored topics", { query: Queries.NamesQuery, answer: Topics.TopicList }),
  "GET /topics/:name": viewer("One topic", { query, answer: Topic }),
  "GET /topics/:name/partitions": viewer("Offsets and bytes of each", { query, answer: Topics.TopicPartitionList }),
  "GET /topics/:name/records": viewer("What is stored", { query: Queries.RecordsQuery, answer: Topics.TopicRecords }),
  "PUT /topics/:name": operator("Makes a topic", { query, body: Topics.CreateTopicBody, answer: Topic }),
  "PATCH /topics/:name": operator("Changes a topic", { query, body: Topics.ConfigureTopicBody, answer: Topic }),
  "DELETE /topics/:name": operator("Deletes a topic and what is stored in it", { query }),

  "POST /storage/open": administrator("Makes the topics that an object store or HDFS has and the cluster lacks", {
    answer: OpenedTopicList
  }),

  "GET /groups": viewer("Consumer groups with their lag", { query: Queries.NamesQuery, answer: Groups.GroupList }),
  "GET /groups/:group": viewer("One group: members, and where it is", { query, answer: Groups.GroupView }),
  "POST /groups/:group/reset": operator("Where a group goes on that nobody is in", { query, body: Groups.ResetGroupBody }),
  "DELETE /groups/:group": operator("Deletes a group that nobody is in", { query }),

  "GET /amqp/queues": viewer("Queues of AMQP clients", { query: Queries.NamesQuery, answer: Amqp.AmqpQueueList }),
  "GET /amqp/queues/:name": viewer("One queue", { query, answer: Amqp.AmqpQueueSummary }),
  "PUT /amqp/queues/:name": operator("Makes a queue", {
    query,
    body: Amqp.PutAmqpQueueBody,
    answer: Amqp.AmqpQueueSummary
  }),
  "DELETE /amqp/queues/:name": operator("Deletes a queue; answers how many messages", { query, answer: Amqp.AmqpCount }),
  "POST /amqp/queues/:name/purge": operator("Drops what waits in it", { query, answer: Amqp.AmqpCount }),
  "GET /amqp/exchanges": viewer("Exchanges", { query: Queries.NamesQuery, answer: Amqp.AmqpExchangeList }),
  "PUT /amqp/exchanges/:name": operator("Makes an exchange", {
    query,
    body: Amqp.PutAmqpExchangeBody,
    answer: Amqp.AmqpExchangeSummary
  }),
  "DELETE /amqp/exchanges/:name": operator("Deletes an exchange", { query }),
  "GET /amqp/bindings": viewer("Bindings", { query: Queries.BindingsQuery, answer: Amqp.AmqpBindingList }),
  "POST /amqp/bindings": operator("Binds", { query, body: Amqp.AmqpBindingBody, answer: Amqp.AmqpBindingBody }),
  "POST /amqp/bindings/delete": operator("Unbinds", { query, body: Amqp.AmqpBindingBody }),
  "GET /amqp/policies": viewer("Policies", { query, answer: Amqp.AmqpPolicyList }),
  "PUT /amqp/policies/:name": operator("Makes or changes a policy", {
    query,
    body: Amqp.PutAmqpPolicyBody,
    answer: Amqp.AmqpPolicySummary
  }),
  "DELETE /amqp/policies/:name": operator("Deletes a policy", { query }),
  "GET /amqp/operator-policies": viewer("Policies that cap the others", { query, answer: Amqp.AmqpPolicyList }),
  "PUT /amqp/operator-policies/:name": administrator("Makes or changes such a policy", {
    query,
    body: Amqp.PutAmqpPolicyBody,
    answer: Amqp.AmqpPolicySummary
  }),
  "DELETE /amqp/operator-policies/:name": administrator("Deletes such a policy", { query }),
  "POST /amqp/definitions": administrator("Imports a definitions file of RabbitMQ", {
    query,
    body: RabbitDefinitions,
    answer: Amqp.AmqpImportReport
  })
}
