/**
 * A connector as it may be shown: without passwords, keys, the values of headers, or the path and query of a webhook.
 */
import type { ConnectorOptions, ShovelEnd } from "@effectmq/schemas/metadata/Connector"

export const hidden = "***"

const shownUrl = (text: string, keepsPath: boolean): string => {
  if (!URL.canParse(text)) return hidden
  const { host, password, pathname, protocol, search, username } = new URL(text)
  const login = username === "" && password === "" ? "" : `${password === "" ? "" : `${username}:`}${hidden}@`
  const path = keepsPath || pathname.length <= 1 ? pathname : `/${hidden}`
  return `${protocol}//${login}${host}${path}${search === "" ? "" : `?${hidden}`}`
}

const shownEnd = (end: ShovelEnd): ShovelEnd => ({ ...end, url: end.url && shownUrl(end.url, true) })

export const withoutSecrets = (options: ConnectorOptions): ConnectorOptions => {
  switch (options.type) {
    case "webhook": {
      const headers = options.headers && Object.fromEntries(Object.keys(options.headers).map((name) => [name, hidden]))
      return { ...options, url: shownUrl(options.url, false), headers, body: options.body && hidden }
    }
    case "mqtt":
      return { ...options, url: shownUrl(options.url, true) }
    case "shovel":
      return { ...options, from: options.from && shownEnd(options.from), to: shownEnd(options.to) }
    case "parquet": {
      const { s3 } = options
      return {
        ...options,
        s3: s3 && { ...s3, endpoint: shownUrl(s3.endpoint, true), accessKeyId: hidden, secretAccessKey: hidden }
      }
    }
  }
}
