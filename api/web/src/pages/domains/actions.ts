// The clusterctl commands that are equivalent to the actions of the console.

/** Quotes a word for a shell if necessary. */
export function quote(arg: string): string {
  return /^[\w@%+=:,./-]+$/.test(arg) ? arg : `'${arg.replaceAll("'", "'\\''")}'`;
}

/** Splits what a user has typed as a list. */
export const splitList = (text: string) => text.split(/[\s,]+/).filter(Boolean);

export function command(...args: string[]): string {
  return ["clusterctl", ...args.map(quote)].join(" ");
}

/** The words of an option in a command; none without a value. */
export const option = (name: string, value?: string) => (value ? [`--${name}`, value] : []);
