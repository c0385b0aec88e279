// The names of several clones.

/** Expands "web[1-3]" to web1, web2, web3; in "web[08-10]" all numbers have the same width. Others stay one name. */
export function namesOf(text: string): string[] {
  const [, before, first, last, behind] = /^([^[]*)\[(\d+)-(\d+)\](.*)$/.exec(text) ?? [];
  if (first === undefined || Number(first) > Number(last)) return [text];
  const width = first.startsWith("0") ? first.length : 0;
  return Array.from(
    { length: Number(last) - Number(first) + 1 },
    (_, i) => before + String(Number(first) + i).padStart(width, "0") + behind,
  );
}
