// Positions in the text of the cluster's file. Lines are numbered from 1.

/** The server's messages name the text like this. */
export const FILE_NAME = "cluster.yaml";

/** Turns "cluster.yaml:3:7: why" into "Line 3: why". line: 0 if the message has none. */
export function locate(message: string): { line: number; text: string } {
  const [, line, why] = new RegExp(`^${FILE_NAME}:(\\d+)(?::\\d+)?: (.*)`, "s").exec(message) ?? [];
  return line ? { line: Number(line), text: `Line ${line}: ${why}` } : { line: 0, text: message };
}

/** Returns the offsets of a line's start and end; of the last line if there are fewer. */
export function lineRange(text: string, line: number): [number, number] {
  const upTo = text.split("\n", line).join("\n");
  return [upTo.lastIndexOf("\n") + 1, upTo.length];
}

/** Replaces the revision in this line; 0: the text has none. */
export function withRevision(text: string, line: number, revision: number): string {
  const [start, end] = lineRange(text, line);
  const updated = text.slice(start, end).replace(/(revision\W+)\d+/, (_, key) => key + revision);
  return text.slice(0, start) + updated + text.slice(end);
}
