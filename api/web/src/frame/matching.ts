// How the search in the header reads what the user has typed.

const tokenize = (text: string) => text.split(/[\s…]+/).filter(Boolean);

/** Whether each typed word begins a word of the text. */
export function mentions(text: string, typed: string): boolean {
  const tokens = tokenize(text.toLowerCase());
  return tokenize(typed.toLowerCase()).every((part) => tokens.some((token) => token.startsWith(part)));
}

/** Returns the rest of the line if it begins or ends with one of the verbs, which may be cut short. */
export function objectOf(line: string, verbs: string[]): string | undefined {
  const tokens = tokenize(line);
  const isVerb = (part: string[]) => {
    const typed = part.join(" ").toLowerCase();
    return typed.length >= 3 && verbs.some((verb) => verb.toLowerCase().startsWith(typed));
  };
  for (let n = tokens.length; n > 0; n--) {
    if (isVerb(tokens.slice(0, n))) return tokens.slice(n).join(" ");
    if (isVerb(tokens.slice(-n))) return tokens.slice(0, -n).join(" ");
  }
  return undefined;
}

/** Orders what was found: the name that was typed, names that begin with it, the others. */
export function ranked<T extends { name: string }>(found: T[], typed: string): T[] {
  const lower = typed.toLowerCase();
  const ranks: T[][] = [[], [], [], []];
  for (const item of found) {
    const name = item.name.toLowerCase();
    ranks[item.name === typed ? 0 : name === lower ? 1 : name.startsWith(lower) ? 2 : 3]!.push(item);
  }
  return ranks.flat();
}

/** The objects of an action. A whole name means only that one: "start web1" must never start web10. */
export function targets<T extends { name: string }>(found: T[], typed: string): T[] {
  const list = ranked(found, typed);
  return list[0]?.name.toLowerCase() === typed.toLowerCase() ? list.slice(0, 1) : list;
}
