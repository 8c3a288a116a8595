/**
 * Keys of encryption at rest.
 */
import * as Schema from "effect/Schema"
import { integer, type Key, optionalText, secretText, text } from "./Key.js"

const vaultUrl: Key<string | undefined> = {
  ...optionalText({
    doc: "URL of a Vault server whose transit engine holds the master key. Setting it enables encryption at rest."
  }),
  schema: Schema.UndefinedOr(Schema.String.check(Schema.isPattern(/^https?:\/\/[^/@\s]+(\/\S*)?$/))),
  expected: "a URL with http or https, without a password"
}

export const encryptionKeys = {
  "encryption.keyFile": optionalText({
    doc: "File of master keys, one on each line. Setting it enables [encryption at rest](../how-to/encryption.md). If Vault is also configured, these keys are used only to unwrap existing data keys."
  }),
  "encryption.vault.url": vaultUrl,
  "encryption.vault.key": text({ fallback: "effectmq", doc: "Name of the transit key." }),
  "encryption.vault.mount": text({ fallback: "transit", doc: "Path at which the transit engine is mounted." }),
  "encryption.vault.namespace": optionalText({ doc: "Vault namespace of the transit engine." }),
  "encryption.vault.token": secretText({ doc: "Vault token that is allowed to encrypt and decrypt with the transit key." }),
  "encryption.vault.tokenFile": optionalText({
    doc: "File that contains the Vault token, as an alternative to `encryption.vault.token`. It is read at each use."
  }),
  "encryption.vault.caFile": optionalText({
    doc: "File of the CA that signed Vault's certificate, if the system does not trust that CA."
  }),
  "encryption.keyGeneration": integer({
    fallback: 1,
    min: 1,
    max: 2 ** 31 - 1,
    doc: "Required generation of the data keys. A node with an older key generates a new key and rewrites its data. `effectmq encryption rotate` increments this value."
  })
}
