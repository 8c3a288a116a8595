import { argon2Sync } from "node:crypto"
import { recordLevel } from "@effectmq/metadata/core/cluster/compatibility"
import { apply } from "@effectmq/metadata/core/image/apply"
import { emptyImage } from "@effectmq/metadata/core/image/Image"
import { previousLevel } from "@effectmq/schemas/metadata/CompatibilityLevel"
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { passwordsOf } from "../src/authentication/TenantPasswords.js"
import * as PasswordHash from "../src/PasswordHash.js"
import { samePassword } from "../src/passwords/core/LoginProof.js"
import { formatArgon2, isFormerStandard, parseArgon2 } from "../src/passwords/core/PhcString.js"

const [right, wrong] = [Buffer.from("right"), Buffer.from("wrong")]
const upgrading = apply(emptyImage, recordLevel(previousLevel, 1), 1)
const user = (passwordHash: string) => ({ tenant: "default", name: "ann", superuser: false, updatedAtMs: 0, passwordHash })

it.live("uses scrypt until the upgrade is finished, and then renews that hash as Argon2id without ending its logins", () =>
  Effect.gen(function* () {
    const passwords = PasswordHash.make({ rememberedMax: 0 })
    const before = passwordsOf(passwords, upgrading, "default")
    const old = yield* before.hash(right)
    expect(isFormerStandard(old)).toBe(true)
    expect(yield* before.renew(right, { passwordHash: old })).toBeUndefined()

    const after = passwordsOf(passwords, emptyImage, "default")
    expect(yield* after.verify(right, old)).toBe(true)
    const renewed = (yield* after.renew(right, { passwordHash: old }))?.passwordHash ?? ""
    expect(renewed).toMatch(/^\$argon2id\$v=19\$m=19456,t=2,p=1\$[A-Za-z0-9+/]{22}\$[A-Za-z0-9+/]{43}$/)
    expect(samePassword(user(old), user(renewed))).toBe(true)
    expect([yield* after.verify(right, renewed), yield* after.verify(wrong, renewed)]).toEqual([true, false])
    expect(yield* after.renew(right, { passwordHash: renewed })).toBeUndefined()
    const cheaper = yield* passwords.withPolicy({ hashCost: 4 }).renew(right, { passwordHash: renewed })
    expect(cheaper?.passwordHash).toMatch(/^\$scrypt\$ln=4,/)
  })
)

it.live("verifies a hash with other parameters", () =>
  Effect.gen(function* () {
    const salt = Buffer.from("somesalt")
    const hash = argon2Sync("argon2id", { message: right, nonce: salt, memory: 64, passes: 3, parallelism: 2, tagLength: 24 })
    const text = formatArgon2({ memoryKib: 64, passes: 3, parallelism: 2, salt, hash })
    expect(yield* PasswordHash.make().verify(right, text)).toBe(true)
  })
)

it.each(["m=9999999,t=2,p=1", "m=64,t=99,p=1", "m=64,t=0,p=1", "m=8,t=2,p=2", "m=64,t=2,p=0"])("does not compute %s", (cost) => {
  expect(parseArgon2(`$argon2id$v=19$${cost}$c29tZXNhbHQ$${"A".repeat(43)}`)).toBeUndefined()
})
