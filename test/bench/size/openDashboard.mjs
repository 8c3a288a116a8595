/**
 * The read-only requests of the dashboard (services/dashboard/page), one page after the other.
 *
 * As in a browser, a page watches its paths over one stream of events, so the broker begins all of their answers in the same turn.
 */
import assert from "node:assert/strict"

/** No name contains this, so a search has to look at every object. */
const absent = "no-such-name"

const searched = (path) => ["", absent].map((text) => `${path}contains=${text}`)
const pagesOf = (path) => searched(`${path}?limit=51&`)

const finders = [
  ...["/sessions", "/client-errors", "/topics", "/amqp/queues", "/amqp/exchanges", "/groups", "/rocketmq-groups"].map(
    (path) => `${path}?`
  ),
  ...["kafka", "amqp", "rocketmq"].map((protocol) => `/connections?protocol=${protocol}&`)
]

const overview = ["/tenants", "/status", "/alarms", "/cluster", "/history", "/slow-subscribers", "/backlog?limit=6"]

/** Each page is a path or a list of paths. */
const listPages = [
  [...overview, "/changes?limit=6", "/client-errors?limit=3"],
  finders.map((path) => `${path}contains=${absent}&limit=11`),
  ["/cluster", "/cluster/groups"],
  "/changes?limit=500",
  ["/config", "/config/mqtt.ws.path"],
  ...["/sessions", "/topics", "/topic-details", "/groups", "/rocketmq-groups", "/schemas", "/users"].flatMap(pagesOf),
  ...["/amqp/details/queues", "/amqp/exchanges"].flatMap(pagesOf),
  ...["connected=true", "order=traffic"].map((choice) => `/sessions?limit=51&contains=&${choice}`),
  ...["kafka", "amqp", "rocketmq"].flatMap((protocol) => searched(`/connections?protocol=${protocol}&limit=100&`)),
  "/subscriptions?limit=200",
  `/subscriptions?limit=200&contains=${absent}`,
  ["/retained?filter=%23&limit=100", "/delayed?limit=100"],
  `/retained?filter=%2B/%2B/${absent}&limit=100`,
  ["/amqp/policies", "/amqp/operator-policies"],
  ["/acl", "/roles", "/bans"],
  ["/rules", "/connectors"],
  ["/schema-bindings", "/schema-checks"],
  "/mirrors"
]

/** For some lists, the name of one listed object and the paths of its page. */
const detailPages = {
  "/sessions": [({ sessions }) => sessions[0]?.clientId, (name) => [`/sessions/${name}`]],
  "/retained": [({ messages }) => messages[0]?.topic, (name) => [`/retained/${name}`]],
  "/delayed": [({ messages }) => messages[0]?.id, (name) => [`/delayed/${name}`]],
  "/groups": [(groups) => groups[0]?.group, (name) => [`/groups/${name}`]],
  "/topics": [
    (topics) => topics[0]?.name,
    (name) => [`/topics/${name}`, `/topics/${name}/partitions`, `/records/${name}`, `/records/${name}?contains=${absent}`]
  ],
  "/amqp/exchanges": [(exchanges) => exchanges.at(-1)?.name, (name) => [`/amqp/bindings?source=${name}&limit=1000`]],
  "/amqp/details/queues": [
    (queues) => queues[0]?.name,
    (name) => [
      `/amqp/details/queues/${name}`,
      `/amqp/details/queues/${name}/history`,
      `/amqp-connections?queue=${name}`,
      `/amqp/bindings?destination=${name}&limit=1000`,
      `/amqp/queues/${name}/messages?limit=50`
    ]
  ]
}

/** Yields the first answer to each path. */
async function* answersTo(run, paths) {
  const query = new URLSearchParams(paths.map((path) => ["watch", path]))
  const response = await fetch(`http://127.0.0.1:${run.nodes[0].adminPort}/api/v1/events?${query}`)
  assert(response.ok, `${paths}: ${response.status}`)
  const unanswered = new Set(paths)
  let rest = ""
  for await (const text of response.body.pipeThrough(new TextDecoderStream())) {
    const lines = text.split("\n")
    lines[0] = rest + lines[0]
    rest = lines.pop()
    const answers = lines.filter((line) => line.startsWith("data: ")).map((line) => JSON.parse(line.slice(6)))
    yield* answers.filter(({ watch }) => unanswered.delete(watch))
    if (unanswered.size === 0) return
  }
  assert.fail(`the stream has ended without ${[...unanswered]}`)
}

export const openDashboard = (run) =>
  run.step("the dashboard's pages are opened", async () => {
    const pages = listPages.map((page) => [page].flat())
    const listsSeen = new Set()
    const timings = []
    // The page of an object is appended when its list has answered.
    for (const paths of pages) {
      const fromMs = performance.now()
      for await (const { body, status, watch } of answersTo(run, paths)) {
        timings.push({ ms: performance.now() - fromMs, watch })
        const [list] = watch.split("?")
        // RocketMQ is off by default, which the dashboard learns from this status.
        if (list === "/rocketmq-groups" && status === 404) continue
        assert(status === 200, `${watch}: ${status} ${body?.message}`)
        const [nameIn, pathsOf] = detailPages[list] ?? []
        const name = listsSeen.has(list) ? undefined : nameIn?.(body)
        if (name === undefined) continue
        listsSeen.add(list)
        pages.push(pathsOf(encodeURIComponent(name)))
      }
    }
    const [slowest] = timings.sort((left, right) => right.ms - left.ms)
    return `${timings.length} requests, the slowest is ${slowest.watch} with ${slowest.ms.toFixed()} ms`
  })
