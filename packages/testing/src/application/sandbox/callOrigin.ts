/**
 * Describes who is making the current call, for the message of a refusal.
 */

const framesMax = 50

/** Returns a sentence with the function of Node and the package or file that called it, or nothing if the stack has no such caller. */
export const callOrigin = (): string => {
  const { stackTraceLimit } = Error
  Error.stackTraceLimit = framesMax
  const stack = String(new Error().stack).replaceAll("\\", "/")
  Error.stackTraceLimit = stackTraceLimit
  const frames = Array.from(stack.matchAll(/^ +at (?:async )?(?:(.+?) \()?(.+:\d+):\d+\)?$/gm), ([, name, place]) => ({
    name,
    place
  }))
  // The first frame is this function, in the sources or in a chunk of the bundle.
  const ownFolder = frames[0]?.place.replace(/(application\/sandbox\/)?[^/]*$/, "")
  const at = frames.findIndex(({ place }) => !place.startsWith("node:") && !place.startsWith(ownFolder))
  if (at < 1) return ""
  const [called, { place }] = [frames[at - 1], frames[at]]
  const call =
    called.place.startsWith("node:") && called.name ? `The call of ${called.name.replace(/^(Object|Module)\./, "")}` : "The call"
  const library = /.*\/node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(place)?.[1]
  return ` ${call} was made ${library === undefined ? "" : `by the package ${library} `}at ${place}.`
}
