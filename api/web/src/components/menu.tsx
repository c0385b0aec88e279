// A button that opens a menu of actions. It has the keys of the menu button pattern of WAI-ARIA.
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import "./menu.css";

export interface MenuItem {
  label: string;
  /** A line separates neighbours of different groups. */
  group?: string;
  command?: string;
  danger?: boolean;
  onSelect: () => void;
}

/** Returns the index of the item to which the key moves the focus. */
function target(key: string, at: number, items: MenuItem[]): number | undefined {
  const following = items.map((_, i) => (at + 1 + i) % items.length);
  if (key.length === 1) return following.find((i) => items[i]!.label.toLowerCase().startsWith(key.toLowerCase()));
  return { ArrowDown: following[0], ArrowUp: following.at(-2), Home: 0, End: items.length - 1 }[key];
}

export function Menu({ label, items }: { label: string; items: MenuItem[] }) {
  const [open, setOpen] = useState(false);
  const self = useRef<HTMLDivElement>(null);
  const entries = () => [...(self.current?.querySelectorAll<HTMLElement>("[role=menuitem]") ?? [])];
  useLayoutEffect(() => {
    if (!open) return;
    const closeIfOutside = (event: Event) => self.current?.contains(event.target as Node) || setOpen(false);
    entries()[0]?.focus({ preventScroll: true });
    addEventListener("pointerdown", closeIfOutside);
    return () => removeEventListener("pointerdown", closeIfOutside);
  }, [open]);

  function close() {
    self.current!.querySelector("button")!.focus();
    setOpen(false);
  }

  function onKeyDown(event: KeyboardEvent) {
    if (event.ctrlKey || event.metaKey || (!open && event.key !== "ArrowDown")) return;
    if (event.key === "Escape" || event.key === "Tab") return close();
    const next = target(event.key, entries().indexOf(event.target as HTMLElement), items);
    if (next === undefined) return;
    event.preventDefault();
    setOpen(true);
    entries()[next]?.focus();
  }

  if (items.length === 0) return null;
  return (
    <div class="dropdown" ref={self} onKeyDown={onKeyDown}>
      <button type="button" aria-haspopup="menu" aria-expanded={open} onClick={() => setOpen(!open)}>
        {label}
      </button>
      {open && (
        <div role="menu" aria-label={label}>
          {items.flatMap((item, i) => [
            i > 0 && item.group !== items[i - 1]!.group && <hr key={item.group} />,
            <button
              key={item.label}
              type="button"
              role="menuitem"
              tabIndex={-1}
              class={item.danger ? "bad" : ""}
              data-command={item.command}
              aria-description={item.command}
              onClick={() => (close(), item.onSelect())}
            >
              {item.label}
            </button>,
          ])}
        </div>
      )}
    </div>
  );
}
