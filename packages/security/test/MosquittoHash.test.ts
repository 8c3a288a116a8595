/**
 * Passwords that were taken over from other brokers: what `mosquitto_passwd` 2.0 wrote, and a hash of RabbitMQ.
 */
import { LiveCell } from "@effectmq/schemas/config/Live"
import type { User } from "@effectmq/schemas/metadata/User"
import { describe, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Fiber from "effect/Fiber"
import { createHash } from "node:crypto"
import { passwordProof, samePassword, stillProves } from "../src/passwords/core/LoginProof.js"
import { parseMosquittoHash, parsePasswordFile } from "../src/passwords/core/MosquittoHash.js"
import { parseScrypt } from "../src/passwords/core/PhcString.js"
import { rabbitHash } from "../src/passwords/core/RabbitHash.js"
import * as PasswordHash from "../src/PasswordHash.js"

const bytes = (text: string) => new TextEncoder().encode(text)

const alice = "$7$101$4zDcL5qbZNKU9Hue$WSjQgEOrq++LUz4MwanKjF3O6vUy1mkMyo6dLD1Z4vf4ax3SkInB0lbAgxTnI2vU6gbjz11STR7zEMxUAHK2yQ=="
const bob = "$6$dviQwafXSR9r6MS1$9us9xFXYlHuisSZfGO07uNS5OAaKQ7N/IOwGYcKGHOKqeXuZsuY9/GIQAE80BUoD2cVJD6y7TSSDrV9vtVhNlg=="
const rabbitSalt = Buffer.from("90b5cd6f", "hex")
const carol = rabbitHash(
  Buffer.concat([rabbitSalt, createHash("sha256").update(rabbitSalt).update("s3cret").digest()]).toString("base64"),
  "rabbit_password_hashing_sha256"
) as string

const user = (passwordHash: string): User => ({ tenant: "default", name: "a", superuser: false, updatedAtMs: 0, passwordHash })

describe("a password file of Mosquitto", () => {
  it("is read line by line, and what cannot be used is told", () => {
    const text = `# users\nalice:${alice}\r\n\nbob:${bob}\nplain:secret\nnew:$argon2id$v=19$m=1,t=1,p=1$c2FsdA$aGFzaA\nnothing\n`
    const { skipped, users } = parsePasswordFile(text)
    expect(users).toEqual([
      { name: "alice", passwordHash: alice },
      { name: "bob", passwordHash: bob }
    ])
    expect(skipped).toHaveLength(3)
    expect(skipped[0]).toMatch(/^plain: .*mosquitto_passwd -U/)
    expect(skipped[2]).toMatch(/^line 7/)
    expect(parseMosquittoHash(alice.replace("101", "9999999"))).toBeUndefined()
    expect(parseMosquittoHash(alice.replace("$101$", "$0$"))).toBeUndefined()
  })

  it.live("keeps its passwords, which get a hash of ours at the next login and are the same ones", () =>
    Effect.gen(function* () {
      const passwords = PasswordHash.make({ costLog2: 4 })
      for (const imported of [alice, bob, carol]) {
        expect(yield* passwords.verify(bytes("wrong"), imported)).toBe(false)
        expect(yield* passwords.verify(bytes("s3cret"), imported)).toBe(true)
        const renewed = yield* passwords.renew(bytes("s3cret"), { passwordHash: imported })
        const hash = renewed?.passwordHash ?? ""
        expect(parseScrypt(hash)).toBeDefined()
        expect(yield* passwords.verify(bytes("s3cret"), hash)).toBe(true)
        expect(yield* passwords.verify(bytes("wrong"), hash)).toBe(false)
        // Who is connected stays so.
        expect(samePassword(user(imported), user(hash))).toBe(true)
        expect(stillProves(passwordProof(user(imported)), user(hash))).toBe(true)
        const another = yield* passwords.hash(bytes("s3cret"))
        expect(samePassword(user(imported), user(another))).toBe(false)
      }
    })
  )

  it.live("costs no slow hash at a login with the right password", () =>
    Effect.gen(function* () {
      // Nobody gets a turn here: what needs a slow hash is refused.
      const passwords = PasswordHash.make({ costLog2: 4, concurrencyMax: 0, waitingMax: 0 })
      for (const imported of [alice, bob, carol]) {
        expect(yield* passwords.verify(bytes("s3cret"), imported)).toBe(true)
        expect((yield* Effect.flip(passwords.verify(bytes("wrong"), imported)))._tag).toBe("PasswordHashBusy")
      }
    })
  )

  it.live("right passwords are remembered up to a bound, and forgotten with their hash", () =>
    Effect.gen(function* () {
      const maker = PasswordHash.make({ costLog2: 4 })
      const hashes = yield* Effect.forEach(["a", "b", "c"], (text) => maker.hash(bytes(text)))
      const options = { costLog2: 4, rememberedMax: 2, concurrencyMax: 1, waitingMax: 0 }
      const live = new LiveCell(options)
      const passwords = PasswordHash.make(live)
      for (const [index, text] of ["a", "b", "c"].entries()) yield* passwords.verify(bytes(text), hashes[index] as string)
      // While another has the only turn, only what is remembered is answered.
      const isKnown = (text: string, hash: string | undefined) =>
        Effect.gen(function* () {
          const fiber = yield* Effect.forkChild(passwords.hash(bytes("x")))
          yield* Effect.yieldNow
          const known = yield* Effect.isSuccess(passwords.verify(bytes(text), hash ?? ""))
          yield* Fiber.await(fiber)
          return known
        })
      expect(yield* isKnown("a", hashes[0])).toBe(false)
      expect(yield* isKnown("c", hashes[2])).toBe(true)
      passwords.forget(hashes[2] as string)
      expect(yield* isKnown("c", hashes[2])).toBe(false)
      live.set({ ...options, rememberedMax: 3 })
      for (const [index, text] of ["a", "b", "c"].entries()) yield* passwords.verify(bytes(text), hashes[index] as string)
      expect([yield* isKnown("a", hashes[0]), yield* isKnown("b", hashes[1])]).toEqual([true, true])
      live.set({ ...options, rememberedMax: 0 })
      expect(yield* isKnown("c", hashes[2])).toBe(false)
    })
  )
})
