/**
 * Lets the browser save content as a file. Its type is never one that a browser would run.
 */
export const saveFile = (name: string, content: string | Uint8Array): void => {
  const link = document.createElement("a")
  link.href = URL.createObjectURL(new Blob([content as BlobPart], { type: "application/octet-stream" }))
  link.download = name
  link.click()
  URL.revokeObjectURL(link.href)
}
