// The table of devices. The broker only reads it; your provisioning writes it, here through manage.ts.
import { hash, randomBytes } from "node:crypto"
import { DatabaseSync } from "node:sqlite"
import { isLevel } from "effectmq/security/TopicFilter"

export const defaultPath = process.env["DEVICES_DB"] ?? "devices.db"

export interface Rights {
  readonly publish: ReadonlyArray<string>
  readonly subscribe: ReadonlyArray<string>
}

export const openDatabase = (path: string): DatabaseSync => {
  const database = new DatabaseSync(path, { timeout: 5000 })
  database.exec(`
    PRAGMA journal_mode = WAL;
    CREATE TABLE IF NOT EXISTS devices (name TEXT PRIMARY KEY, secret_hash TEXT NOT NULL, publish TEXT NOT NULL, subscribe TEXT NOT NULL) STRICT`)
  return database
}

/** The secrets are long and random, so a fast hash is enough. Passwords that people choose need Argon2id or scrypt. */
export const hashOf = (secret: string): string => hash("sha256", secret)

/** Returns the device's secret. A device that exists gets a new one. */
export const addDevice = (database: DatabaseSync, name: string, rights?: Rights): string => {
  if (!isLevel(name) || name.includes(":")) throw new Error(`${name} is not a valid name for a device`)
  const { publish, subscribe } = rights ?? { publish: [`readings/${name}`], subscribe: [`commands/${name}/#`] }
  const secret = randomBytes(24).toString("hex")
  database
    .prepare("REPLACE INTO devices VALUES (?, ?, ?, ?)")
    .run(name, hashOf(secret), JSON.stringify(publish), JSON.stringify(subscribe))
  return secret
}

export const setRights = (database: DatabaseSync, name: string, { publish, subscribe }: Rights): boolean =>
  database
    .prepare("UPDATE devices SET publish = ?, subscribe = ? WHERE name = ?")
    .run(JSON.stringify(publish), JSON.stringify(subscribe), name).changes > 0

export const removeDevice = (database: DatabaseSync, name: string): boolean =>
  database.prepare("DELETE FROM devices WHERE name = ?").run(name).changes > 0
