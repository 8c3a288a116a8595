/**
 * Calls with side effects stay in the packages that own them; each failure names what to use instead.
 */
import { describe, expect, it } from "vitest"
import { isProduct, occurrences, type Source, sources } from "./Tree.js"

const product = sources.filter((source) => isProduct(source.path))
const isPure = (source: Source) => /\/src\/(.*\/)?(core|codec)\//.test(source.path) || source.path.startsWith("schemas/src/")

const importsOf = (pattern: RegExp, allowed: RegExp, instead: string) =>
  product
    .filter((source) => !allowed.test(source.path))
    .flatMap((source) =>
      source.imports
        .filter((one) => !one.typeOnly && pattern.test(one.specifier))
        .map((one) => `${source.path}:${one.line}: ${one.specifier}; ${instead}`)
    )

const callsOf = (among: ReadonlyArray<Source>, pattern: RegExp, instead: string) =>
  among.flatMap((source) => occurrences(source, pattern).map((at) => `${at}: ${instead}`))

describe("calls", () => {
  it("node:fs only in storage, where certificates and the table of sockets are read, around simulated applications, and before the command line is loaded", () => {
    const allowed =
      /^(packages\/storage\/|packages\/runtime\/src\/memory\/machineBytes\.ts$|packages\/testing\/src\/(ApplicationCheck|application\/(sandbox\/confine(Output|Reads)|modules\/ModuleFiles))\.ts$|packages\/network\/src\/(listeners\/tls\/Certificates|sockets\/ClientAccount)\.ts$|services\/cli\/(bin\/effectmq\.js|src\/(adminClient\/sendRequest|launcher\/(CodeCache|runScript))\.ts)$)/
    expect(importsOf(/^(node:)?fs(\/|$)/, allowed, "use the storage ports, or the platform's FileSystem in services")).toEqual([])
  })

  it("sockets and HTTP only in network, admin, client, services, the HDFS client and the sandbox of simulated applications", () => {
    const allowed =
      /^(packages\/(network|admin|client)|services\/[^/]+|packages\/storage\/src\/objectStores\/hdfs|packages\/testing\/src\/(application|sockets))\/|\/SimulatedRegistry\.ts$/
    expect(importsOf(/^(node:)?(net|tls|https?|http2|dgram)$|^ws$/, allowed, "use the listeners of network")).toEqual([])
  })

  it("outgoing HTTP only through OutgoingHttp", () => {
    const instead = "use OutgoingHttp of @effectmq/runtime/http"
    // The dashboard runs in a browser. Elsewhere, a file may call a function of its own that has the same name.
    const declaresFetch = /\b(const|function) fetch\b|[(,]\s*fetch: |import \{[^}]*\bfetch\b/
    const among = product.filter(({ path }) => !path.startsWith("services/dashboard/"))
    // A method that is declared with this name begins its line, and has a typed parameter or a line break next.
    const call = /(?<![.\w$#]|async |private )(?!(?<=^ *)fetch\((\w+: |$))fetch\(/gm
    expect("await fetch(\nfetch(url)\n  fetch(a: A)\n  fetch(\nlog.fetch(a)".match(call)).toHaveLength(2)
    // These say why they need `node:http`.
    const ownClients = /^(packages\/testing|services\/operator)\/|\/(hdfs\/httpClient|adminClient\/sendRequest)\.ts$/
    const others = product.filter(({ path }) => !ownClients.test(path))
    expect([
      ...callsOf(
        among.filter(({ code }) => !declaresFetch.test(code)),
        call,
        instead
      ),
      ...callsOf(among, /\b(globalThis|global)\.fetch\b/g, instead),
      ...callsOf(others, /\bhttps?\.(request|get)\(/g, instead),
      ...importsOf(/^undici(\/|$)/, /^packages\/runtime\/src\/http\//, instead),
      ...importsOf(/\/(Fetch|Node)HttpClient$/, ownClients, instead)
    ]).toEqual([])
  })

  it("Node's modules by their node: names", () => {
    const bare = /^(fs|net|tls|https?|path|os|crypto|events|stream|util|url|zlib|child_process|worker_threads|buffer|assert)$/
    expect(importsOf(bare, /^$/, "write node:<name>")).toEqual([])
  })

  it("process only in services, where simulations take its place, and for the TCP handles, the account of a caller and the limits of memory", () => {
    const among = product.filter(
      (source) =>
        !/^(services|packages\/testing)\/|\/(TcpHandles|testedHandles|ClientAccount|HeapWatch|machineBytes)\.ts$/.test(
          source.path
        )
    )
    const pattern = /(?<![.\w$])process\s*(\.|\[)/g
    expect(callsOf(among, pattern, "process belongs to services; take it as configuration or a port")).toEqual([])
  })

  it("no clock, randomness or timer in core/ and codec/", () => {
    const pattern =
      /\bDate\.now\b|\bnew Date\(\s*\)|\bperformance\.now\b|\bMath\.random\b|(?<![.\w$])(setTimeout|setInterval|setImmediate|queueMicrotask)\s*\(|\bhrtime\b/g
    const among = product.filter(isPure)
    expect(callsOf(among, pattern, "time is a tick and randomness an argument")).toEqual([])
  })

  it("no effects in core/ and codec/", () => {
    const pattern =
      /^effect\/(Effect|Layer|Runtime|Fiber|Queue|Mailbox|Stream|Schedule|Clock|Random|Ref|Deferred|Scope)$|^@effect\//
    const wrong = product
      .filter((source) => isPure(source) && !source.path.startsWith("schemas/"))
      .flatMap((source) =>
        source.imports
          .filter((one) => !one.typeOnly && pattern.test(one.specifier))
          .map((one) => `${source.path}:${one.line}: ${one.specifier}; what is pure runs no effects`)
      )
    expect(wrong).toEqual([])
  })

  it("no endless repetition by a schedule in packages, since its garbage loads an idle node", () => {
    const among = product.filter((source) => source.path.startsWith("packages/"))
    const pattern = /\bEffect\.(repeat|schedule)\(([^{\n]*, )?Schedule\.(spaced|fixed)\(/g
    expect(callsOf(among, pattern, "use repeatEvery of @effectmq/runtime/clock/Ticks")).toEqual([])
  })

  it("no bare setImmediate as a pause", () => {
    // These files wait for I/O or for the end of a tick, and must not wait behind long work.
    const allowed = /^packages\/testing\/|\/(ConnectionBudget|Following|makeTestBroker|ReadAhead|ServedStore|SimulatedDisk)\.ts$/
    const among = product.filter(({ path }) => !allowed.test(path))
    const pattern = /\bsetImmediate\((\(\) => )?(resolve|resume)\b|\bawait setImmediate\(/g
    expect(callsOf(among, pattern, "use nextTurnOf or untilNextTurnOf of @effectmq/runtime/scheduler/turns")).toEqual([])
  })

  it("no private time limit for a turn", () => {
    // Connections and Raft have shares of their own (docs/architecture/runtime.md#long-work). A rewrite of encrypted records limits its rate.
    const allowed = /\/(Scheduler|InputLine|ReadTurns|WorkTurns|RaftDriver|EncryptedEngine)\.ts$/
    const among = product.filter(({ code, path }) => !allowed.test(path) && /\bperformance\.now\b|\buptimeMs\b/.test(code))
    const pattern = /\b((turn|slice)(Ends?)?Ms(Max)?|(step|tick)MsMax|\w+MsPer(Turn|Step|Slice|Tick)\w*) =/g
    expect(callsOf(among, pattern, "use Steps or makePause of @effectmq/runtime/scheduler/Steps")).toEqual([])
  })

  it("every long job has a name", () => {
    // The types of the drivers require it. Only these two let it be left out.
    const drivers = /\/(scheduler\/Steps|makeSlices(\.js)?)$/
    const pattern = /(?<![.*\w])(makeSlices|new Steps)\((?!\s*("|name\b))/g
    const among = product.filter(({ imports }) => imports.some(({ specifier }) => drivers.test(specifier)))
    expect(callsOf(among, pattern, 'pass a name such as "kafka.group-lag" to Steps or makeSlicesOf')).toEqual([])
  })

  it("the special ways to pace work stay with their cases", () => {
    const filesByName = {
      makeOnePerTurn: "MovingGroups",
      untilShortTurnOf: "applyStored afterTurn",
      shareNextTurn: "makeSlices Slices",
      chargeTurn: "InputLine WorkTurns RaftDriver JobQueue",
      makeRatePause: "watchDamage scrubStores",
      SpareTime: "IdlePartitions ShardOpenings",
      JobQueue: "JobQueue Delayed"
    }
    const wrong = Object.entries(filesByName).flatMap(([name, files]) => {
      const allowed = new RegExp(String.raw`^packages/runtime/|/(${files.replaceAll(" ", "|")})\.ts$`)
      const among = product.filter(({ path }) => !allowed.test(path))
      return callsOf(among, new RegExp(String.raw`\b${name}\(`, "g"), "use a driver of packages/runtime/README.md")
    })
    expect(wrong).toEqual([])
  })

  it("no direct read of an HTTP request's body, which may never end", () => {
    const among = product.filter(
      (source) =>
        source.path !== "packages/admin/src/http/bodyText.ts" &&
        source.imports.some((one) => one.specifier.endsWith("/HttpServerRequest"))
    )
    const pattern = /\b(request|client)\.(text|json|arrayBuffer|urlParamsBody)\b|\bschemaBody\w+/g
    expect(callsOf(among, pattern, "use bodyText of @effectmq/admin/http/bodyText")).toEqual([])
  })

  it("no timeouts by setConfig, which works only in the first test file of a process", () => {
    expect(callsOf(sources, /\bvi\.setConfig\(/g, "give the timeout to describe, it or the hook")).toEqual([])
  })

  it("versions and levels select no behaviour: only the gate and the migration read them", () => {
    const allowed =
      /^packages\/metadata\/src\/(core\/cluster\/(compatibility|unrecordedLevel)\.ts|migration\/|membership\/Registration\.ts)|\/CompatibilityResource\.ts$/
    const among = product.filter(({ path }) => !allowed.test(path))
    const instead = "hold a new format back with isFinalized of metadata"
    const readers = among.filter(({ imports }) => imports.some(({ specifier }) => /\/compatibility(\.js)?$/.test(specifier)))
    expect([...callsOf(among, /\bisAtLeast\(/g, instead), ...callsOf(readers, /\blevelOf\(/g, instead)]).toEqual([])
  })

  it("console only in the command line", () => {
    const among = product.filter((source) => !source.path.startsWith("services/cli/"))
    expect(callsOf(among, /(?<![.\w$])console\s*\./g, "use Effect's logger")).toEqual([])
  })

  it("a service is optional only where its absence has a meaning", () => {
    const servicesByPath: Readonly<Record<string, string>> = {
      // Released types that cannot gain a need. Without `Bans` no user is banned, and without the others a binding diverts nothing for a user.
      "packages/registry/src/SchemaValidation.ts": "Authenticator Authorizer",
      "packages/security/src/login/Actor.ts": "Bans",
      // `NodePublisher.layer` is a released type too. Without quotas, it counts and slows nothing.
      "packages/security/src/TenantQuotas.ts": "TenantQuotas",
      // The answer says that the feature is off.
      "packages/admin/src/usage/UsageResource.ts": "ClusterUsage",
      "packages/admin/src/audit/AuditResource.ts": "AuditReader",
      "packages/admin/src/cluster/EncryptionResource.ts": "KeyRotation",
      "packages/admin/src/topics/publishAsCaller.ts": "BrokerPublisher",
      "packages/kafka/src/ClusterMirrors.ts": "KafkaServer",
      "packages/kafka/src/apis/DescribeQuorum.ts": "ClusterControl",
      // There are no keys without encryption, and nobody to offer exchanges to without a publisher.
      "packages/admin/src/backup/prepareEngines.ts": "Keyring",
      "packages/amqp/src/BrokerExchanges.ts": "BrokerPublisher",
      // Shared code that also runs without a broker around it.
      "packages/admin/src/forwarding/OtherNodes.ts": "Metadata NodeState MetricsExporter Meters",
      "packages/amqp/src/admin/AmqpDeclarations.ts": "ShardEngines",
      "packages/amqp/src/admin/import/transientNames.ts": "ClusterLook",
      "packages/amqp/src/queue/StreamTopics.ts": "Metadata Controller",
      "packages/cluster/src/placement/FixedPlacement.ts": "Metadata Controller ShardEngines",
      "packages/cluster/src/ShardGroups.ts": "Metadata",
      "packages/messaging/src/cluster/BrokerNodes.ts": "Metadata",
      "packages/metadata/src/MetadataMember.ts": "NodeTransport",
      "packages/metadata/src/ObserverMetadata.ts": "NodeTransport",
      "packages/network/src/nodes/relay/Relay.ts": "ConnectionLimits",
      "packages/security/src/authentication/renewsSecrets.ts": "Controller",
      "packages/storage/src/FileEngine.ts": "Meters",
      "packages/storage/src/ObjectEngine.ts": "Meters",
      "packages/topics/src/TopicPartitions.ts": "TopicPartitions",
      "packages/topics/src/latestOf.ts": "Metadata",
      "services/server/src/alarms/ClusterAlarms.ts": "NodeState"
    }
    const wrong = product.flatMap((source) => {
      const allowed = servicesByPath[source.path]?.replaceAll(" ", "|") ?? ""
      const pattern = new RegExp(`\\bserviceOption(al)?\\((?!(${allowed})\\))`, "g")
      return callsOf([source], pattern, "use ClusterContext, or require the service and give it a layerNone (see OptionalParts)")
    })
    expect(wrong).toEqual([])
  })

  it("every StorageError says whether the outcome of its write is unknown", () => {
    const pattern = /\bnew StorageError\((?!\{[^}]*\bisOutcomeUnknown\b)/g
    expect(callsOf(product, pattern, "name isOutcomeUnknown, or use definiteError of storage/WriteOutcome")).toEqual([])
  })

  it("the admin API makes no Request, whose first use stalls the node to load an HTTP client", () => {
    const among = product.filter(({ path }) => path.startsWith("packages/admin/"))
    expect(callsOf(among, /\bnew Request\(/g, "use requestOf of forwarding/forwardedHttp")).toEqual([])
  })

  it("only TopicShard derives the options of a topic's shards", () => {
    const among = product.filter(({ path }) => path !== "packages/storage/src/topics/TopicShard.ts")
    expect(callsOf(among, /\bshardOptionsOf\(/g, "use openPartition of storage/TopicShard")).toEqual([])
  })

  it("no spread of an engine, which loses the methods of a class", () => {
    const among = product.filter(({ code, path }) => /[eE]ngine/.test(code) && path !== "packages/storage/src/wrapEngine.ts")
    expect(callsOf(among, /\.\.\.(\w+\.)?(\w*[eE]ngine|inner)\s*[,}]/g, "use wrapEngine of storage")).toEqual([])
  })

  it("admin routes are declared in the tables of schemas, and served and called by their names", () => {
    const servers = product.filter(
      ({ path }) => !/^packages\/admin\/src\/(http\/(handle|dispatch)|monitoring\/(Health|Scrape))\.ts$/.test(path)
    )
    const callers = product.filter(({ path }) => /^services\/cli\/(?!src\/adminClient\/(AdminClient|sendRequest)\.ts)/.test(path))
    const outsideTables = product.filter(({ path }) => !path.startsWith("schemas/src/admin/routes/"))
    expect([
      ...callsOf(outsideTables, /": (anybody|viewer|operator|administrator)\(/g, "declare it in schemas/src/admin/routes"),
      ...callsOf(servers, /\bHttpRouter\.(get|put|post|patch|del|all|route)\(/g, "use handle of @effectmq/admin/http/handle"),
      ...callsOf(callers, /\bpath: \[|\b(fetch|sendRequest)\(/g, "use call of AdminClient with the name of the route")
    ]).toEqual([])
  })

  it("nothing evaluates text as code", () => {
    expect(callsOf(product, /(?<![.\w$])eval\s*\(|\bnew Function\s*\(/g, "write the function")).toEqual([])
  })
})
