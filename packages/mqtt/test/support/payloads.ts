import type { WorldClient } from "./MqttWorld.js"

/** Takes the packets that the client has received, and returns the payloads of the messages among them. */
export const payloads = (client: WorldClient): Array<string> =>
  client.take().flatMap((packet) => (packet.cmd === "publish" ? [String(packet.payload)] : []))
