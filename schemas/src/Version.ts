/**
 * Version of this software, as in package.json.
 */
export const version = "0.11.0"

const numbersOf = (release: string): ReadonlyArray<number> => (release.match(/\d+/g) ?? []).slice(0, 3).map(Number)

/** Whether a node of that version knows what came with the release. */
export const isAtLeast = (version: string, release: string): boolean => {
  const has = numbersOf(version)
  const wants = numbersOf(release)
  for (let at = 0; at < 3; at++) {
    const difference = (has[at] ?? 0) - (wants[at] ?? 0)
    if (difference !== 0) return difference > 0
  }
  return true
}
