/**
 * Azurite, Microsoft's emulator of Azure Blob Storage, on loopback. It has one account with the container `tests`.
 */
import { createHmac, randomBytes } from "node:crypto"
import { readFileSync } from "node:fs"
import { request as httpRequest } from "node:http"
import { request as httpsRequest } from "node:https"
import { join } from "node:path"
import { freePort } from "../../support/BrokerProcess.js"
import type { Certificates } from "../../support/Certificates.js"
import { installed } from "../installs.mjs"
import { isListening, startPeer } from "../PeerProcess.js"

const account = "effectmq"

/** A SAS token for the whole account. */
const sasOf = (accountKey: string, sp: string): string => {
  const fields = { sp, ss: "b", srt: "sco", st: "", se: "2099-01-01T00:00:00Z", sip: "", spr: "", sv: "2019-12-12" }
  const text = [account, ...Object.values(fields), ""].join("\n")
  const sig = createHmac("sha256", Buffer.from(accountKey, "base64")).update(text).digest("base64")
  return String(new URLSearchParams(Object.entries({ ...fields, sig }).filter(([, value]) => value !== "")))
}

/** With certificates, it speaks HTTPS and accepts access tokens. */
export const startAzurite = async (tls?: Certificates) => {
  const [port, accountKey] = [await freePort(), randomBytes(64).toString("base64")]
  const { stop } = await startPeer("azurite", () => ({
    command: process.execPath,
    args: [
      join(installed("azurite"), "node_modules/azurite/dist/src/blob/main.js"),
      ...["--blobHost", "127.0.0.1", "--blobPort", String(port), "--inMemoryPersistence", "--silent", "--disableTelemetry"],
      ...(tls === undefined ? [] : ["--oauth", "basic", "--cert", tls.certFile, "--key", tls.keyFile])
    ],
    env: { AZURITE_ACCOUNTS: `${account}:${accountKey}` },
    isReady: () => isListening(port)
  }))
  const endpoint = `${tls === undefined ? "http" : "https"}://127.0.0.1:${port}/${account}`
  const status = await new Promise((resolve, reject) => {
    const url = `${endpoint}/tests?restype=container&${sasOf(accountKey, "cw")}`
    const options = { method: "PUT", ca: tls && readFileSync(tls.caFile) }
    const request = tls === undefined ? httpRequest : httpsRequest
    request(url, options, (response) => resolve(response.resume().statusCode))
      .on("error", reject)
      .end()
  })
  if (status !== 201) throw new Error(`Azurite has answered the creation of a container with ${status}`)
  return { endpoint, accountKey, sasToken: sasOf(accountKey, "rwdl"), readOnlySasToken: sasOf(accountKey, "rl"), stop }
}
