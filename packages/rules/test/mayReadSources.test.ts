import type { MetadataService } from "@effectmq/metadata/Metadata"
import { expect, it } from "vitest"
import { parseSource } from "../src/core/Source.js"
import { mayReadSources } from "../src/definitions/mayReadSources.js"

const clients = "$SYS/brokers/+/clients/#"

it.each([
  ["client/connack", [clients], true],
  ["auth/check_authn_complete", [clients], true],
  ["auth/check_authz_complete", [clients], false],
  ["auth/check_authz_complete", ["#"], false],
  ["auth/check_authz_complete", ["#", clients], true],
  ["message/delivered", [clients], false]
])("the events %s for a user who may subscribe to %s: %s", (event, allowed, expected) => {
  const mayRead = mayReadSources({} as MetadataService, "default", [parseSource(`$events/${event}`)])
  expect(mayRead({ publish: () => false, subscribe: (filter) => allowed.includes(filter) })).toBe(expected)
})
