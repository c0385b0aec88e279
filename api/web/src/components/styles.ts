// xterm.js writes its colours and sizes into <style> elements, which our content security policy forbids. It gets inert
// elements instead, whose contents are copied to a constructed style sheet.

/** A document in which xterm.js creates its elements. */
export function withoutStyles(): Document {
  return new Proxy(document, {
    get(target, key) {
      if (key === "createElement")
        return (tag: string) => {
          const element = target.createElement(tag === "style" ? "template" : tag);
          if (tag === "style") element.dataset.style = "";
          return element;
        };
      const value = Reflect.get(target, key, target);
      return typeof value === "function" ? value.bind(target) : value;
    },
  });
}

/** Applies the styles that are written below `place`, until the returned function is called. */
export function keepStyles(place: HTMLElement): () => void {
  const sheet = new CSSStyleSheet();
  document.adoptedStyleSheets = [...document.adoptedStyleSheets, sheet];
  const observer = new MutationObserver(() => {
    const written = place.querySelectorAll("template[data-style]");
    sheet.replaceSync([...written].map((style) => style.textContent).join("\n"));
  });
  observer.observe(place, { childList: true, subtree: true });
  return () => {
    observer.disconnect();
    document.adoptedStyleSheets = document.adoptedStyleSheets.filter((other) => other !== sheet);
  };
}
