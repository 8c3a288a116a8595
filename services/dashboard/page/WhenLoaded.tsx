/**
 * Shows a page once its first answers are there. They come one by one, and each would push the rest of the page down.
 */
import type { ComponentChildren } from "preact"
import { useEffect, useState } from "preact/hooks"
import { unanswered } from "./live.js"

const waitMsMax = 1000

export const WhenLoaded = ({ children }: { readonly children: ComponentChildren }) => {
  const [isShown, setShown] = useState(false)
  const isLoaded = unanswered.value === 0
  useEffect(() => {
    const timer = setTimeout(() => setShown(true), unanswered.peek() === 0 ? 0 : waitMsMax)
    return () => clearTimeout(timer)
  }, [isLoaded])
  return <div aria-busy={!isShown}>{children}</div>
}
