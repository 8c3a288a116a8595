/**
 * A group may have a hundred thousand shards, and nearly all of them have one of a few sets of options. Equal options are therefore one object.
 */
import { Cache } from "@effectmq/runtime/caches/Cache"
import type { ShardOptions } from "@effectmq/storage/Shard"
import { toJsonText } from "../storageCalls.js"

/** With more different sets, some equal options are separate objects. */
const optionsByText = new Cache<string, ShardOptions>({ bytesMax: 1024 * 1024 })
const textByOptions = new WeakMap<ShardOptions, string>()

/** The options must be plain data. */
export const sharedOptions = (options: ShardOptions): ShardOptions => {
  const text = textOfOptions(options)
  const known = optionsByText.get(text)
  if (known !== undefined) return known
  optionsByText.set(text, options, 2 * text.length)
  textByOptions.set(options, text)
  return options
}

/** The options as JSON. */
export const textOfOptions = (options: ShardOptions): string => textByOptions.get(options) ?? toJsonText(options)
