/**
 * Whether keys and secrets may be sent to a URL. They must travel over TLS, except within one machine.
 */
export const isPrivateUrl = (text: string): boolean => {
  if (!URL.canParse(text)) return false
  const { hostname, protocol } = new URL(text)
  return protocol === "https:" || (protocol === "http:" && /^(localhost|127(\.\d+){3}|\[::1\])$/.test(hostname))
}
