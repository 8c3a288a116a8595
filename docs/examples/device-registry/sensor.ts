// A device's program. It publishes ten readings, and MQTT.js repeats each one until the broker has acknowledged it.
import { setTimeout } from "node:timers/promises"
import mqtt from "mqtt"

const { MQTT_URL = "mqtt://127.0.0.1:1883", DEVICE: username = "", SECRET: password = "" } = process.env

const client: mqtt.MqttClient = mqtt.connect(MQTT_URL, { username, password, reconnectOnConnackError: true })
client.on("error", (error) => console.error(error.message))
for (let reading = 1; reading <= 10; reading++) {
  await client.publishAsync(`readings/${username}`, String(reading), { qos: 1 })
  await setTimeout(500)
}
await client.endAsync()
