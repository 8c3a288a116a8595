/**
 * What a client has proved as it logged in, and whether that still holds. A password is known by its salt, which is new with each password
 * and stays where only its hash is made anew; that of a hash of another broker may be short, and the new one begins with it.
 */
import type { User } from "@effectmq/schemas/metadata/User"

export type LoginProof =
  | { readonly by: "certificate" }
  | { readonly by: "password"; readonly salt: string | undefined }
  | { readonly by: "scram"; readonly salt: string | undefined }

/** The salt of a PHC string, its last part but one. */
const passwordSaltOf = (user: User): string | undefined => user.passwordHash?.split("$").at(-2)

/** Of the shortest salt that others use, in RabbitMQ. */
const saltBytesMin = 4

const isSameSalt = (left: string | undefined, right: string | undefined): boolean => {
  if (left === right) return true
  if (left === undefined || right === undefined) return false
  const [a, b] = [Buffer.from(left, "base64"), Buffer.from(right, "base64")]
  const length = Math.min(a.length, b.length)
  return length >= saltBytesMin && a.subarray(0, length).equals(b.subarray(0, length))
}

/** Kafka's admin calls set the keys of each mechanism by themselves, with a salt of their own. */
const scramSaltOf = ({ scram, scram512 }: User): string => [...new Set([scram?.salt, scram512?.salt])].join("")

export const certificateProof: LoginProof = { by: "certificate" }

/** Of who knew the password: that of the hash, or where there is none that of the SCRAM keys. */
export const passwordProof = (user: User): LoginProof =>
  user.passwordHash === undefined ? scramProof(user) : { by: "password", salt: passwordSaltOf(user) }

export const scramProof = (user: User): LoginProof => ({ by: "scram", salt: scramSaltOf(user) })

/** Whether the user of now has the password that was proved. */
export const stillProves = (proof: LoginProof, user: User): boolean =>
  proof.by === "certificate" ||
  (proof.by === "password" ? isSameSalt(proof.salt, passwordSaltOf(user)) : proof.salt === scramSaltOf(user))

/** Whether one hash is a copy of the other. Equal salts prove nothing between two accounts, because imported hashes may have any salt. */
export const sharePasswordHash = (left: User, right: User): boolean =>
  left.passwordHash !== undefined && left.passwordHash === right.passwordHash

export const samePassword = (before: User, after: User): boolean =>
  isSameSalt(passwordSaltOf(before), passwordSaltOf(after)) && scramSaltOf(before) === scramSaltOf(after)
