/**
 * Values that are cheap to send and may be costly to decode, and changes to JSON that keep most of its structure.
 */
import type { SeededRandom } from "@effectmq/testing/world/SeededRandom"

export const times = <A>(length: number, make: (at: number) => A): Array<A> => Array.from({ length }, (_, at) => make(at))

/** None is a URL or a host name with a port, so the broker is never given an address to connect to. */
const oddTexts = [
  "",
  "#",
  "+/+",
  "__proto__",
  "constructor",
  "\u0000",
  "%",
  "é".repeat(300),
  "-1",
  "1e999",
  "(a+)+$",
  "${a}",
  "$x"
]
const oddValues = [null, true, 0, -1, 0.5, 2 ** 31, 2 ** 53, 1e308, [], {}, [null], [[]], ...oddTexts]

export const oddText = (random: SeededRandom, lengthMax: number): string => {
  if (random.chance(0.7)) return random.pick(oddTexts)
  const unit = random.pick(["a", "a.", "a/", "#.", "*", "(", ",", "1", " ", "\\", "\u0001\u0002"])
  return `${unit.repeat(random.pick([lengthMax >> 6, lengthMax >> 1]))}${random.pick(["", "!"])}`
}

/** Deep values are spliced into the text, because `JSON.stringify` would overflow the stack. */
const deepMark = /"deep:(\d+)"/g

const oddValue = (random: SeededRandom, usual: unknown): unknown => {
  if (random.chance(0.6)) return random.pick(oddValues)
  const count = random.pick([300, 9000, 90_000])
  const item = Array.isArray(usual) && usual.length > 0 ? usual[0] : random.pick([0, "a", {}])
  const itemCount = Math.min(count, Math.floor(900_000 / (JSON.stringify(item ?? null).length + 1)))
  return random.pick<() => unknown>([
    () => oddText(random, 400_000),
    () => times(itemCount, () => item),
    () => ({ ...Object.fromEntries(times(count, (at) => [at.toString(36), 0])), ...(isFields(usual) && usual) }),
    () => `deep:${random.pick([14, 90, 190, 100_000])}`
  ])()
}

const isFields = (value: unknown): value is Record<string, unknown> =>
  typeof value === "object" && value !== null && !Array.isArray(value)

/** Replaces one part of the value. */
export const mutated = (random: SeededRandom, value: unknown): unknown => {
  const names = typeof value === "object" && value !== null ? Object.keys(value) : []
  if (names.length === 0 || random.chance(0.2)) return oddValue(random, value)
  const name = random.pick(names)
  const copy = (Array.isArray(value) ? [...value] : { ...(value as object) }) as Record<string, unknown>
  copy[name] = mutated(random, copy[name])
  return copy
}

export const jsonText = (value: unknown): string =>
  JSON.stringify(value ?? null).replace(deepMark, (_, depth) => "[".repeat(Number(depth)) + "]".repeat(Number(depth)))

/** Changes one byte now and then. */
export const flipped = (random: SeededRandom, bytes: Buffer, from = 0): Buffer => {
  if (bytes.length > from && random.chance(0.1)) bytes[random.int(from, Math.min(bytes.length - 1, 200))] = random.int(0, 255)
  return bytes
}
