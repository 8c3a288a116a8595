/** FNV-1a over UTF-16 code units: the same on every node and in every version, because it places messages. */
export const topicHash = (topic: string): number => {
  let hash = 0x811c9dc5
  for (let at = 0; at < topic.length; at++) hash = Math.imul(hash ^ topic.charCodeAt(at), 0x01000193)
  return hash >>> 0
}
