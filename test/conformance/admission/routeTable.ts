/**
 * Every route of the three HTTP APIs. A route that is missing here fails `admission.test.ts`. If a new route reads, writes, redirects or
 * discards messages, it belongs in `waysIn.ts` and not in these lists.
 */

/** `GET|PUT /a /b` stands for four routes. */
const expand = (lines: string): ReadonlyArray<string> =>
  lines.split("\n").flatMap((line) => {
    const [methods = "", ...paths] = line.trim().split(" ")
    return methods.split("|").flatMap((method) => paths.map((path) => `${method} ${path}`))
  })

/** Routes of the admin API that need no sign-in. */
export const openRoutes = expand(`
  POST /sign-in
  GET|POST /sign-in/oidc`)

/** Routes that show each caller only what concerns that caller. */
export const callerRoutes = expand(`
  GET|DELETE /sign-in
  GET /openapi.json /events /tenants /tenants/:name /tenants/:name/usage /usage /amqp-hosts /amqp-hosts/:name /amqp-overview /amqp-shovels`)

/** Closed to a role that is limited to a tenant. Those that give access to messages are for administrators, who may grant themselves any right. */
export const clusterRoutes = expand(`
  GET /status /brokers /diagnostics /history /alarms /changes /trace /backup /audit/:chain /encryption /config /amqp-users
  GET /cluster /cluster/groups /cluster/export /cluster/nodes/:nodeId/loss
  POST /cluster/nodes /cluster/drain /cluster/balance /cluster/replicate /cluster/leader /cluster/snapshot
  DELETE /cluster/nodes/:nodeId
  GET|PUT /cluster/compatibility
  GET|PUT|DELETE /config/:key /amqp-users/:name
  PATCH /amqp-users/:name/permissions /amqp-users/:name/limits /amqp-limits
  GET /amqp-nodes /amqp-certificates /amqp-metrics /amqp-parameters
  PUT|DELETE /amqp-parameters/:name /amqp-shovels/:name
  POST /amqp-shovels/:name/restart
  GET /tenants/:name/contents
  PUT|DELETE /tenants/:name /authorities/:name /amqp/operator-policies/:name
  PUT /password-policy /connectors/:name /mirrors/:name
  POST /auth/try /connectors/:name/compare /mirrors/:name/compare /storage/open /encryption/rotate /amqp/definitions`)

/** They concern one tenant, and the role alone decides. */
export const tenantRoutes = expand(`
  GET /users /roles /acl /bans /password-policy /sealed
  GET|PUT|DELETE /users/:name /roles/:name
  POST /users/import /users/:name/compare /devices /acl/rules /acl/rules/:id/move /acl/import /acl/try /acl/try/rule /routing/try /rules/try
  PUT|DELETE /roles/:name/grants/:kind/:grantee /acl/rules/:id /bans/:kind/:value /sealed/:target/:name
  PUT /acl/default
  GET /bans/match /disconnects /sessions/:clientId/messages
  DELETE /devices/:name/previous-secret
  GET|POST /access-keys /api-keys
  GET|DELETE /api-keys/:name
  GET /authorities
  DELETE /access-keys/:id /connections/:id /amqp-connections/:id
  GET /backlog /connections /client-errors /retained /delayed /subscribers /subscriptions /slow-subscribers /sessions
  GET /topics /topics/:name /topics/:name/partitions /topics/:name/export/plan /groups /rocketmq-groups
  GET|DELETE /sessions/:clientId /groups/:group /rocketmq-groups/:group
  PUT /rocketmq-groups/:group
  POST /sessions/:clientId/kick /sessions/:clientId/clear /groups/:group/reset /rocketmq-groups/:group/reset
  POST /groups/:group/reset/preview /rocketmq-groups/:group/reset/preview
  GET /amqp/queues /amqp/queues/:name /amqp/exchanges /amqp/bindings /amqp/policies /amqp/operator-policies /amqp/routing
  GET /amqp/details/queue-range /amqp/details/queues /amqp/details/queues/:name /amqp/details/exchanges /amqp/details/exchanges/:name /amqp-connections
  GET /amqp/details/queues/:name/history /connectors/:name/history /mirrors/:name/history /topic-details /amqp-unroutable
  GET|PUT|PATCH /amqp-labels
  PUT|DELETE /amqp/policies/:name /rules/:name
  GET /connectors /connectors/:name /mirrors /mirrors/:name
  DELETE /connectors/:name /mirrors/:name
  POST /mirrors/:name/promote /mirrors/:name/failover /mirrors/:name/resume
  POST /rules/:name/pause /rules/:name/resume /connectors/:name/pause /connectors/:name/resume /connector-dead-letters/:name/resend
  GET /schemas /schemas/:subject /schemas/:subject/versions/:version /schema-bindings
  POST /schemas/:subject/versions /schemas/:subject/check /schemas/:subject/find
  DELETE /schemas/:subject /schemas/:subject/versions/:version
  PATCH /schema-config`)

