// What a page knows of something that it reads. The type makes each page tell loading and failure from "there is none".
import type { Problem } from "./api";

/** undefined: it is still loading. */
export type Reply<T> = T | Problem | undefined;

export const loaded = <T>(reply: Reply<T>): reply is T => reply !== undefined && !(reply instanceof Error);

type Values<Replies> = { [I in keyof Replies]: Exclude<Replies[I], Problem | undefined> };

/** Joins replies into one, which fails with the first of them that has failed. */
export function all<Replies extends unknown[]>(...replies: Replies): Reply<Values<Replies>> {
  if (replies.every((reply): boolean => loaded(reply))) return replies as Values<Replies>;
  return replies.find((reply) => reply instanceof Error) as Problem | undefined;
}
