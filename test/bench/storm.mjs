/**
 * A reconnect storm over TLS: devices that were connected all return at once, and offer their TLS sessions.
 */
import { TlsDevices } from "./TlsDevices.mjs"

const atOnce = 500

export const storm = async ({ connections, port }) => {
  const devices = new TlsDevices(connections)
  const timed = async () => {
    const fromMs = performance.now()
    const resumed = await devices.connect(port, atOnce)
    return { resumed, rate: connections / ((performance.now() - fromMs) / 1000) }
  }
  const first = await timed()
  await devices.leave()
  process.stderr.write("measuring\n")
  const { rate, resumed } = await timed()
  process.stderr.write("measured\n")
  return { value: rate, "at first": first.rate, resumed }
}
