// What stands in the place of data that are still loading, or that could not be loaded.
import type { ComponentChildren } from "preact";
import { loaded, type Reply } from "../api/reply";
import "./loading.css";

export { all, loaded, type Reply } from "../api/reply";

interface LoadingProps<T> {
  reply: Reply<T>;
  /** Says what takes so long. */
  text?: string;
  /** The heading of a page that has nothing else to show yet. */
  title?: string;
}

/** Renders nothing once the reply is loaded. */
export function Loading({ reply, text = "Loading…", title }: LoadingProps<unknown>) {
  const failure = reply instanceof Error && reply.message;
  if (loaded(reply)) return null;
  return (
    <>
      {title && (
        <header class="title">
          <h1>{title}</h1>
        </header>
      )}
      {failure ? (
        <span class="load-failed refused" role="alert">
          Could not be loaded: {failure}
        </span>
      ) : (
        <span class="loading" aria-busy="true">
          {text}
        </span>
      )}
    </>
  );
}

export function Loaded<T>({ children, ...props }: LoadingProps<T> & { children: (value: T) => ComponentChildren }) {
  return loaded<T>(props.reply) ? <>{children(props.reply)}</> : <Loading {...props} />;
}
