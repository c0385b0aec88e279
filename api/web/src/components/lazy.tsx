// Components whose code is loaded when they are first shown.
import { signal } from "@preact/signals";
import type { FunctionComponent } from "preact";
import { useEffect } from "preact/hooks";
import { connected } from "../api/store";
import { Button } from "./parts";

/** Browsers do not request a module again after a failure, and an upgrade renames the files: only a reload helps. */
export function NotLoaded() {
  return (
    <p class="empty" role="alert">
      This part of the console could not be loaded.{" "}
      {connected.value ? (
        <>
          Gantry was upgraded, or the connection was interrupted.{" "}
          <Button onClick={() => location.reload()}>Reload</Button>
        </>
      ) : (
        "Its host does not answer: continue on another one."
      )}
    </p>
  );
}

/**
 * Returns a component that stands for the export `name` of a module: `lazy(() => import("./x"), "X")`.
 * optional: the page makes sense without it, so that a failure is not shown.
 */
export function lazy<Name extends string, Module extends Record<Name, FunctionComponent<never>>>(
  load: () => Promise<Module>,
  name: Name,
  { optional = false } = {},
): Module[Name] {
  const loaded = signal<FunctionComponent<never>>();
  const Missing = optional ? () => null : NotLoaded;
  function Lazy(props: object) {
    useEffect(() => {
      load().then(
        (module) => (loaded.value = module[name]),
        () => (loaded.value = Missing),
      );
    }, []);
    const Component = loaded.value as FunctionComponent | undefined;
    if (Component) return <Component {...props} />;
    return connected.value ? <span class="hidden" role="status" aria-busy="true" aria-label="Loading" /> : <Missing />;
  }
  return Lazy as unknown as Module[Name];
}
