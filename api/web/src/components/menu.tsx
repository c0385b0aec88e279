// Menus of actions, below a button or at the pointer. They have the keys of the menu pattern of WAI-ARIA.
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

/** In the window. */
export type Point = { x: number; y: number };

const MARGIN_PX = 8;

interface MenuProps {
  label: string;
  items: MenuItem[];
}

/** An open menu, as near to `at` as the window allows. onCancel: it ends without a selection. */
export function Popup({ label, items, at, onCancel }: MenuProps & { at: Point; onCancel: () => void }) {
  const self = useRef<HTMLDivElement>(null);
  const opener = useRef(document.activeElement as HTMLElement).current;
  const entries = () => [...self.current!.querySelectorAll("button")];
  useLayoutEffect(() => {
    const { style, offsetWidth, offsetHeight } = self.current!;
    style.left = `${Math.min(at.x, document.documentElement.clientWidth - offsetWidth - MARGIN_PX)}px`;
    style.top = `${Math.min(at.y, innerHeight - offsetHeight - MARGIN_PX)}px`;
  }, [items.length]);
  useLayoutEffect(() => {
    const cancelIfOutside = (event: Event) => self.current!.parentNode!.contains(event.target as Node) || onCancel();
    entries()[0]?.focus();
    addEventListener("pointerdown", cancelIfOutside);
    return () => removeEventListener("pointerdown", cancelIfOutside);
  }, []);

  function onKeyDown(event: KeyboardEvent) {
    if (event.key === "Escape" || event.key === "Tab") return (opener.focus(), onCancel());
    const next = target(event.key, entries().indexOf(event.target as HTMLButtonElement), items);
    if (next === undefined || event.ctrlKey || event.metaKey) return;
    event.preventDefault();
    entries()[next]!.focus();
  }

  return (
    <div class="popup-menu" role="menu" aria-label={label} ref={self} onKeyDown={onKeyDown}>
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
          onClick={() => (opener.focus(), item.onSelect())}
        >
          {item.label}
        </button>,
      ])}
    </div>
  );
}

export function Menu({ label, items }: MenuProps) {
  const [at, setAt] = useState<Point>();
  const close = () => setAt(undefined);
  const closing = items.map((item) => ({ ...item, onSelect: () => (close(), item.onSelect()) }));

  function toggle(event: Event) {
    const { left, bottom } = (event.currentTarget as Element).getBoundingClientRect();
    setAt(at ? undefined : { x: left, y: bottom + MARGIN_PX / 2 });
  }

  if (items.length === 0) return null;
  return (
    <div class="dropdown">
      <button type="button" aria-haspopup="menu" aria-expanded={!!at} onClick={toggle}>
        {label}
      </button>
      {at && <Popup label={label} items={closing} at={at} onCancel={close} />}
    </div>
  );
}
