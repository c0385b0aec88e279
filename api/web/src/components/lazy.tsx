// Components whose code is loaded when they are first shown.
import { signal } from "@preact/signals";
import type { FunctionComponent } from "preact";
import { useEffect } from "preact/hooks";
import { connected } from "../api/store";
import { Button } from "./parts";

/** Browsers do not request a module again after a failure, and an upgrade renames the files: only a reload helps. */
function NotLoaded() {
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

/** Returns a component that stands for the export `name` of a module: `lazy(() => import("./x"), "X")`. */
export function lazy<Name extends string, Module extends Record<Name, FunctionComponent<never>>>(
  load: () => Promise<Module>,
  name: Name,
): Module[Name] {
  const loaded = signal<FunctionComponent<never>>();
  function Lazy(props: object) {
    useEffect(() => {
      load().then(
        (module) => (loaded.value = module[name]),
        () => (loaded.value = NotLoaded),
      );
    }, []);
    const Component = loaded.value as FunctionComponent | undefined;
    if (Component) return <Component {...props} />;
    return connected.value ? (
      <span class="loading-code" role="status" aria-busy="true" aria-label="Loading" />
    ) : (
      <NotLoaded />
    );
  }
  return Lazy as unknown as Module[Name];
}
