/**
 * Durations and sizes with units, such as `7d` and `1GiB`, as settings and the command line accept and print them.
 */
const msByUnit = { w: 604_800_000, d: 86_400_000, h: 3_600_000, m: 60_000, s: 1000, ms: 1 } as const

export type DurationUnit = keyof typeof msByUnit

const durationPart = /(\d{1,15}(?:\.\d{1,9})?) ?(ms|[smhdw]) ?/g

/**
 * Converts a text such as `90s`, `1.5h` or `1h30m` to the given unit. The result can be a fraction.
 * Returns undefined for any other text, including a number without a unit.
 */
export const parseDuration = (text: string, unit: DurationUnit = "ms"): number | undefined => {
  const parts = [...text.matchAll(durationPart)]
  if (parts.length === 0 || parts.map(([whole]) => whole).join("") !== text) return undefined
  const ms = Math.round(parts.reduce((sum, [, count, name]) => sum + Number(count) * msByUnit[name as DurationUnit], 0))
  return Number.isSafeInteger(ms) ? ms / msByUnit[unit] : undefined
}

/** Exact, in the largest unit up to days that needs no fraction. */
export const formatDuration = (ms: number): string => {
  const unit = ms === 0 ? "s" : ((["d", "h", "m", "s"] as const).find((name) => ms % msByUnit[name] === 0) ?? "ms")
  return `${ms / msByUnit[unit]}${unit}`
}

/**
 * Converts a text such as `512KiB`, `1.5GiB` or `10MB` to bytes. `MB` is 10^6 and `MiB` is 2^20.
 * Returns undefined for any other text. That includes `1G`, which other programs read in both ways.
 */
export const parseSize = (text: string): number | undefined => {
  const [, count, prefix, binary] = /^(\d{1,16}(?:\.\d{1,9})?) ?(?:([kmgt])(i)?)?b$/.exec(text.toLowerCase()) ?? []
  const power = prefix === undefined ? 0 : "kmgt".indexOf(prefix) + 1
  const bytes = Math.round(Number(count) * (binary === undefined ? 1000 : 1024) ** power)
  return Number.isSafeInteger(bytes) ? bytes : undefined
}

const sizeUnits = ["B", "KiB", "MiB", "GiB", "TiB"]

/** Rounded to one decimal place. */
export const formatSize = (bytes: number): string => {
  let unit = 0
  let value = bytes
  while (value >= 1024 && unit < sizeUnits.length - 1) {
    value /= 1024
    unit++
  }
  return `${unit === 0 ? value : value.toFixed(1)} ${sizeUnits[unit]}`
}
