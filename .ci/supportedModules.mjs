/**
 * The modules that the package `effectmq` exports, by page of the API reference. A module is `[import path, purpose, exports]`.
 * Without `exports`, all its exports are supported. With it, the exports that match are, together with the option types that they name.
 */
const layers = /^(layer|started$)/
const registration = /^registration$/

export const pages = [
  {
    file: "client.md",
    title: "Client libraries",
    guide: "[The typed client](../../how-to/client.md)",
    modules: [
      ["client/Client", "The typed client, which opens topics, work queues and endpoints."],
      ["client/ClientOptions", "Addresses, credentials and timeouts of the client."],
      ["client/Topic", "Publishing to a topic, and subscribing to it."],
      ["client/WorkQueue", "Offering jobs, and processing them with retries."],
      ["client/Endpoint", "Request and reply."],
      ["client/ClientError", "The errors of the client."],
      ["server/LocalClient", "The typed client, connected to a broker in the same process."],
      ["registry/TypedTopic", "A typed topic for code that runs inside the broker."],
      ["seal/Seal", "End-to-end encryption of payloads."]
    ]
  },
  {
    file: "server.md",
    title: "Running a broker",
    guide: "[Composing your own broker](../../composing.md)",
    modules: [
      ["server/Broker", "A broker inside any program, with promises. Import it as `effectmq/broker`."],
      ["server/BrokerTypes", "The options and members of that broker. `effectmq/broker` exports these types too."],
      ["server/LocalMessages", "Publishes and subscribes inside a composition."],
      ["server/Presets", "Ready-made compositions."],
      ["server/Server", "The whole server as a Layer."],
      ["server/Services", "The server with a single node role."],
      ["server/Main", "Runs the server as the main program of a process.", /^run$/],
      ["server/ConfigFile", "Reads settings from a file, the environment and flags.", /^load$/],
      ["admin/ServerSettings", "Prepares resolved settings for `Server.layer`.", /^make$/],
      ["server/ServerSettings", "Another path to `effectmq/admin/ServerSettings`."],
      ["schemas/config/Settings", "Resolves and validates settings.", /^(resolve|Sources)$/],
      ["schemas/Version", "The version of this release.", /^version$/],
      ["mqtt/MqttProtocol", "Adds MQTT to a preset.", registration],
      ["kafka/KafkaProtocol", "Adds Kafka to a preset.", registration],
      ["amqp/AmqpProtocol", "Adds AMQP 0.9.1 and 1.0 to a preset.", registration],
      ["rocketmq/RocketMqProtocol", "Adds RocketMQ to a preset.", registration]
    ]
  },
  {
    file: "testing.md",
    title: "Testing and simulation",
    guide: "[Testing on a simulated cluster](../../tutorials/simulation.md)",
    modules: [
      ["server/Testing", "The test broker for any test runner. `effectmq/testing` is a shorter path to this module."],
      ["server/TestBroker", "The test broker as a Layer."],
      ["server/TestBrokerService", "The options and members of the test broker."],
      ["testing/Application", "Describes your processes, invariants and goals."],
      ["testing/ApplicationCheck", "Runs an application through many scenarios, and shrinks a failure."],
      ["testing/ClusterSimulation", "Runs one scenario."],
      ["testing/Scenario", "Clusters and the faults of their nodes."],
      ["testing/ProcessFault", "The faults of your processes."],
      ["testing/Timeline", "Renders a run as an HTML page."],
      [
        "testing/Preload",
        "Makes libraries follow the seed if it is loaded before them. It has no exports. Jest needs it in `setupFiles`."
      ],
      ["testing/SimulatedMachine", "The type of a simulated node.", /^Composition$/],
      ["server/Machine", "The service through which a simulation replaces a node's disk and network."],
      ["testing/EngineSuite", "The contract of a storage engine, as a test suite."]
    ]
  },
  {
    file: "extensions.md",
    title: "Extension points",
    guide: "[Composing your own broker](../../composing.md)",
    modules: [
      ["messaging/Interceptor", "Inspects, changes, diverts or refuses messages."],
      ["security/Authenticator", "Authenticates clients."],
      ["security/Authorizer", "Decides what a client may do."],
      ["security/TopicFilter", "Compares topics and filters for such a decision."],
      ["security/Bans", "Refuses banned users, client ids and addresses."],
      ["metrics/Meters", "Adds your own metrics to those of the broker."],
      ["admin/Protocol", "Registers a protocol of your own.", /^define$/],
      ["admin/http/handle", "Serves an admin route of such a protocol.", /^handle$/],
      ["storage/ShardEngine", "The interface of a storage engine."],
      ["storage/wrapEngine", "Derives an engine from another."],
      ["storage/Shard", "The interface of one append-only log in an engine."],
      ["storage/StorageError", "The error of an engine."],
      ["storage/DecompressBatch", "Decompresses a record batch."],
      ["storage/KeyPatterns", "Applies the key filter of a read to a batch."],
      ["schemas/ShardId", "The identity of a shard."],
      ["schemas/record/Headers", "Builds and reads the headers of a record."],
      ["schemas/record/RecordBatch", "Reads and changes the header of a record batch."],
      ["schemas/record/RecordCursor", "Iterates over the records of a batch."]
    ]
  },
  {
    file: "parts.md",
    title: "Layers for wiring by hand",
    guide: "[Wiring by hand](../../composing.md#wiring-by-hand)",
    modules: [
      ["mqtt/MqttServer", "Serves MQTT."],
      ["mqtt/SessionStore", "Stores MQTT sessions."],
      ["kafka/KafkaServer", "Serves Kafka."],
      ["amqp/AmqpServer", "Serves AMQP."],
      ["amqp/MetadataDefinitions", "Stores AMQP's exchanges, queues and bindings in the metadata."],
      ["amqp/Queues", "Stores the messages of queues."],
      ["admin/AdminApi", "Serves the admin API."],
      ["admin/AdminServer", "Listens for the admin API, health checks and metrics."],
      ["admin/NodeState", "Holds the listeners and the readiness of a node."],
      ["admin/Protocols", "Starts a list of protocols."],
      ["messaging/Messaging", "Routes messages for all protocols."],
      ["metadata/MetadataStore", "Holds the cluster's metadata."],
      ["raft/SqliteRaftStore", "Stores the metadata on disk."],
      [
        "cluster/ShardLifecycle",
        "Applies retention to idle partitions, removes deleted topics and moves topics between engines."
      ],
      ["cluster/MovingGroups", "Replicates and moves shard groups."],
      ["network/Network", "Listens on sockets."],
      ["network/MemoryNetwork", "Replaces sockets in tests."],
      ["network/ConnectionLimits", "Limits connections."],
      ["metrics/PrometheusMeters", "Collects metrics."],
      ["metrics/OpenTelemetry", "Gives the broker's spans to your OpenTelemetry SDK."],
      ["metrics/Alarms", "Tracks alarms."],
      ["security/UsersAuthenticator", "Authenticates the users in the metadata."],
      ["security/PasswordHash", "Hashes passwords."],
      ["security/AuthenticatorChain", "Tries several login providers in turn."],
      ["security/TokenProvider", "Accepts OAuth 2.0 tokens."],
      ["security/LdapProvider", "Accepts the users of an LDAP directory."],
      ["security/AclAuthorizer", "Applies ACL rules and access roles."],
      ["security/FlappingDetector", "Bans clients that reconnect too often."],
      ["security/Tenancy", "Selects the tenant by the user name."],
      ["security/TenantQuotas", "Enforces the quotas of tenants."],
      ["security/AuditLog", "Logs refusals and changes."],
      ["security/RecentErrors", "Keeps the recent errors of each client."],
      ["security/RecentChanges", "Keeps the recent administrative changes."],
      ["security/OptionalParts", "Provides empty versions of all optional parts."],
      ["storage/ShardEngines", "The set of storage engines of a node."],
      ["storage/FileEngine", "The engine `file`."],
      ["storage/EncryptedEngine", "Encrypts the data of another engine."],
      ["storage/DiskKeyring", "Stores data keys on disk."],
      ["storage/FileMasterKey", "Reads master keys from a file."],
      ["storage/VaultMasterKey", "Uses a master key in Vault."],
      ["storage/KeyRotation", "Rewrites stored data under new keys."]
    ].map(([path, purpose]) => [path, purpose, layers])
  }
]

/** The import paths after `effectmq/`, such as `server/Presets`. */
export const supportedPaths = pages.flatMap(({ modules }) => modules.map(([path]) => path)).sort()

/** The folder of a library's workspace, by the first part of its import paths. */
export const workspaceOf = (library) => ({ schemas: "schemas", server: "services/server" })[library] ?? `packages/${library}`

/** The file of an import path, relative to the repository: `fileOf("server/Presets", "src", ".ts")`. */
export const fileOf = (path, folder, ending) => {
  const [library, ...rest] = path.split("/")
  return `${workspaceOf(library)}/${folder}/${rest.join("/")}${ending}`
}
