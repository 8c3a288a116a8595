import { Controller, stamp } from "@effectmq/metadata/Controller"
import { Metadata } from "@effectmq/metadata/Metadata"
import * as MetadataStore from "@effectmq/metadata/MetadataStore"
import { makeAccounts, none } from "@effectmq/security/TenantQuotas"
import * as Effect from "effect/Effect"
import { expect, it } from "vitest"
import { SavedTotals } from "../src/usage/SavedTotals.js"

it("saves less often while more tenants are active than one command holds", () =>
  Effect.gen(function* () {
    const [metadata, controller, accounts] = [yield* Metadata, yield* Controller, makeAccounts(none)]
    const tenants = Array.from({ length: 1001 }, (_, at) => `tenant-${at}`)
    const create = (tenant: string) =>
      Effect.flatMap(stamp, (stamped) => controller.submit({ _tag: "CreateTenant", ...stamped, tenant, quota: {} }))
    yield* Effect.forEach(tenants, create, { concurrency: 100 })
    const saved = new SavedTotals(metadata, accounts, 1)
    saved.follow()
    for (const tenant of tenants) accounts.of(tenant).received(1, 5)
    yield* saved.save
    expect(tenants.filter((tenant) => saved.byNode(tenant).get(1)?.bytesIn !== 5)).toEqual([])
    expect([saved.isDue(), saved.isDue(), saved.isDue()]).toEqual([false, false, true])
    accounts.of("tenant-0").received(1, 5)
    yield* saved.save
    expect(saved.isDue()).toBe(true)
  }).pipe(Effect.provide(MetadataStore.layerMemory()), Effect.runPromise))
