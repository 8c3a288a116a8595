/**
 * The server's detector of clients that connect too often, from the settings.
 */
import type { Live } from "@effectmq/schemas/config/Live"
import type { Settings } from "@effectmq/schemas/config/Settings"
import * as FlappingDetector from "@effectmq/security/FlappingDetector"

const optionsOf = (settings: Settings) => ({
  enabled: settings["mqtt.flapping.enabled"],
  connectsMax: settings["mqtt.flapping.connectsMax"],
  clientsMax: settings["mqtt.flapping.clientsMax"],
  windowSeconds: settings["mqtt.flapping.windowSeconds"],
  banSeconds: settings["mqtt.flapping.banSeconds"]
})

export const flappingDetector = (live: Live<Settings>) => FlappingDetector.layer(live.map(optionsOf))
