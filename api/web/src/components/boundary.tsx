// Confines an exception to a part of the console, and shows it. Without this the page stays blank, or stops updating.
import type { ComponentChildren } from "preact";
import { useEffect, useErrorBoundary } from "preact/hooks";
import { route } from "../frame/route";
import { Button } from "./parts";

/** It tries again on the next page. */
export function ErrorBoundary({ children }: { children: ComponentChildren }) {
  const [error, retry] = useErrorBoundary((thrown) => console.error(thrown));
  useEffect(() => void (error && retry()), [route.value]);
  if (!error) return <>{children}</>;
  return (
    <p class="empty" role="alert">
      The console cannot show this because of a bug: {String(error)}.{" "}
      <Button onClick={() => location.reload()}>Reload</Button>
    </p>
  );
}
