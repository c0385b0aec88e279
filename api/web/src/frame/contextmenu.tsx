// Gives every link to a domain a context menu with the domain's actions.
import { useEffect, useState } from "preact/hooks";
import { domainByName } from "../api/store";
import { lazy } from "../components/lazy";
import type { Point } from "../components/menu";

const DomainMenu = lazy(() => import("../pages/domains/domain"), "DomainMenu");

export function DomainContextMenu() {
  const [target, setTarget] = useState<{ name: string; at: Point }>();
  const close = () => setTarget(undefined);
  useEffect(() => {
    function open(event: MouseEvent | KeyboardEvent) {
      const link = (event.target as Element).closest<HTMLAnchorElement>("a[href^='#/domain/']:not(dialog *)");
      if (!link) return;
      event.preventDefault();
      const { left, bottom } = link.getBoundingClientRect();
      const at = "clientX" in event ? { x: event.clientX, y: event.clientY } : { x: left, y: bottom };
      setTarget({ name: decodeURIComponent(link.hash.split("/")[2]!), at });
    }
    const listeners = new AbortController();
    const { signal } = listeners;
    addEventListener("contextmenu", open, { signal });
    // Not every browser makes a contextmenu event of these keys.
    addEventListener("keydown", (event) => event.shiftKey && event.key === "F10" && open(event), { signal });
    addEventListener("hashchange", close, { signal });
    return () => listeners.abort();
  }, []);
  const domain = target && domainByName.value.get(target.name);
  // A later domain of the same name must not get the dialog of a deleted one.
  useEffect(() => void (domain || close()), [!domain]);
  return domain ? <DomainMenu key={target} domain={domain} at={target.at} onClose={close} /> : null;
}
