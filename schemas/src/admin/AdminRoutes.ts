/**
 * All routes of the admin API. Their tables are loaded on demand, because building all their schemas would slow every command down.
 */
import type { Routes, RouteWords } from "./Route.js"
import type { amqpRoutes } from "./routes/amqpRoutes.js"
import type { coreRoutes } from "./routes/coreRoutes.js"
import type { exportRoutes } from "./routes/exportRoutes.js"
import type { kafkaRoutes } from "./routes/kafkaRoutes.js"
import type { mirrorRoutes } from "./routes/mirrorRoutes.js"
import type { mqttRoutes } from "./routes/mqttRoutes.js"
import type { registryRoutes } from "./routes/registryRoutes.js"
import type { rocketMqRoutes } from "./routes/rocketMqRoutes.js"
import type { ruleRoutes } from "./routes/ruleRoutes.js"

export type AdminRoutes = typeof amqpRoutes &
  typeof coreRoutes &
  typeof exportRoutes &
  typeof kafkaRoutes &
  typeof mirrorRoutes &
  typeof mqttRoutes &
  typeof registryRoutes &
  typeof rocketMqRoutes &
  typeof ruleRoutes

export type RouteName = keyof AdminRoutes

/** A hint names the usual paths of a table. It only decides which table is searched first. */
const tables: ReadonlyArray<{ readonly hint?: RegExp; readonly load: () => Promise<Routes> }> = [
  { load: async () => (await import("./routes/coreRoutes.js")).coreRoutes },
  { hint: / \/amqp/, load: async () => (await import("./routes/amqpRoutes.js")).amqpRoutes },
  { hint: / \/topics.*export/, load: async () => (await import("./routes/exportRoutes.js")).exportRoutes },
  { hint: / \/(groups|partitions)/, load: async () => (await import("./routes/kafkaRoutes.js")).kafkaRoutes },
  { hint: / \/mirrors/, load: async () => (await import("./routes/mirrorRoutes.js")).mirrorRoutes },
  { hint: / \/(sessions|disconnects|subscriptions|slow)/, load: async () => (await import("./routes/mqttRoutes.js")).mqttRoutes },
  { hint: / \/schema/, load: async () => (await import("./routes/registryRoutes.js")).registryRoutes },
  { hint: / \/(rocketmq|access-keys)/, load: async () => (await import("./routes/rocketMqRoutes.js")).rocketMqRoutes },
  { hint: / \/(rules|connectors)/, load: async () => (await import("./routes/ruleRoutes.js")).ruleRoutes }
]

export const loadAllRoutes = (): Promise<ReadonlyArray<Routes>> => Promise.all(tables.map(({ load }) => load()))

export const loadRoute = async (name: RouteName): Promise<RouteWords> => {
  for (const { load } of [...tables.filter(({ hint }) => hint?.test(name)), ...tables]) {
    const routes = await load()
    if (name in routes) return routes[name]
  }
  throw new Error(`the route ${name} is in no table`)
}
