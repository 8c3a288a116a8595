/**
 * Options as users of mosquitto_pub and mosquitto_sub type them, in the spelling of our parser.
 */
const longNames: ReadonlyMap<string, string> = new Map([
  ["--cafile", "--ca-file"],
  ["--cert", "--cert-file"],
  ["--key", "--key-file"],
  ["-V", "--protocol"]
])

const versions: ReadonlyMap<string, string> = new Map([
  ["mqttv311", "3.1.1"],
  ["311", "3.1.1"],
  ["mqttv5", "5"]
])

/** Whether the next word is free text, even if it looks like an option. */
export const takesText = (word: string | undefined): boolean => /^(-[tmuPi]|--(topic|message|user|password|id))$/.test(word ?? "")

/** `words` begin with `pub` or `sub`. `-h` asks for help only if it stands alone: in a script it may be followed by an empty variable. */
export const fromMosquittoOptions = (words: ReadonlyArray<string>): ReadonlyArray<string> =>
  words.flatMap((word, at) => {
    if (takesText(words[at - 1])) return word
    if (words[at - 1] === "-V") return versions.get(word) ?? word
    if (word === "-h" && words.length > 2) return "--host"
    if (word === "-n" && words[0] === "pub") return ["--message", ""]
    return longNames.get(word) ?? word
  })
