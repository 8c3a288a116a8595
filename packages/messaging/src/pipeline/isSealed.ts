/**
 * Whether a payload has the form of a compact JWE [RFC 7516 7.1]. Without a key nothing more can be said.
 */
const compactForm = /^([\w-]{1,16384})\.[\w-]*\.[\w-]+\.[\w-]*\.[\w-]+$/

export const isSealed = (payload: Buffer): boolean => {
  const header = compactForm.exec(payload.toString("latin1"))?.[1]
  if (header === undefined) return false
  try {
    const { alg, enc } = JSON.parse(Buffer.from(header, "base64url").toString())
    return typeof alg === "string" && typeof enc === "string" && alg !== "none" && enc !== "none"
  } catch {
    return false
  }
}
