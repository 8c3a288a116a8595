/**
 * A group may have a hundred thousand shards, and nearly all of them have one of a few sets of options. Equal options are therefore one object.
 */
import type { ShardOptions } from "@effectmq/storage/Shard"
import { toJsonText } from "./calls.js"

/** With more different sets, some equal options are separate objects. */
const setsMax = 1024

const optionsByText = new Map<string, ShardOptions>()
const textByOptions = new WeakMap<ShardOptions, string>()

/** The options must be plain data. */
export const sharedOptions = (options: ShardOptions): ShardOptions => {
  const text = textOfOptions(options)
  const known = optionsByText.get(text)
  if (known !== undefined) return known
  if (optionsByText.size >= setsMax) optionsByText.clear()
  optionsByText.set(text, options)
  textByOptions.set(options, text)
  return options
}

/** The options as JSON. */
export const textOfOptions = (options: ShardOptions): string => textByOptions.get(options) ?? toJsonText(options)