/** They concern one tenant too, and also need rights to its messages. `waysIn.ts` has a way in for each of them. */
export const messageRoutes = expand(`
  GET /rules /rules/:name /schema-checks /topics/:name/export /topics/:name/records /amqp/queues/:name/messages
  GET|DELETE /retained/:topic /delayed/:id /sessions/:clientId/messages/:id
  POST /publish
  GET|POST /records/:name
  PUT|PATCH|DELETE /topics/:name
  POST /partitions/:name/trim
  PUT|DELETE /amqp/queues/:name /amqp/exchanges/:name /schema-bindings/:target/:name
  POST /amqp/bindings /amqp/bindings/delete /amqp/publish /amqp/queues/:name/get /amqp/queues/:name/purge /amqp/queues/:name/send-back`)

const withoutLeader = "/health/checks/quorum-queues-without-elected-leaders"

/** Those of RabbitMQ's HTTP API that answer a user with the tag `policymaker` who has no permissions. They show it nothing of any tenant. */
export const taggedRoutes = expand(`
  GET /overview /cluster-name /whoami /version /feature-flags /deprecated-features /deprecated-features/used /extensions
  GET /federation-links /vhosts /vhost-limits /exchanges /queues /queues/detailed /bindings /policies /operator-policies
  GET /connections /channels /consumers /connections/username/:user /health/checks/virtual-hosts
  GET ${withoutLeader}/all-vhosts ${withoutLeader}/all-vhosts/pattern/:pattern
  DELETE /connections/username/:user`)

/** Of RabbitMQ's HTTP API, below `/api`. Each is answered by calls of the admin API with the caller's token. */
export const managementRoutes = expand(`
  GET /overview /cluster-name /nodes /nodes/:name /nodes/:name/memory /aliveness-test/:vhost /healthchecks/node /whoami
  GET /health/checks/virtual-hosts /health/checks/alarms /health/checks/local-alarms /health/checks/is-in-service
  GET /health/checks/ready-to-serve-clients /health/checks/node-is-quorum-critical
  GET /health/checks/port-listener/:port /health/checks/protocol-listener/:protocol
  GET /health/checks/below-node-connection-limit /health/checks/reached-target-cluster-size
  GET /health/checks/metadata-store/initialized /health/checks/metadata-store/initialized/with-data
  GET /health/checks/certificate-expiration/:within/:unit
  GET ${withoutLeader}/all-vhosts ${withoutLeader}/all-vhosts/pattern/:pattern
  GET ${withoutLeader}/vhost/:vhost ${withoutLeader}/vhost/:vhost/pattern/:pattern
  GET /feature-flags /extensions /shovels /shovels/:vhost /federation-links /federation-links/:vhost /user-limits /user-limits/:user
  GET /version /deprecated-features /deprecated-features/used
  PUT /cluster-name /feature-flags/:name/enable
  PUT|DELETE /user-limits/:user/:name
  GET|DELETE /shovels/vhost/:vhost/:name
  DELETE /shovels/vhost/:vhost/:name/restart
  GET /global-parameters /parameters /parameters/:component /parameters/:component/:vhost
  GET|PUT|DELETE /global-parameters/:name
  GET|PUT|DELETE /parameters/:component/:vhost/:name /users/:user /permissions/:vhost/:user /topic-permissions/:vhost/:user
  GET /users /users/without-permissions /permissions /users/:user/permissions /vhosts/:vhost/permissions
  GET /topic-permissions /users/:user/topic-permissions /vhosts/:vhost/topic-permissions
  POST /users/bulk-delete
  DELETE /topic-permissions/:vhost/:user/:exchange
  GET|POST /definitions /definitions/:vhost /bindings/:vhost/e/:source/:kind/:destination
  GET /vhosts /vhost-limits /vhost-limits/:vhost /exchanges /exchanges/:vhost /queues /queues/detailed /queues/:vhost
  GET|PUT|DELETE /vhosts/:vhost /exchanges/:vhost/:name /queues/:vhost/:name /policies/:vhost/:name /operator-policies/:vhost/:name
  GET /policies /policies/:vhost /operator-policies /operator-policies/:vhost
  PUT|DELETE /vhost-limits/:vhost/:name
  GET /bindings /bindings/:vhost /queues/:vhost/:name/bindings
  GET /exchanges/:vhost/:name/bindings/source /exchanges/:vhost/:name/bindings/destination
  GET|DELETE /bindings/:vhost/e/:source/:kind/:destination/:key /connections/:name /connections/username/:user
  GET /connections /vhosts/:vhost/connections /connections/:name/channels /channels /vhosts/:vhost/channels /channels/:name
  GET /consumers /consumers/:vhost`)

/** The routes of the schema registry's REST API, which give no access to messages. */
export const registryRoutes = expand(`
  GET / /v1/metadata/version /contexts /schemas /schemas/types /schemas/guids/* /subjects /subjects/*/metadata
  GET /schemas/ids/* /schemas/ids/*/schema /schemas/ids/*/subjects /schemas/ids/*/versions
  POST|DELETE /subjects/*
  GET|POST /subjects/*/versions
  GET|DELETE /subjects/*/versions/*
  GET /subjects/*/versions/*/schema /subjects/*/versions/*/referencedby
  POST /compatibility/subjects/*/versions /compatibility/subjects/*/versions/*
  GET|PUT|DELETE /config /config/* /mode/*
  GET|PUT /mode`)
