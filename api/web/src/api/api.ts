// The only access to the cluster: /api/v1 of the server that sent this page (docs/admin/api.md). The session is a
// cookie that scripts cannot read.
import { signal } from "@preact/signals";

/** An error from the server, with the same text as on the command line. */
export class Problem extends Error {
  constructor(
    readonly status: number,
    message: string,
    /** The whole answer. */
    readonly details: object = {},
  ) {
    super(message);
  }
}

/** The user has not confirmed a loss of data, so nothing was changed. */
export class Declined extends Problem {}

/** The exit status of a request that is only carried out with `force`. */
const NEEDS_FORCE = 107;

/** The cluster's questions that wait for the user, oldest first; confirm.tsx shows them. */
export const confirmations = signal<{ message: string; reply: (yes: boolean) => void }[]>([]);

function confirm(message: string): Promise<boolean> {
  return new Promise((resolve) => {
    const reply = (yes: boolean) => {
      confirmations.value = confirmations.value.filter((one) => one.reply !== reply);
      resolve(yes);
    };
    confirmations.value = [...confirmations.value, { message, reply }];
  });
}

const BASE = "api/v1/";
/** The last answers with their tags, so that the server can reply 304 if nothing has changed. */
const known = new Map<string, { tag: string; value: unknown }>();

async function sendRequest(path: string, request: RequestInit): Promise<Response> {
  let reply;
  try {
    reply = await fetch(BASE + path, request);
  } catch {
    throw new Problem(0, "The server does not answer. Every host of the cluster serves this console: try another one.");
  }
  if (reply.ok || reply.status === 304) return reply;
  const details = await reply.json().catch(() => ({}));
  throw new Problem(reply.status, details.detail ?? `The server answered ${reply.status}.`, details);
}

/** Returns the identical object while nothing has changed. */
export async function get<T>(path: string, signal?: AbortSignal): Promise<T> {
  const before = known.get(path);
  const reply = await sendRequest(path, { headers: before ? { "If-None-Match": before.tag } : {}, signal });
  if (before && reply.status === 304) return before.value as T;
  const value = await reply.json();
  const tag = reply.headers.get("ETag");
  if (tag) known.set(path, { tag, value });
  return value;
}

/** Also returns the tag for If-Match in a later change. */
export async function getTagged<T>(path: string): Promise<{ tag: string; value: T }> {
  await get(path);
  return known.get(path) as { tag: string; value: T };
}

/** The project that gets new domains and volumes; "": the cluster chooses. */
export const targetProject = signal("");

/** The requests that create domains or volumes. */
const CREATES = /^(domains|volumes|uploads|imports|.*\/(clone|adopt))(\?|$)/;

function inTargetProject(path: string): string {
  if (!targetProject.value || !CREATES.test(path)) return path;
  return `${path}${path.includes("?") ? "&" : "?"}project=${encodeURIComponent(targetProject.value)}`;
}

/** If the request would lose data, the user sees why. Only after a yes it is repeated with `force`. */
export async function send<T>(path: string, body: object, method: string, more: HeadersInit = {}): Promise<T> {
  const headers = { "Content-Type": "application/json", ...more };
  const request = async (fields: object) =>
    (await sendRequest(inTargetProject(path), { method, headers, body: JSON.stringify(fields) })).json();
  try {
    return await request(body);
  } catch (error) {
    if (!(error instanceof Problem && "exit_status" in error.details && error.details.exit_status === NEEDS_FORCE))
      throw error;
    if (!(await confirm(error.message))) throw new Declined(error.status, "Not confirmed: nothing was changed.");
    return request({ ...body, force: true });
  }
}

/** Sends a change or a query. */
export const post = <T>(path: string, body: object = {}, method = "POST"): Promise<T> => send(path, body, method);

/** Sends a part of a file, which begins at this offset. */
export async function putPart<T>(path: string, part: Blob, at: number, signal: AbortSignal): Promise<T> {
  const headers = {
    "Content-Type": "application/octet-stream",
    "Content-Range": `bytes ${at}-${at + part.size - 1}/*`,
  };
  return (await sendRequest(path, { method: "PUT", headers, body: part, signal })).json();
}

/** Sends a request that is answered by a file. */
export async function postForFile(path: string, body: object = {}): Promise<Blob> {
  const headers = { "Content-Type": "application/json" };
  return (await sendRequest(path, { method: "POST", headers, body: JSON.stringify(body) })).blob();
}

/** Lets the browser save the answer of postForFile() under this name. */
export async function saveFile(path: string, body: object, name: string) {
  const href = URL.createObjectURL(await postForFile(path, body));
  Object.assign(document.createElement("a"), { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}

/** For a link. */
export const addressOf = (path: string) => BASE + path;

/** Sends a request that is answered by events until its end, which can take hours. Returns the data of the last one. */
export async function follow<T>(path: string): Promise<T> {
  const reader = (await sendRequest(path, { method: "POST" })).body!.pipeThrough(new TextDecoderStream()).getReader();
  let text = "";
  for (;;) {
    const { done, value } = await reader.read();
    if (done) throw new Problem(0, "The server has closed the connection: try again.");
    text += value;
    const last = /^event: end\ndata: (.*)\n\n/m.exec(text);
    text = text.replace(/^[^]*\n\n/, "");
    if (!last) continue;
    const details = JSON.parse(last[1]!);
    if (details.detail) throw new Problem(details.status, details.detail);
    return details;
  }
}

/** Escapes names, which may contain any character. */
export const pathOf = (...segments: string[]) => segments.map(encodeURIComponent).join("/");

/** The path of a request whose answer waits for the end of its task. */
export const awaited = (...segments: string[]) => `${pathOf(...segments)}?wait=600`;

const TASK_POLL_MS = 2000;

/** Waits for the task of an awaited() request that has outlasted the server's wait. Throws if it fails. */
export async function finished(request: Promise<{ task?: number }>) {
  const { task } = await request;
  while (task) {
    const { state, reason } = await get<{ state: string; reason: string }>(`tasks/${task}`);
    if (state === "done") return;
    if (state !== "running") throw new Problem(500, reason);
    await new Promise((resolve) => setTimeout(resolve, TASK_POLL_MS));
  }
}

/** The address of a domain's page, or of one of its tabs. */
export const pageOf = (domain: string, tab = "") => `#/${pathOf("domain", domain)}${tab && `/${tab}`}`;

/** The websocket of a domain's "console" or "vnc". */
export function socketUrl(domain: string, what: string): string {
  const url = new URL(BASE + pathOf("domains", domain, what), document.baseURI);
  url.protocol = url.protocol === "http:" ? "ws:" : "wss:";
  return url.href;
}

/** Streams all stored events after the one with this ID, and then new ones. */
export const stream = (after: string) => new EventSource(`${BASE}stream?after=${after}`);
