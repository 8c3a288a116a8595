/**
 * All routes of the admin API. Loading this module builds all their schemas, so import only its types, or load it on demand.
 */
import { amqpRoutes } from "./routes/amqpRoutes.js"
import { coreRoutes } from "./routes/coreRoutes.js"
import { exportRoutes } from "./routes/exportRoutes.js"
import { kafkaRoutes } from "./routes/kafkaRoutes.js"
import { mirrorRoutes } from "./routes/mirrorRoutes.js"
import { mqttRoutes } from "./routes/mqttRoutes.js"
import { registryRoutes } from "./routes/registryRoutes.js"
import { rocketMqRoutes } from "./routes/rocketMqRoutes.js"
import { ruleRoutes } from "./routes/ruleRoutes.js"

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

export const adminRoutes: AdminRoutes = {
  ...amqpRoutes,
  ...coreRoutes,
  ...exportRoutes,
  ...kafkaRoutes,
  ...mirrorRoutes,
  ...mqttRoutes,
  ...registryRoutes,
  ...rocketMqRoutes,
  ...ruleRoutes
}
